//! The convergence benchmark as a standalone program.

use std::process::ExitCode;

fn main() -> ExitCode {
    convoke_benches::convergence::main()
}
