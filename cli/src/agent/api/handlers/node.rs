//! The local node: its view of the cluster, its details, and stopping it.

use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};

use crate::agent::api::access::Caller;
use crate::agent::api::report;
use crate::agent::api::service::Service;
use crate::model::{Details, Done, Status};

/// Get the cluster as this node sees it
#[utoipa::path(get, path = "/v1/status", responses(
    (status = 200, description = "Members, quorum, partition, health and conditions", body = Status),
))]
pub(in crate::agent::api) async fn status(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
) -> Json<Status> {
    let mut status = report::status(&service, true).await;
    if !caller.role.is_operator() {
        status.withhold_output();
    }
    Json(status)
}

/// Get the details of this node
#[utoipa::path(get, path = "/v1/node", responses(
    (status = 200, description = "Addresses, discovery state and warnings", body = Details),
))]
pub(in crate::agent::api) async fn node(State(service): State<Service>) -> Json<Details> {
    Json(report::details(&service))
}

/// Leave gracefully and exit, as on SIGTERM
#[utoipa::path(post, path = "/v1/stop", responses(
    (status = 202, description = "The node is shutting down", body = Done),
))]
pub(in crate::agent::api) async fn stop(
    State(service): State<Service>,
) -> (StatusCode, Json<Done>) {
    service.request_stop();
    (StatusCode::ACCEPTED, super::cluster::done(true, Vec::new()))
}
