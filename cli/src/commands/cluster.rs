//! `convoke cluster`: joins, leaves and removals. Each prints a fixed message, then the status.

use std::collections::BTreeSet;
use std::io::Write;

use anyhow::bail;
use convoke_core::NodeName;

use super::{Wanted, join, listing, status};
use crate::args::{ClusterCommand, DiscoveryArg, MemberArg};
use crate::client::Client;
use crate::escape;
use crate::model::{
    DiscoveryAction, DiscoveryRequest, Done, NodeRequest, SeedStanding, SeedState, Status,
    UNCONFIRMED,
};

pub(super) async fn run(
    command: &ClusterCommand,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    match command {
        ClusterCommand::Join { targets } => {
            let client = wanted.client().await?;
            let done = join::run(&client, targets).await?;
            report(&client, out, &done, "Join the cluster successfully.").await
        }
        ClusterCommand::Leave => {
            let client = wanted.client().await?;
            let done = client
                .post("/v1/cluster/leave", &serde_json::json!({}))
                .await?;
            report(&client, out, &done, "Leave the cluster successfully.").await
        }
        ClusterCommand::ForceLeave { targets } => {
            force_leave(&MemberArg::names(targets)?, &wanted.client().await?, out).await
        }
        ClusterCommand::Status(args) => status::run(args, &wanted.channel().await?, out).await,
        ClusterCommand::Discovery { action } => {
            discovery(*action, &wanted.client().await?, out).await
        }
    }
}

/// Removes the members in turn, continues after a failure, and prints the status once.
async fn force_leave(
    targets: &[NodeName],
    client: &Client,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let (mut all, mut failures, mut tried) = (None::<Done>, Vec::new(), BTreeSet::new());
    for target in targets.iter().filter(|it| tried.insert(*it)) {
        let node = target.to_string();
        match client
            .post::<_, Done>("/v1/cluster/force-leave", &NodeRequest { node })
            .await
        {
            Ok(done) if !done.changed && targets.iter().any(|it| it != target) => {
                failures.push(format!(
                    "{target} is this node: remove it from another member"
                ));
            }
            Ok(done) => {
                let all = all.get_or_insert_with(|| done.clone());
                let notes = done.notes.into_iter().filter(|it| !all.notes.contains(it));
                let notes = Vec::from_iter(notes);
                all.notes.extend(notes);
            }
            Err(error) if targets.len() == 1 => return Err(error),
            // The node may have lost quorum, and would remove the remaining members without a vote.
            Err(error) if error.to_string().contains(UNCONFIRMED) => {
                failures.push(format!("{target}: {error}"));
                failures.push("the members after it were not tried".to_owned());
                break;
            }
            Err(error) => failures.push(format!("{target}: {error}")),
        }
    }
    if let Some(done) = &all {
        report(
            client,
            out,
            done,
            "Remove the node from cluster successfully.",
        )
        .await?;
    }
    match failures.is_empty() {
        true => Ok(()),
        false => bail!("not every member was removed\n{}", failures.join("\n")),
    }
}

async fn report(
    client: &Client,
    out: &mut dyn Write,
    done: &Done,
    line: &str,
) -> anyhow::Result<()> {
    if !done.changed {
        return Ok(writeln!(out, "Ignore.")?);
    }
    writeln!(out, "{line}")?;
    let status: Status = client.get("/v1/status").await?;
    writeln!(out, "{}", status::line(&status))?;
    notes(out, done)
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
    let seeds = Vec::from_iter(done.seeds.iter().map(|it| it.seed.as_str()));
    let (all, some) = (
        format!("[{}]", seeds.join(", ")),
        format!("[{}]", listing::join(&seeds)),
    );
    if let Some(note) = done.notes.first_mut() {
        *note = note.replace(&all, &some);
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
