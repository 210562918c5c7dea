//! Keeps a `log.level` working that names a module by its path in release 0.1.6.

/// The modules that were at the root of this crate, and are now in `agent`.
const IN_AGENT: [&str; 10] = [
    "api",
    "borrowed_port",
    "conditions",
    "discovery",
    "dns",
    "epmd",
    "events",
    "handlers",
    "holders",
    "systemd",
];

/// The current path of a module that logs, if it has moved.
pub(super) fn current_path(target: &str) -> Option<String> {
    let path = match target {
        "convoke::driver::absent" => "convoke::driver::reaped",
        "convoke_cli::agent::service_state" => "convoke_cli::agent::preflight::second_secret",
        "convoke_cli::token" => "convoke_cli::host::token",
        _ => {
            let path = target.strip_prefix("convoke_cli::")?;
            let has_moved = IN_AGENT.contains(&path.split("::").next()?);
            return has_moved.then(|| format!("convoke_cli::agent::{path}"));
        }
    };
    Some(path.to_owned())
}
