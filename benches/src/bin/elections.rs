//! The `elections` benchmark: see [`convoke_benches::elections`].

fn main() -> std::process::ExitCode {
    convoke_benches::elections::main()
}
