//! The `http` benchmark: see [`convoke_benches::http`].

fn main() -> std::process::ExitCode {
    convoke_benches::http::main()
}
