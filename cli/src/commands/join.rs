//! `convoke cluster join`: tries the targets in order until one admits the node.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use convoke_core::output::JoinError;
use futures_util::future::maybe_done;
use tokio::time::{sleep, timeout};

use super::diagnose;
use crate::client::Client;
use crate::exit::{Code, Exit};
use crate::host::logging::print_error;
use crate::model::diagnosis::Diagnosis;
use crate::model::{Done, NodeRequest};
use crate::text::target::Target;

/// A join that takes this long is diagnosed while it continues, so that a silent target is
/// explained within 10 s.
const DIAGNOSE_AFTER: Duration = Duration::from_secs(5);
/// After a failed join, how long to wait for the diagnosis, which usually takes at most 3 s.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(10);
/// Identifies the refusal that protects the keys, which has the same problem type as the others.
const KEYS_AT_RISK: &str = "would put the cluster's keys at risk";

pub(super) async fn run(client: &Client, targets: &[Target]) -> anyhow::Result<Done> {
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
    match refusal(&error).map(|exit| exit.problem.as_deref()) {
        // No diagnosis is needed: either the local node did not respond, or the join took effect.
        None | Some(Some("incomplete" | "not-persisted")) => return Err(error),
        Some(Some("unreachable" | "timeout")) => {}
        // Diagnose again, because the target may have been silent when the early diagnosis ran.
        Some(_) => diagnosis.set(maybe_done(diagnose::ask(client, target))),
    }
    let _ = timeout(DIAGNOSIS_TIMEOUT, diagnosis.as_mut()).await;
    Err(explain(error, diagnosis.take_output().and_then(Result::ok)))
}

/// Adds the diagnosis to the error of a join, if one of its checks failed.
fn explain(error: anyhow::Error, diagnosis: Option<Diagnosis>) -> anyhow::Error {
    let is_about_secret = |diagnosis: &Diagnosis| {
        let detail = diagnosis.failed().and_then(|step| step.detail.as_ref());
        detail.is_some_and(|detail| detail.contains("different secret"))
    };
    match diagnosis.filter(|diagnosis| diagnosis.failed().is_some()) {
        // The error would only repeat the diagnosis.
        Some(diagnosis) if is_about_secret(&diagnosis) => Exit::error(
            Code::Refused,
            format!("cannot join {}\n{diagnosis}", diagnosis.node),
        ),
        Some(diagnosis) => Exit::error(Code::Refused, format!("{error}\n{diagnosis}")),
        None => error,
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
                print_error(&format!("convoke: cannot join {target}: {error}\n"));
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

/// Whether to try the next target. A target that is already in this node's cluster, or has to join it,
/// ends the search, because a later target could be in another cluster.
fn is_failed_attempt(error: &anyhow::Error) -> bool {
    let member = JoinError::AlreadyInCluster.to_string();
    let is_final = |message: &str| message.contains(&member) || message.contains(KEYS_AT_RISK);
    refusal(error).is_some_and(|exit| !is_final(&exit.message))
}

/// The error, if the local node responded with it.
fn refusal(error: &anyhow::Error) -> Option<&Exit> {
    let exit = error.downcast_ref::<Exit>();
    exit.filter(|exit| exit.code == Code::Refused)
}
