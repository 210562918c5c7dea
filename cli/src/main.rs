//! The entry point of the `convoke` program.

use std::process::ExitCode;

fn main() -> ExitCode {
    convoke_cli::run()
}
