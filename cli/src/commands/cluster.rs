//! `convoke cluster`: joins, leaves and removals. Each prints a fixed message, then the status.

use std::io::Write;

use anyhow::ensure;

use super::interruption::warn_that_it_continues;
use super::{Wanted, footer, force_leave, join, listing, status};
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
        ClusterCommand::Join { targets } => {
            let client = wanted.client().await?;
            warn_that_it_continues("join")?;
            let (done, status) = join::run(&client, targets).await?;
            print(
                &client,
                out,
                &done,
                &status,
                "Join the cluster successfully.",
            )
        }
        ClusterCommand::Leave { force } => {
            let client = wanted.client().await?;
            warn_that_it_continues("leave")?;
            let query = if *force { "?force=true" } else { "" };
            let path = format!("/v1/cluster/leave{query}");
            let done = client.post(&path, &serde_json::json!({})).await?;
            report(&client, out, &done, "Leave the cluster successfully.").await
        }
        ClusterCommand::ForceLeave {
            targets,
            without_quorum,
        } => {
            let targets = &MemberArg::names(targets)?;
            let client = wanted.client().await?;
            warn_that_it_continues("removal")?;
            let before: Status = client.get("/v1/status").await?;
            let force_leave::Results {
                done,
                removed,
                failures,
            } = force_leave::run(&client, targets, *without_quorum).await?;
            if let Some(done) = &done {
                let line = "Remove the node from cluster successfully.";
                report(&client, out, done, line).await?;
            }
            if let Some(way_back) = force_leave::way_back(&removed, &before.running_nodes) {
                writeln!(out, "{way_back}")?;
            }
            ensure!(
                failures.is_empty(),
                "not every member was removed\n{}",
                failures.join("\n")
            );
            Ok(())
        }
        ClusterCommand::Status(args) => status::run(args, wanted, out).await,
        ClusterCommand::Discovery { action } => {
            discovery(*action, &wanted.client().await?, out).await
        }
    }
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
    if !done.changed {
        return Ok(writeln!(out, "Ignore.")?);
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
