//! The `services` benchmark: see [`convoke_benches::services`].

fn main() -> std::process::ExitCode {
    convoke_benches::services::main()
}
