//! `convoke maintenance`: takes members, or a node that is not running, out of service and back.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::Context as _;
use convoke::{Maintenance, NodeName};
use serde_json::json;

use super::{Wanted, config, listing, print_json, report_problem};
use crate::args::{MaintenanceCommand, MemberArg, StartArgs, StoppedNodeArgs};
use crate::client::{self, Client};
use crate::exit::{Code, Exit};
use crate::host::paths::Places;
use crate::model::maintenance::{
    self, MaintenanceOutcome, MaintenanceRequest, MaintenanceState, MembersMaintenanceRequest,
};
use crate::model::rfc3339;
use crate::text::escape;

pub(super) async fn run(
    command: MaintenanceCommand,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let target = command.target();
    if !target.members.is_empty() || !target.tags.is_empty() {
        return set_members(&command, wanted, out).await;
    }
    let stopped = target.stopped.clone();
    let is_absent = |exit: &Exit| exit.code == Code::NoNode && exit.problem.is_none();
    let mut absent = None;
    if stopped.config.is_none() && stopped.data_dir.is_none() {
        match wanted.client().await {
            Err(error) if error.downcast_ref().is_some_and(is_absent) => absent = Some(error),
            client => return set_running(&client?, &command, out).await,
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
    set_stopped(&dir, &command, out)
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
    command: &MaintenanceCommand,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let name = client.name();
    let reason = command.reason();
    let enabled = reason.is_some();
    let request = MaintenanceRequest { enabled, reason };
    let state: MaintenanceState = client.post("/v1/maintenance", &request).await?;
    if !state.last_tags.is_empty() {
        report_problem(&format!(
            "warning: no other running member has {}: `convoke maintenance disable` puts {name} back \
             into service",
            state.last_tags.join(", ")
        ));
    }
    let result = describe(name, &state, enabled);
    if command.target().json {
        print_json(out, &json!({"node": name, "state": state}))?;
    } else if let Ok(line) = &result {
        writeln!(out, "{line}")?;
    }
    Ok(result.map(drop)?)
}

async fn set_members(
    command: &MaintenanceCommand,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let target = command.target();
    let names = MemberArg::names(&target.members)?;
    let request = MembersMaintenanceRequest {
        enabled: command.reason().is_some(),
        reason: command.reason(),
        nodes: names.iter().map(ToString::to_string).collect(),
        tags: target
            .tags
            .iter()
            .map(|it| format!("{}={}", it.key, it.value))
            .collect(),
    };
    let client = wanted.client().await?;
    let outcomes: Vec<MaintenanceOutcome> = client
        .post_for_members("/v1/cluster/maintenance", &request)
        .await?;
    let states = outcomes.iter().flat_map(|it| &it.state);
    let last_tags: BTreeSet<_> = states.flat_map(|it| &it.last_tags).collect();
    if !last_tags.is_empty() {
        let tags = listing::join(&last_tags.into_iter().collect::<Vec<_>>());
        report_problem(&format!(
            "warning: no member in service has {tags} any more"
        ));
    }
    let (lines, failures) = results(&outcomes, request.enabled);
    let printed = if target.json {
        print_json(out, &outcomes)
    } else {
        lines
            .iter()
            .try_for_each(|line| Ok(writeln!(out, "{line}")?))
    };
    // A closed pipe must not hide that members were missed.
    summary(&failures, outcomes.len()).map_or(printed, |exit| Err(exit.into()))
}

/// The lines of the members that are in the wanted state, and the failures of the others.
fn results(outcomes: &[MaintenanceOutcome], is_enabled: bool) -> (Vec<String>, Vec<Exit>) {
    let mut lines = Vec::new();
    let mut failures = Vec::new();
    for MaintenanceOutcome {
        node,
        state,
        problem,
    } in outcomes
    {
        let result = state
            .as_ref()
            .map(|state| describe(node, state, is_enabled));
        match result {
            Some(Ok(line)) => lines.push(line),
            Some(Err(failure)) => failures.push(failure),
            None => {
                let detail = problem
                    .as_ref()
                    .map_or("it gave no answer", |it| &it.detail);
                let message = format!("{node}: {}", escape::line(detail));
                failures.push(Exit::new(Code::Refused, message));
            }
        }
    }
    (lines, failures)
}

/// The exit code is 4 only if waiting longer would help all of them.
fn summary(failures: &[Exit], selected: usize) -> Option<Exit> {
    let refusal = failures.iter().find(|it| it.code != Code::Timeout);
    let code = refusal.or(failures.first())?.code;
    let lines: Vec<_> = failures.iter().map(|it| it.message.as_str()).collect();
    let message = format!(
        "not done for {} of {selected} members:\n{}",
        failures.len(),
        lines.join("\n")
    );
    Some(Exit::new(code, message))
}

/// The line that says that a member is in the wanted state, or else why it is not.
fn describe(name: &NodeName, state: &MaintenanceState, is_enabled: bool) -> Result<String, Exit> {
    let Some(maintenance) = &state.maintenance else {
        if is_enabled {
            let message = format!("{name} is in service: another client has disabled maintenance");
            return Err(Exit::new(Code::Refused, message));
        }
        return Ok(format!("{name} is in service."));
    };
    if !is_enabled {
        let message = format!("{name} is in maintenance: another client has enabled it again");
        return Err(Exit::new(Code::Refused, message));
    }
    if !state.leading.is_empty() {
        let message = format!(
            "{name} is in maintenance, but has not handed over {} yet: repeat this command to keep \
             waiting",
            escape::line(&state.leading.join(", "))
        );
        return Err(Exit::new(Code::Timeout, message));
    }
    let maintenance = maintenance.to_string();
    Ok(format!(
        "{name} is in maintenance {}",
        escape::line(&maintenance)
    ))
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

fn set_stopped(
    dir: &Path,
    command: &MaintenanceCommand,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let reason = command.reason();
    Maintenance::set_for_next_start(dir, reason.as_deref())
        .context("cannot change a stopped node")?;
    let dir = dir.to_string_lossy();
    if command.target().json {
        let since = rfc3339(SystemTime::now());
        let maintenance = reason.map(|reason| maintenance::Maintenance { reason, since });
        let state = json!({"maintenance": maintenance, "leading": []});
        return print_json(out, &json!({"data_dir": dir, "state": state}));
    }
    let state = reason.map_or("service", |_| "maintenance");
    let dir = escape::line(&dir);
    Ok(writeln!(
        out,
        "No node is running on {dir}. The next one starts in {state}."
    )?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_gets_a_line_and_only_pending_handovers_exit_with_4() {
        let maintenance = json!({"reason": "a\nb", "since": "noon"});
        let problem = json!({"type": "", "title": "", "status": 404, "detail": "it is stopping"});
        let outcomes: Vec<MaintenanceOutcome> = serde_json::from_value(json!([
            {"node": "a@h", "state": {"maintenance": maintenance, "leading": []}},
            {"node": "b@h", "state": {"maintenance": maintenance, "leading": ["job"]}},
            {"node": "c@h", "problem": problem},
        ]))
        .unwrap();
        let (lines, failures) = results(&outcomes, true);
        assert_eq!(lines, [r"a@h is in maintenance since noon: a\nb"]);
        assert_eq!(summary(&failures[..0], 1), None);
        assert_eq!(summary(&failures[..1], 2).unwrap().code, Code::Timeout);
        let exit = summary(&failures, 3).unwrap();
        assert_eq!(exit.code, Code::Refused);
        assert!(
            exit.message
                .starts_with("not done for 2 of 3 members:\nb@h is")
        );
        assert!(exit.message.ends_with("\nc@h: it is stopping"), "{exit}");
        assert_eq!(results(&outcomes, false).1.len(), 3);
    }
}
