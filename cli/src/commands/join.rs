//! `convoke cluster join`: tries the targets in order until one admits the node.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use convoke::diagnose::Check;
use futures_util::future::maybe_done;
use tokio::time::{sleep, timeout};

use super::diagnose;
use crate::client::Client;
use crate::exit::{Code, Exit, problem};
use crate::host::logging::print_warning;
use crate::model::diagnosis::Diagnosis;
use crate::model::{Done, NodeRequest, Status};
use crate::text::target::Target;

/// A join that takes this long is diagnosed while it continues, so that a silent target is
/// explained within 10 s.
const DIAGNOSE_AFTER: Duration = Duration::from_secs(5);
/// After a failed join, how long to wait for the diagnosis, which usually takes at most 3 s.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a join follows a target that has moved on.
const FOLLOWS_MAX: usize = 3;
const LEFT_ALONE: &str = "the join took effect, but its target has left since, so this node is alone: \
    join a member of the cluster";

/// Returns the result, and the status after it. A target that runs a join of its own can leave just after
/// it has admitted the node, which then follows it.
pub(super) async fn run(client: &Client, targets: &[Target]) -> anyhow::Result<(Done, Status)> {
    let mut done = attempt(client, targets).await?;
    for _ in 0..FOLLOWS_MAX {
        let status: Status = client.get("/v1/status").await?;
        if !done.changed || status.running_nodes.len() > 1 {
            return Ok((done, status));
        }
        match attempt(client, targets).await {
            Ok(again) => done.notes.extend(again.notes),
            Err(error) if is_already_member(&error) => {}
            Err(error) => {
                done.notes.push(error.to_string());
                break;
            }
        }
    }
    let mut lines = vec![LEFT_ALONE.to_owned()];
    lines.extend(done.notes);
    Err(Exit::error(Code::Refused, lines.join("\n")))
}

async fn attempt(client: &Client, targets: &[Target]) -> anyhow::Result<Done> {
    let [target] = targets else {
        return join_any(client, targets).await;
    };
    let mut diagnosis = pin!(maybe_done(diagnose::ask(client, target)));
    let diagnose_early = async {
        sleep(DIAGNOSE_AFTER).await;
        diagnosis.as_mut().await;
        pending().await
    };
    let outcome = tokio::select! {
        outcome = request(client, target) => outcome,
        never = diagnose_early => never,
    };
    let Err(error) = outcome else {
        return outcome;
    };
    // No diagnosis is needed if the local node did not respond, or its own disk is the cause.
    let Some(exit) = refusal(&error).filter(|_| !is_disk_failure(&error)) else {
        return Err(error);
    };
    if !matches!(problem(&error), Some("unreachable" | "timeout")) {
        // Diagnose again, because the target may have been silent when the early diagnosis ran.
        diagnosis.set(maybe_done(diagnose::ask(client, target)));
    }
    let _ = timeout(DIAGNOSIS_TIMEOUT, diagnosis.as_mut()).await;
    match diagnosis.take_output() {
        Some(Ok(diagnosis)) if is_relevant(&diagnosis, exit) => {
            Err(explain(exit, &diagnosis).into())
        }
        _ => Err(error),
    }
}

/// The `cluster` check also fails for another identity, which does not keep a join from working.
fn is_relevant(diagnosis: &Diagnosis, exit: &Exit) -> bool {
    let is_of_cluster = diagnosis.verdict == Check::Cluster.as_str();
    let has_other_name = exit.cause.as_deref() == Some("other_cluster_name");
    diagnosis.failed().is_some() && (!is_of_cluster || has_other_name)
}

/// Adds a diagnosis with a failed check to the error of a join.
fn explain(exit: &Exit, diagnosis: &Diagnosis) -> Exit {
    let only_repeats_it = diagnosis.verdict == Check::Secret.as_str()
        && exit.problem.as_deref() == Some("unreachable");
    let message = if only_repeats_it {
        format!("cannot join {}\n{diagnosis}", diagnosis.node)
    } else {
        format!("{exit}\n{diagnosis}")
    };
    Exit {
        message,
        ..exit.clone()
    }
}

/// Skips the node itself, so that every node can be given the same list.
async fn join_any(client: &Client, targets: &[Target]) -> anyhow::Result<Done> {
    let (mut unchanged, mut failed) = (None, false);
    for target in targets {
        match request(client, target).await {
            Ok(done) if done.changed => return Ok(done),
            Ok(done) => unchanged = Some(done),
            Err(error) if is_failed_attempt(&error) => {
                print_warning(&format!("convoke: cannot join {target}: {error}\n"));
                failed = true;
            }
            Err(error) => return Err(error),
        }
    }
    let message = "none of the nodes could be joined: run `convoke diagnose NODE` for details";
    unchanged
        .filter(|_| !failed)
        .ok_or_else(|| Exit::error(Code::Refused, message))
}

async fn request(client: &Client, target: &Target) -> anyhow::Result<Done> {
    let node = target.to_string();
    let result = client.post("/v1/cluster/join", &NodeRequest { node }).await;
    result.map_err(|error| match (target, refusal(&error)) {
        (Target::Word(local), Some(exit)) if is_failed_attempt(&error) => {
            let message = format!("{error}\n{target} means the node {local} if it runs, otherwise the host {target} if it resolves");
            Exit { message, ..exit.clone() }.into()
        }
        _ => error,
    })
}

/// Whether to try the next target. A target that has admitted this node, is already in its cluster or has
/// to join it ends the search, because a later target could be in another cluster. So does a failing
/// disk, which no other target changes.
fn is_failed_attempt(error: &anyhow::Error) -> bool {
    let protects_keys = |exit: &Exit| {
        problem(error) == Some("refused") && exit.cause.as_deref() == Some("keys_at_risk")
    };
    refusal(error).is_some_and(|exit| !protects_keys(exit))
        && !is_disk_failure(error)
        && !is_already_member(error)
}

/// Whether the local node could not write to its disk, before or after it joined.
fn is_disk_failure(error: &anyhow::Error) -> bool {
    matches!(problem(error), Some("storage-failed" | "not-persisted"))
}

pub(super) fn is_already_member(error: &anyhow::Error) -> bool {
    problem(error) == Some("already-in-the-cluster")
}

/// The error, if the local node responded with it.
fn refusal(error: &anyhow::Error) -> Option<&Exit> {
    let exit = error.downcast_ref::<Exit>();
    exit.filter(|exit| exit.code == Code::Refused)
}
