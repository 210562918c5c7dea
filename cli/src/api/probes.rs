//! The liveness and readiness probes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use convoke::ForceLeaveError;

use super::health::Health;
use super::problem::Problem;
use super::server::{Service, stopped};
use super::voting::Voting;

/// How long the engine may take to answer a liveness probe.
const LIVENESS_WAIT: Duration = Duration::from_secs(1);

/// `GET /livez`.
pub(super) async fn live(State(service): State<Service>) -> Result<&'static str, Problem> {
    if let Some(reason) = Health::of(&service.node).reason {
        return Err(stopped(&reason));
    }
    // The engine always refuses this command; the refusal shows that its loop is running.
    let answer = service.node.force_leave(service.node.name());
    match tokio::time::timeout(LIVENESS_WAIT, answer).await {
        Ok(Err(ForceLeaveError::Cluster(_))) => Ok("ok\n"),
        Ok(_) => Err(stopped("the node has stopped")),
        Err(_) => Err(stopped("the membership engine did not respond within 1 s")),
    }
}

/// `GET /readyz`.
pub(super) async fn ready(State(service): State<Service>) -> Result<&'static str, Problem> {
    // Health is read first: the view of a stalled engine is stale.
    match Health::of(&service.node)
        .reason
        .or_else(|| not_ready(&service))
    {
        Some(reason) => Err(Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "not-ready",
            reason,
        )),
        None => Ok("ok\n"),
    }
}

fn not_ready(service: &Service) -> Option<String> {
    if service.changing.load(Ordering::Relaxed) > 0 {
        return Some("the node is joining or leaving a cluster".into());
    }
    let (view, mut reasons) = (service.node.view(), Vec::new());
    if view.down().is_some() {
        reasons.push(
            "this node is down: cluster.split_brain downed its side of a partition".to_owned(),
        );
    }
    if !view.quorum() {
        let voting = Voting::of(&view, service.discovery.seed_failures());
        reasons.push("this side of the cluster has no quorum".to_owned());
        reasons.extend(voting.reason.clone());
        reasons.extend(voting.seed_lines());
    }
    (!reasons.is_empty()).then(|| reasons.join("; "))
}
