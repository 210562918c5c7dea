//! Whether the cluster can do without a node, or without several at once.
//!
//! Only a node itself can tell whether another has its data. Quorum and relays concern a group as a whole, so
//! the node that is asked judges those.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use convoke_core::{NodeId, NodeName};
use futures_util::future::join_all;

use super::extract::Body;
use super::{Answer, distinct_names};
use crate::agent::api::service::Service;
use crate::agent::api::{peer_calls, peer_reports, report};
use crate::agent::conditions::{Kind, name_some, restart_warnings};
use crate::model::health::Health;
use crate::model::lifecycle::{StopCheck, StopCheckRequest};
use crate::model::problem::Problem;

/// Its question is the IDs of the members that are to stop, and its answer the member's warnings.
const HANDLER: &str = "convoke:safe-to-stop";
/// How long another member may take to confirm that it holds this node's data.
const REPLICATION_WAIT: Duration = Duration::from_secs(5);
const CALL_TIMEOUT: Duration = REPLICATION_WAIT.saturating_mul(2);

/// Answers other members until the node stops.
pub(in crate::agent::api) fn serve(service: &Service) {
    peer_calls::serve(
        service,
        HANDLER,
        async |service: Service, _, group: Vec<NodeId>| {
            check_engine(&service)?;
            check_data(&service, &group).await?;
            Ok(restart_warnings(&report::status(&service).await))
        },
    );
}

/// Check that the node may be stopped
#[utoipa::path(get, path = "/v1/safe-to-stop", responses(
    (status = 200, description = "The other members would keep quorum and all data", body = String),
    (status = 503, description = "They might not; `detail` gives the reason"),
))]
pub(in crate::agent::api) async fn safe_to_stop(
    State(service): State<Service>,
) -> Result<&'static str, Problem> {
    check_alone(&service).await.map(|()| "ok\n")
}

/// Check that several members may be stopped together
///
/// The node asks up to 64 of them at a time. The request changes nothing.
#[utoipa::path(post, path = "/v1/cluster/safe-to-stop", request_body = StopCheckRequest, responses(
    (status = 200, description = "The other members would keep quorum and all data", body = StopCheck),
    (status = 503, description = "They might not, or one of the members did not answer; `detail` gives the reason"),
))]
pub(in crate::agent::api) async fn safe_to_stop_together(
    State(service): State<Service>,
    Body(request): Body<StopCheckRequest>,
) -> Answer<StopCheck> {
    let members = distinct_names(&request.nodes)?;
    if members.is_empty() {
        return Err(Problem::malformed(
            "\"nodes\" is empty: name at least one member",
        ));
    }
    let group: Vec<_> = members.iter().map(NodeName::id).collect();
    check_quorum_without(&service, &group)?;
    let (answer, relays) = tokio::join!(
        ask_members(&service, members, &group),
        check_relays(&service, &group)
    );
    // Quorum may have changed during the wait.
    check_quorum_without(&service, &group)?;
    answer.and_then(|answer| relays.map(|()| answer))
}

async fn ask_members(
    service: &Service,
    members: Vec<NodeName>,
    group: &[NodeId],
) -> Answer<StopCheck> {
    let mut answers: Vec<(_, Result<Vec<String>, _>)> =
        peer_calls::ask_each(&service.node, members, HANDLER, &group, CALL_TIMEOUT).await;
    answers.sort_unstable_by(|a, b| a.0.cmp(&b.0));
    let mut warnings = Vec::new();
    let mut refusals = BTreeMap::<_, Vec<_>>::new();
    for (member, answer) in answers {
        match answer {
            Ok(own) => warnings.extend(own),
            Err(problem) => refusals.entry(problem.detail).or_default().push(member),
        }
    }
    if refusals.is_empty() {
        return Ok(Json(StopCheck { warnings }));
    }
    let reasons = refusals
        .iter()
        .map(|(reason, members)| format!("{}: {reason}", name_some(members)));
    Err(refuse(reasons.collect::<Vec<_>>().join(". ")))
}

async fn check_alone(service: &Service) -> Result<(), Problem> {
    check_engine(service)?;
    let own = [service.node.name().id()];
    let (data, relays) = tokio::join!(check_data(service, &[]), check_relays(service, &own));
    // Quorum is checked last, because it may change during the wait.
    let quorum = service.node.view().quorum_status().check_stop();
    quorum.map_err(refuse).and(data).and(relays)
}

fn check_engine(service: &Service) -> Result<(), Problem> {
    Health::of(&service.node)
        .reason
        .map(refuse)
        .map_or(Ok(()), Err)
}

fn check_quorum_without(service: &Service, group: &[NodeId]) -> Result<(), Problem> {
    check_engine(service)?;
    let view = service.node.view();
    let quorum = view
        .quorum_status()
        .check_stop_of(group, &service.setup.engine);
    quorum.map_err(|error| match view.quorum_status().margin() {
        Some(1..) => refuse(format!("{error}. Or stop fewer members at a time")),
        _ => refuse(error),
    })
}

/// Also tests the files of the next start, for the warnings that follow.
async fn check_data(service: &Service, excluded: &[NodeId]) -> Result<(), Problem> {
    let replicated = service
        .node
        .confirm_replicated_without(excluded, REPLICATION_WAIT);
    let (data, ()) = tokio::join!(replicated, service.setup.next_start.test());
    data.map_err(refuse)
}

/// Refuses if a voter that stays reaches some member only through a third one.
async fn check_relays(service: &Service, group: &[NodeId]) -> Result<(), Problem> {
    let view = service.node.view();
    // A node is no relay for a voter that it cannot reach.
    let is_own_stop = group == [view.local().id()];
    let is_asked = |name: &&NodeName| {
        !(group.contains(&name.id()) || (is_own_stop && view.blocked_peers().contains(name)))
    };
    let ask = async |name: &NodeName| {
        let report = peer_reports::fetch(service, name, false).await.ok()?;
        let mut kinds = report.conditions.iter().map(|it| Kind::named(&it.id));
        kinds
            .any(|it| it == Some(Kind::LinksBlocked))
            .then(|| name.clone())
    };
    let voters: Vec<_> = view
        .quorum_status()
        .voters()
        .filter(is_asked)
        .map(ask)
        .collect();
    let relayed: Vec<_> = join_all(voters).await.into_iter().flatten().collect();
    if relayed.is_empty() {
        return Ok(());
    }
    let subject = if is_own_stop {
        "this node"
    } else {
        "one of them"
    };
    Err(refuse(format!(
        "{subject} may be the only relay for voters that report links_blocked: {}. Test the \
         paths with `convoke diagnose --all` on them",
        name_some(&relayed)
    )))
}

fn refuse(reason: impl Display) -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "unsafe-to-stop",
        reason.to_string(),
    )
}
