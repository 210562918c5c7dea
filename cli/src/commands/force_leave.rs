//! `convoke cluster force-leave`: removes members in few requests, with a result for each name.

use std::collections::BTreeSet;

use convoke_core::NodeName;

use crate::client::{Client, ForeignResponse};
use crate::exit::Exit;
use crate::model::{Done, NodeRequest, RemovalOutcome, RemovalsRequest, UNCONFIRMED};

/// The names of one request stay below the node's limit of 64 KiB for a body.
const REQUEST_BYTES_MAX: usize = 60_000;
/// The quotes and the comma around a name.
const PUNCTUATION_BYTES: usize = 3;

#[derive(Default)]
pub(super) struct Results {
    /// The distinct notes of all removals, unless none succeeded.
    pub(super) done: Option<Done>,
    pub(super) failures: Vec<String>,
}

/// Continues after a failure, unless the voters did not confirm a removal.
pub(super) async fn run(client: &Client, targets: &[NodeName]) -> anyhow::Result<Results> {
    let (mut results, mut seen) = (Results::default(), BTreeSet::new());
    let names: Vec<_> = targets.iter().filter(|name| seen.insert(*name)).collect();
    if let [name] = names[..] {
        results.done = Some(remove_one(client, name).await?);
        return Ok(results);
    }
    let longest = names.iter().map(|name| name.as_str().len()).max();
    let batch_max = REQUEST_BYTES_MAX / (longest.unwrap_or_default() + PUNCTUATION_BYTES);
    let (mut rest, mut takes_many) = (&names[..], true);
    while let Some(&name) = rest.first() {
        // The node may have lost quorum, and would remove the remaining members without a vote.
        if results
            .failures
            .iter()
            .any(|line| line.contains(UNCONFIRMED))
        {
            results
                .failures
                .push(format!("{name} and the members after it were not tried"));
            break;
        }
        if takes_many {
            let (batch, later) = rest.split_at(batch_max.min(rest.len()));
            match remove_many(client, batch).await {
                Ok(outcomes) => outcomes
                    .into_iter()
                    .for_each(|outcome| results.add_outcome(outcome)),
                Err(error) if is_unknown_route(&error) => {
                    takes_many = false;
                    continue;
                }
                Err(error) => {
                    rest.iter()
                        .for_each(|name| results.add(name, Err(error.to_string())));
                    break;
                }
            }
            rest = later;
        } else {
            let result = remove_one(client, name).await;
            results.add(name, result.map_err(|error| error.to_string()));
            rest = &rest[1..];
        }
    }
    Ok(results)
}

async fn remove_one(client: &Client, name: &NodeName) -> anyhow::Result<Done> {
    let node = name.to_string();
    client
        .post("/v1/cluster/force-leave", &NodeRequest { node })
        .await
}

async fn remove_many(client: &Client, names: &[&NodeName]) -> anyhow::Result<Vec<RemovalOutcome>> {
    let nodes = names.iter().map(ToString::to_string).collect();
    client
        .post("/v1/cluster/removals", &RemovalsRequest { nodes })
        .await
}

/// Agents before 0.1.7 take one name at a time, and a proxy may pass only their routes.
fn is_unknown_route(error: &anyhow::Error) -> bool {
    let exit = error.downcast_ref::<Exit>();
    exit.is_some_and(|exit| exit.problem.as_deref() == Some("no-such-path"))
        || error
            .downcast_ref::<ForeignResponse>()
            .is_some_and(|it| it.status.is_client_error())
}

impl Results {
    fn add_outcome(&mut self, outcome: RemovalOutcome) {
        let detail = outcome.problem.map(|problem| problem.detail);
        self.add(
            &outcome.node,
            outcome.done.ok_or(detail.unwrap_or_default()),
        );
    }

    fn add(&mut self, name: &NodeName, result: Result<Done, String>) {
        match result {
            Ok(done) if !done.changed => {
                self.failures.push(format!(
                    "{name} is this node: remove it from another member"
                ));
            }
            Ok(mut done) => {
                let all = self.done.get_or_insert_with(|| done.clone());
                done.notes.retain(|note| !all.notes.contains(note));
                all.notes.extend(done.notes);
            }
            Err(reason) => self.failures.push(format!("{name}: {reason}")),
        }
    }
}
