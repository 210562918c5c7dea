//! Reads a running agent's configuration again, for a reload and to foresee its next start.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;

use super::preflight;
use crate::agent::api::tcp;
use crate::agent::conditions::NextStart;
use crate::config::{self, ConfigError, Effective, Settings, Sources};

/// `file` is the file that the agent started with. If that can no longer be seen, the defaults must not
/// replace it.
pub(super) fn load(sources: &Sources, file: Option<&Path>) -> Result<Effective, ConfigError> {
    let effective = config::load(sources)?;
    match effective.hidden_file.clone().filter(|_| file.is_some()) {
        Some(problem) => Err(ConfigError::new(vec![problem])),
        None => Ok(effective),
    }
}

pub(super) fn next_start(sources: &Sources, running: &Effective) -> NextStart {
    let (sources, running) = (sources.clone(), running.clone());
    NextStart::follow(move || match load(&sources, running.file.as_deref()) {
        Ok(next) => Some(obstacles(&running, &next).join("\n")).filter(|it| !it.is_empty()),
        Err(error) => Some(error.to_string()),
    })
}

/// What would make a start with `next` fail, or keep it from returning to the cluster.
fn obstacles(running: &Effective, next: &Effective) -> Vec<String> {
    if let (Some(file), None) = (&running.file, &next.file) {
        let file = file.display();
        return vec![format!(
            "{file} is gone, so the next start would use the defaults"
        )];
    }
    let security = &next.settings.security;
    let secret = security.secret_path();
    let mut all = preflight::run(next, Some(&secret)).fatal;
    if !security.uses_pki() && matches!(secret.try_exists(), Ok(false)) && !is_transient(&secret) {
        all.push(format!(
            "{} is gone, so the next start would generate a secret that no other member has",
            secret.display()
        ));
    }
    let own = listeners(&running.settings);
    for (key, address) in listeners(&next.settings)
        .into_iter()
        .filter(|it| !own.contains(it))
    {
        // The default HTTP port has a fallback.
        if key == "http.listen" && next.settings.http.listen.is_none() {
            continue;
        }
        let is_own_port = own.iter().any(|(_, it)| it.port() == address.port());
        match TcpListener::bind(address) {
            Err(error) if error.kind() != ErrorKind::AddrInUse || !is_own_port => {
                all.push(format!("{key}: cannot listen on {address}: {error}"));
            }
            _ => {}
        }
    }
    all
}

/// A descriptor's path exists only for the process that inherits it.
fn is_transient(path: &Path) -> bool {
    path.starts_with("/dev/fd") || path.starts_with("/proc")
}

fn listeners(settings: &Settings) -> Vec<(&'static str, SocketAddr)> {
    let name = &settings.node.name;
    let all = [
        ("http.listen", tcp::address(&settings.http, name)),
        ("dns.listen", settings.dns.address(name)),
    ];
    Vec::from_iter(
        all.into_iter()
            .filter_map(|(key, address)| Some((key, address?))),
    )
}
