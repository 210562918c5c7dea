//! The `convoke` program: the agent, API and commands around a [`convoke::Node`].
//!
//! A command line (`args`) either runs a node in the foreground (`agent`) or sends a request to a
//! running one (`client`). Requests use HTTP, on the node's control socket or TCP port (`agent::api`).
//!
//! Architecture Invariant: this crate decides nothing about membership. Besides the public API of the
//! other crates, it uses a few `#[doc(hidden)]` items, such as `Node::remove_members`.

mod agent;
mod args;
mod client;
mod commands;
#[cfg(test)]
mod compatibility;
mod config;
mod exit;
#[doc(hidden)]
pub mod fuzzing;
mod host;
mod member_filter;
mod model;
mod text;

use std::process::ExitCode;

use clap::Parser;

#[doc(hidden)]
pub use agent::dns::LoneZone;
#[doc(hidden)]
pub use agent::events::journal::Journal;

use self::commands::{job, watch};
use self::host::{logging, supervision};

/// Runs the command line of this process. The exit codes are: 0 success, 1 refused or failed, 2
/// usage, 3 no node, 4 timed out, 75 a temporary failure, 78 a configuration error at
/// start, 79 downed by `cluster.split_brain`, 130 interrupted.
pub fn run() -> ExitCode {
    let _flush = logging::FlushOnExit;
    convoke::setting_names::use_agent_keys();
    // The supervisor arguments are not subcommands, so that they stay out of help, completions and
    // suggestions.
    match std::env::args_os().nth(1).unwrap_or_default().to_str() {
        Some(supervision::supervisor::ARGUMENT) => {
            return exit::report(supervision::supervisor::main());
        }
        Some(job::supervisor::ARGUMENT) => return exit::report(job::supervisor::main()),
        Some(watch::supervisor::ARGUMENT) => return exit::report(watch::supervisor::main()),
        _ => {}
    }
    let parsed = args::Cli::try_parse()
        .map_err(|error| args::refuse_value_as_flag(error, std::env::args_os()));
    match parsed.map_err(args::with_grouped_help) {
        Ok(cli) => exit::report(commands::run(&cli)),
        Err(help) if !help.use_stderr() => exit::report(help.print().map_err(Into::into)),
        Err(error) => {
            let error = args::suggest_command(error, std::env::args_os().skip(1));
            let code = u8::try_from(error.exit_code()).unwrap_or(1);
            args::print_usage_error(error);
            ExitCode::from(code)
        }
    }
}
