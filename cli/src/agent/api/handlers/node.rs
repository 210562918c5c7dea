//! The local node: its view of the cluster, its details, and stopping it.

use std::time::Duration;

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::response::Response;
use axum::{Extension, Json};
use tokio::time::timeout;

use super::parameters::Parameters;
use super::{listing, members};
use crate::agent::api::access::Caller;
use crate::agent::api::report;
use crate::agent::api::service::Service;
use crate::model::problem::Problem;
use crate::model::{Details, Done, ForgottenCounts, Status};

/// The status does not wait longer for an engine that has stalled.
const ENGINE_WAIT: Duration = Duration::from_secs(1);

/// Get the cluster as this node sees it
#[utoipa::path(get, path = "/v1/status", params(
    ("members" = Option<bool>, Query, description = "With `false`, `members` has only this node, and `running_nodes` is empty"),
), responses(
    (status = 200, description = "Members, quorum, partition, health and conditions", body = Status),
))]
pub(in crate::agent::api) async fn status(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    uri: Uri,
) -> Result<Response, Problem> {
    let with_members = Parameters::parse(&uri)?.one("members", str::parse)? != Some(false);
    let forgotten = timeout(ENGINE_WAIT, ForgottenCounts::of_last_day(&service.node)).await;
    let (mut status, view) =
        report::observe(&service, |status, view, _| (status, view.clone())).await;
    status.forgotten = forgotten.unwrap_or_default();
    if !caller.role.is_operator() {
        status.withhold_output();
    }
    let mut names = vec![status.local.clone()];
    if with_members {
        names.clear();
        for member in view.members() {
            names.push(member.name.clone());
            (status.running_nodes).extend(member.state.is_running().then(|| member.name.clone()));
            // In a large fleet, a probe of `/readyz` must not wait for this loop.
            tokio::task::coop::consume_budget().await;
        }
    }
    let text = serde_json::to_string(&status).expect("a status is plain data");
    // No string can contain this text, because its quotes would be escaped.
    let (before, after) =
        (text.split_once(r#""members":[],"health":"#)).expect("these fields are adjacent");
    let (members, held_bytes) = members::describe(service.node, view.into(), names);
    let [before, after] = [
        format!(r#"{before}"members":"#),
        format!(r#","health":{after}"#),
    ];
    listing::respond_between(&before, members, &after, held_bytes).await
}

/// Get the details of this node
#[utoipa::path(get, path = "/v1/node", responses(
    (status = 200, description = "Addresses, discovery state and warnings", body = Details),
))]
pub(in crate::agent::api) async fn node(State(service): State<Service>) -> Json<Details> {
    Json(report::details(&service))
}

/// Leave gracefully and exit, as on SIGTERM
#[utoipa::path(post, path = "/v1/stop", params(
    ("wait" = Option<bool>, Query, description = "Respond only when the node has handed its writes to another member, or has given up"),
), responses(
    (status = 202, description = "The node is shutting down", body = Done),
    (status = 409, description = "With `wait`: the node is shutting down, but its disk may have the only copy of some writes"),
))]
pub(in crate::agent::api) async fn stop(
    State(service): State<Service>,
    uri: Uri,
) -> Result<(StatusCode, Json<Done>), Problem> {
    let waits = Parameters::parse(&uri)?.one("wait", str::parse)? == Some(true);
    service.request_stop();
    if waits && service.drained().await {
        let detail = format!(
            "no other member has confirmed its writes, so {} may have the only copy: keep that \
             directory, and start the node again when it can reach a member",
            service.details.data_dir.display()
        );
        return Err(Problem::new(StatusCode::CONFLICT, "only-copy", detail));
    }
    Ok((StatusCode::ACCEPTED, super::cluster::done(true, Vec::new())))
}
