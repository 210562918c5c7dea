//! HTTP requests with `curl`, optionally from inside a host's network namespace.

use std::process::Command;

use crate::host::Host;
use crate::program::run;

/// Runs `curl` on `host`, or locally if `host` is `None`, and returns the body. The error holds the
/// HTTP status, if any, and the body.
pub fn curl<'a>(host: impl Into<Option<&'a Host>>, args: &[&str]) -> Result<String, String> {
    crate::require("curl");
    let mut command = Command::new("curl");
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.args(["--disable", "-gsS", "--fail-with-body", "--max-time", "30"]);
    command.args(args);
    let done = match host.into() {
        Some(host) => run(&mut host.wrap(&command)),
        None => run(&mut command),
    };
    match done.code {
        Some(0) => Ok(done.stdout),
        _ => Err(done.stderr + &done.stdout),
    }
}
