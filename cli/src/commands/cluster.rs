//! `convoke cluster`: joins, leaves and removals. Each prints a fixed message and the status, or the
//! answer of the API as JSON.

use std::io::Write;

use anyhow::ensure;

use super::interruption::warn_that_it_continues;
use super::{Wanted, footer, force_leave, join, listing, print_json, report_problem, status};
use crate::args::{ClusterCommand, DiscoveryArg, MemberArg};
use crate::client::Client;
use crate::model::{
    Details, DiscoveryAction, DiscoveryRequest, DiscoveryState, Done, SeedStanding, SeedState,
    Status,
};
use crate::text::escape;

pub(super) async fn run(
    command: &ClusterCommand,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    match command {
        ClusterCommand::Join { targets, json } => {
            let client = wanted.client().await?;
            warn_that_it_continues("join")?;
            let (done, status) = join::run(&client, targets).await?;
            if *json {
                return print_json(out, &done);
            }
            print(
                &client,
                out,
                &done,
                &status,
                "Join the cluster successfully.",
            )
        }
        ClusterCommand::Leave { force, json } => {
            let client = wanted.client().await?;
            warn_that_it_continues("leave")?;
            let query = if *force { "?force=true" } else { "" };
            let path = format!("/v1/cluster/leave{query}");
            let done = client.post(&path, &serde_json::json!({})).await?;
            if *json {
                return print_json(out, &done);
            }
            report(&client, out, &done, "Leave the cluster successfully.").await
        }
        ClusterCommand::ForceLeave {
            targets,
            without_quorum,
            json,
        } => remove(targets, *without_quorum, *json, wanted, out).await,
        ClusterCommand::Status(args) => status::run(args, wanted, out).await,
        ClusterCommand::Discovery { action, json } => {
            discovery(*action, *json, &wanted.client().await?, out).await
        }
    }
}

async fn remove(
    targets: &[MemberArg],
    without_quorum: bool,
    json: bool,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let targets = &MemberArg::names(targets)?;
    let client = wanted.client().await?;
    warn_that_it_continues("removal")?;
    let before: Status = client.get("/v1/status").await?;
    let results = force_leave::run(&client, targets, without_quorum).await?;
    if json {
        print_json(out, &results.outcomes)?;
    } else if let Some(done) = &results.done {
        let line = "Remove the node from cluster successfully.";
        report(&client, out, done, line).await?;
    }
    match force_leave::way_back(&results.removed, &before.running_nodes) {
        Some(way_back) if json => report_problem(&way_back),
        Some(way_back) => writeln!(out, "{way_back}")?,
        None => {}
    }
    ensure!(
        results.failures.is_empty(),
        "not every member was removed\n{}",
        results.failures.join("\n")
    );
    Ok(())
}

async fn report(
    client: &Client,
    out: &mut dyn Write,
    done: &Done,
    line: &str,
) -> anyhow::Result<()> {
    let status = client.get("/v1/status").await?;
    print(client, out, done, &status, line)
}

fn print(
    client: &Client,
    out: &mut dyn Write,
    done: &Done,
    status: &Status,
    line: &str,
) -> anyhow::Result<()> {
    if !done.changed && done.notes.is_empty() {
        return Ok(writeln!(out, "Ignore.")?);
    }
    if !done.changed {
        return notes(out, done);
    }
    writeln!(out, "{line}\n{}", status::line(status))?;
    notes(out, done)?;
    if !done.notes.is_empty() {
        footer::write(out, client.channel(), client.name())?;
    }
    Ok(())
}

async fn discovery(
    action: DiscoveryArg,
    json: bool,
    client: &Client,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let action = match action {
        DiscoveryArg::Enable => DiscoveryAction::Enable,
        DiscoveryArg::Disable => DiscoveryAction::Disable,
        DiscoveryArg::Run => DiscoveryAction::Run,
    };
    let mut done: Done = client
        .post("/v1/cluster/discovery", &DiscoveryRequest { action })
        .await?;
    if json {
        return print_json(out, &done);
    }
    // The first note of a lookup names every seed.
    if listing::is_shortened(&done.seeds)
        && let Some(note) = done.notes.first_mut()
    {
        let details: Details = client.get("/v1/node").await?;
        let seeds: Vec<_> = done.seeds.iter().map(|state| &state.seed).collect();
        *note = DiscoveryState::lookup_note(details.discovery.strategy, &listing::join(&seeds));
    }
    notes(out, &done)?;
    Ok(listing::lines(out, &done.seeds, |of| {
        let SeedState { seed, reason, .. } = of;
        let state = match of.state {
            SeedStanding::Member => "member",
            SeedStanding::Refused => "refused",
            SeedStanding::Silent => "no response",
            SeedStanding::NotAMember => "not a member",
            SeedStanding::Unresolvable => "unresolvable",
        };
        let reason = reason
            .as_ref()
            .map(|reason| format!(": {}", escape::line(reason)));
        format!("  {seed}: {state}{}", reason.unwrap_or_default())
    })?)
}

fn notes(out: &mut dyn Write, done: &Done) -> anyhow::Result<()> {
    for note in &done.notes {
        writeln!(out, "{}", escape::line(note))?;
    }
    Ok(())
}
