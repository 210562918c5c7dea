//! `convoke cluster join`: tries the targets in order until one admits the node.

use convoke_core::output::JoinError;

use super::diagnose;
use crate::api::model::{Done, NodeRequest};
use crate::client::Client;
use crate::exit::{Code, Exit};
use crate::logging::print_error;
use crate::target::Target;

pub(super) async fn run(client: &Client, targets: &[Target]) -> anyhow::Result<Done> {
    let [target] = targets else {
        return join_any(client, targets).await;
    };
    match request(client, target).await {
        Ok(done) => Ok(done),
        Err(error) => Err(diagnose::explain(error, client, target).await),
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
    result.map_err(|error| match target {
        Target::Word(local) if is_failed_attempt(&error) => Exit::error(
            Code::Refused,
            format!("{error}\n{target} means the node {local} if it runs, otherwise the host {target} if it resolves"),
        ),
        _ => error,
    })
}

/// A target that is already a member ends the search: a later one could be in another cluster.
fn is_failed_attempt(error: &anyhow::Error) -> bool {
    let member = JoinError::AlreadyInCluster.to_string();
    let exit = error.downcast_ref::<Exit>();
    exit.is_some_and(|exit| exit.code == Code::Refused && !exit.message.contains(&member))
}
