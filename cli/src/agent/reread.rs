//! Reads a running agent's configuration again, for a reload and to foresee its next start.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Arc;

use tokio::sync::watch;

use super::preflight;
use crate::agent::api::tcp;
use crate::agent::conditions::NextStart;
use crate::config::{self, Effective, Settings, Sources};

/// Clones share all state.
#[derive(Clone)]
pub(super) struct Reread {
    sources: Sources,
    started: Arc<Effective>,
    /// The configuration of the start, or of the last reload that was not refused.
    applied: watch::Sender<Arc<Effective>>,
}

impl Reread {
    pub(super) fn new(sources: &Sources, started: &Effective) -> Self {
        let started = Arc::new(started.clone());
        Self {
            sources: sources.clone(),
            applied: watch::Sender::new(started.clone()),
            started,
        }
    }

    pub(super) fn applied(&self) -> Arc<Effective> {
        self.applied.borrow().clone()
    }

    pub(super) fn set_applied(&self, effective: Effective) {
        self.applied.send_replace(Arc::new(effective));
    }

    /// The configuration as it is now. Blocks.
    ///
    /// # Errors
    /// What would make a start with it fail, or keep the node from returning to its cluster, one on
    /// each line.
    pub(super) fn load(&self) -> Result<Effective, String> {
        let next = config::load(&self.sources).map_err(|error| error.to_string())?;
        if let Some(file) = self.applied().file_with_settings() {
            refuse_lost_file(file, &next)?;
        }
        match obstacles(&self.started, &next) {
            obstacles if obstacles.is_empty() => Ok(next),
            obstacles => Err(obstacles.join("\n")),
        }
    }

    pub(super) fn next_start(&self) -> NextStart {
        let this = self.clone();
        NextStart::follow(move || this.load().err())
    }
}

/// A tool that replaces `file` may leave it empty or absent for a moment.
fn refuse_lost_file(file: &Path, next: &Effective) -> Result<(), String> {
    let (file, state) = match next.file.as_deref() {
        Some(empty) if next.is_file_empty => (empty, "empty"),
        Some(other) if other == file || file.exists() => return Ok(()),
        _ => (file, "gone"),
    };
    Err(format!(
        "{} is {state}, so the node would lose its settings: restore the file. To use the defaults, \
         write only a comment into it",
        file.display()
    ))
}

fn obstacles(running: &Effective, next: &Effective) -> Vec<String> {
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
