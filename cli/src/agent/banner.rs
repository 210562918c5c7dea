//! The summary that a node prints when it has started.

use std::path::Path;

use convoke_core::remedy::Step;
use tracing::warn;

use super::Agent;
use crate::config::Effective;
use crate::host::logging;
use crate::model::DiscoveryState;
use crate::model::credentials::Credentials;
use crate::text::escape;

/// Prints to stdout, and logs the startup warnings. A closed stdout does not stop the node.
pub(super) fn print(agent: &Agent, effective: &Effective) {
    let details = agent.api.details();
    let mut text = format!("Node {} is started.\n", details.name);
    for (label, value) in rows(agent, effective) {
        text += &format!("  {label:14}  {}\n", escape::line(&value));
    }
    for warning in &details.warnings {
        warn!("{warning}");
    }
    if let Err(error) = logging::print(&text) {
        warn!(%error, "cannot write to stdout");
    }
}

fn rows(agent: &Agent, effective: &Effective) -> Vec<(&'static str, String)> {
    let (details, view) = (agent.api.details(), agent.node.view());
    let path = |path: &Path| path.display().to_string();
    let mut rows = vec![
        ("gossip", format!("{} (udp)", details.gossip)),
        ("rpc", format!("{} (udp)", details.rpc)),
    ];
    rows.extend(view.member(&details.name).map(|own| {
        let rpc = own.rpc_address.port();
        ("advertised", format!("{} (rpc port {rpc})", own.address))
    }));
    rows.extend(details.epmd.iter().map(|epmd| ("epmd", epmd.to_string())));
    let generated = if agent.credentials.secret_is_new {
        " (newly generated: copy it to the other nodes, or replace it with theirs)"
    } else {
        ""
    };
    let cluster = format!("{} ({})", view.cluster_name(), view.cluster_id());
    let file = effective.file.as_deref();
    let domain = &effective.settings.dns.domain.0;
    rows.push(("http", agent.api.http_summary().to_owned()));
    rows.extend((details.dns).map(|at| ("dns", format!("{at} (udp and tcp, domain {domain})"))));
    rows.extend([
        ("data directory", path(&details.data_dir)),
        ("control socket", path(agent.api.socket())),
        ("cluster", cluster),
        ("discovery", discovery(&details.discovery)),
    ]);
    let security = &effective.settings.security;
    if security.uses_secret() {
        rows.push(("secret file", path(&security.secret_path()) + generated));
    }
    if let Some(cert) = security.cert.as_deref().filter(|_| security.uses_pki()) {
        let expires = Credentials::from(agent.node.credentials())
            .expires
            .unwrap_or_default();
        rows.push(("certificate", format!("{} (expires {expires})", path(cert))));
    }
    rows.push(("configuration", file.map_or_else(|| "none".into(), path)));
    rows.extend(
        details
            .warnings
            .iter()
            .map(|text| ("warning", text.clone())),
    );
    rows
}

fn discovery(state: &DiscoveryState) -> String {
    let strategy = &state.strategy;
    if state.enabled || state.is_manual() {
        return strategy.clone();
    }
    format!(
        "{strategy}, disabled (to resume, {})",
        Step::EnableDiscovery
    )
}
