//! `convoke maintenance`: takes a node out of service and back, whether or not it is running.

use std::io::Write;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use convoke::Maintenance;

use super::{Wanted, config, report_problem};
use crate::args::{MaintenanceCommand, StartArgs, StoppedNodeArgs};
use crate::client::{self, Client};
use crate::exit::{Code, Exit};
use crate::host::paths::Places;
use crate::model::maintenance::{MaintenanceRequest, MaintenanceState};
use crate::text::escape;

pub(super) async fn run(
    command: MaintenanceCommand,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let (reason, stopped) = match command {
        MaintenanceCommand::Enable { reason, stopped } => {
            (Some(reason.unwrap_or_default()), stopped)
        }
        MaintenanceCommand::Disable { stopped } => (None, stopped),
    };
    let is_absent = |exit: &Exit| exit.code == Code::NoNode && exit.problem.is_none();
    let mut absent = None;
    if stopped.config.is_none() && stopped.data_dir.is_none() {
        match wanted.client().await {
            Err(error) if error.downcast_ref().is_some_and(is_absent) => absent = Some(error),
            client => return set_running(&client?, reason, out).await,
        }
    } else if wanted.remote.url.is_some() {
        let message = "--config and --data-dir select a node that is not running: omit --url";
        return Err(Exit::error(Code::Usage, message));
    }
    let (dir, is_configured) = data_dir(stopped, wanted)?;
    if let (Some(error), Some(name)) = (absent, &wanted.node)
        && !is_configured
        && !dir.exists()
        && !may_start_here(name).await
    {
        let message = format!(
            "{error:#}. Nothing has changed: to prepare a first start on this host, pass --data-dir \
             or --config"
        );
        return Err(Exit::error(Code::NoNode, message));
    }
    set_stopped(&dir, reason.as_deref(), out)
}

/// Whether a name that this host has never used is plausibly that of a new node. If it is a typing
/// error or another host's member, a success would tell the operator that a node is out of service.
async fn may_start_here(name: &str) -> bool {
    match name.split_once('@') {
        Some((_, host)) => UdpSocket::bind((host.trim_matches(['[', ']']), 0)).is_ok(),
        None => !client::any_runs().await,
    }
}

async fn set_running(
    client: &Client,
    reason: Option<String>,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let (name, enabled) = (client.name(), reason.is_some());
    let request = MaintenanceRequest { enabled, reason };
    let state: MaintenanceState = client.post("/v1/maintenance", &request).await?;
    let Some(maintenance) = state.maintenance else {
        if enabled {
            let message = format!("{name} is in service: another client has disabled maintenance");
            return Err(Exit::error(Code::Refused, message));
        }
        return Ok(writeln!(out, "{name} is in service.")?);
    };
    if !state.last_tags.is_empty() {
        report_problem(&format!(
            "warning: no other running member has {}: `convoke maintenance disable` puts {name} back \
             into service",
            state.last_tags.join(", ")
        ));
    }
    if !state.leading.is_empty() {
        let message = format!(
            "{name} is in maintenance, but has not handed over {} yet: repeat this command to keep \
             waiting",
            escape::line(&state.leading.join(", "))
        );
        return Err(Exit::error(Code::Timeout, message));
    }
    let maintenance = maintenance.to_string();
    let maintenance = escape::line(&maintenance);
    Ok(writeln!(out, "{name} is in maintenance {maintenance}")?)
}

/// The directory that `start` would use, and whether the configuration has the wanted node's name.
fn data_dir(stopped: StoppedNodeArgs, wanted: &Wanted) -> anyhow::Result<(PathBuf, bool)> {
    let mut start = StartArgs {
        config: stopped.config,
        data_dir: stopped.data_dir,
        ..StartArgs::default()
    };
    let mut node = config::load(&start)?.settings.node;
    // As for a running node, the part before the `@` is enough to select the configured one.
    let own = [node.name.local_part(), node.name.as_str()];
    let is_configured = (wanted.node.as_deref()).is_none_or(|name| own.contains(&name));
    if !is_configured {
        start.node_name.clone_from(&wanted.node);
        node = config::load(&start)?.settings.node;
    }
    let default = || Places::of_process().data_dir(&node.name);
    Ok((node.data_dir.clone().unwrap_or_else(default), is_configured))
}

fn set_stopped(dir: &Path, reason: Option<&str>, out: &mut dyn Write) -> anyhow::Result<()> {
    Maintenance::set_for_next_start(dir, reason).context("cannot change a stopped node")?;
    let state = reason.map_or("service", |_| "maintenance");
    let dir = dir.to_string_lossy();
    let dir = escape::line(&dir);
    Ok(writeln!(
        out,
        "No node is running on {dir}. The next one starts in {state}."
    )?)
}
