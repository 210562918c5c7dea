//! The simulated benchmarks: see [`convoke_benches::proof`].

fn main() -> std::process::ExitCode {
    convoke_benches::proof::main()
}
