//! The convergence benchmark: see [`convoke_benches::convergence`].

use std::process::ExitCode;

fn main() -> ExitCode {
    // `cargo test --all-targets` starts every benchmark without arguments.
    match std::env::args_os().len() {
        1 => ExitCode::SUCCESS,
        _ => convoke_benches::convergence::main(),
    }
}
