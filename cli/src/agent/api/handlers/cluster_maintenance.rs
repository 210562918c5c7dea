//! Taking other members out of service, and back. Each of them makes the change itself.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};
use convoke::ports::declared;
use convoke::{MemberState, MemberView, View};
use convoke_core::NodeName;
use serde::{Deserialize, Serialize};

use super::extract::Body;
use super::maintenance::{HANDOVER_WAIT, change, wanted_reason};
use super::{Answer, distinct_names};
use crate::agent::api::access::{Caller, Source};
use crate::agent::api::service::Service;
use crate::agent::api::{command_log, peer_calls};
use crate::config::Tag;
use crate::member_filter::Filter;
use crate::model::maintenance::{MaintenanceOutcome, MaintenanceState, MembersMaintenanceRequest};
use crate::model::problem::Problem;

const HANDLER: &str = "convoke:maintenance";
const CALL_TIMEOUT: Duration = HANDOVER_WAIT.saturating_add(Duration::from_secs(5));

/// What a member is asked to do.
#[derive(Serialize, Deserialize)]
struct Change {
    /// `None` disables the maintenance.
    reason: Option<String>,
    caller: Source,
}

/// Takes the requests of other members until the node stops.
pub(in crate::agent::api) fn serve(service: &Service) {
    peer_calls::serve(
        service,
        HANDLER,
        async |service: Service, via, Change { reason, caller }| {
            let is_enabled = reason.is_some();
            let changed = change(&service, reason);
            command_log::record_maintenance(&service, is_enabled, caller, via, changed).await
        },
    );
}

/// Enable or disable the maintenance of several members
///
/// The node asks up to 64 members at a time, and answers within 55 s. It needs no quorum.
#[utoipa::path(post, path = "/v1/cluster/maintenance", request_body = MembersMaintenanceRequest, responses(
    (status = 200, description = "The result for each member, sorted by name. Some may have a `problem`", body = [MaintenanceOutcome]),
    (status = 404, description = "No member has these tags"),
    (status = 503, description = "With `tags`: the node cannot tell who the members are"),
))]
pub(in crate::agent::api) async fn set_members_maintenance(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    Body(request): Body<MembersMaintenanceRequest>,
) -> Answer<Vec<MaintenanceOutcome>> {
    let reason = wanted_reason(request.enabled, request.reason)?;
    let view = service.node.view();
    let mut members = match (request.nodes.is_empty(), request.tags.is_empty()) {
        (false, true) => distinct_names(&request.nodes)?,
        (true, false) => with_tags(&service, &view, &request.tags).await?,
        _ => {
            return Err(Problem::malformed(
                "select members by either \"nodes\" or \"tags\"",
            ));
        }
    };
    let last_services = if request.enabled {
        last_services(&view, &members)
    } else {
        BTreeSet::new()
    };
    // If the time is too short for all, a repeated request gets further.
    members.sort_by_cached_key(|name| {
        (view.member(name)).is_none_or(|it| it.is_in_maintenance() == request.enabled)
    });
    let change = Change {
        reason,
        caller: caller.source,
    };
    let mut answers: Vec<(_, Result<MaintenanceState, _>)> =
        peer_calls::ask_each(&service.node, members, HANDLER, &change, CALL_TIMEOUT).await;
    answers.sort_unstable_by(|a, b| a.0.cmp(&b.0));

    let reasons = answers.iter().filter_map(|(name, state)| {
        let maintenance = state.as_ref().ok()?.maintenance.as_ref()?;
        Some((name.clone(), maintenance.reason.clone()))
    });
    service.in_maintenance.set_reasons(reasons);
    let outcomes = answers.into_iter().map(|(node, mut state)| {
        if let (Ok(state), Some(member)) = (&mut state, view.member(&node)) {
            add_last_tags(state, member, &last_services);
        }
        MaintenanceOutcome {
            node,
            problem: state.as_ref().err().cloned(),
            state: state.ok(),
        }
    });
    Ok(Json(outcomes.collect()))
}

/// Members that are not running are selected too, so that the operator learns that they were missed.
async fn with_tags(
    service: &Service,
    view: &View,
    words: &[String],
) -> Result<Vec<NodeName>, Problem> {
    let tags = words.iter().map(|word| word.parse::<Tag>());
    let filter = Filter {
        states: MemberState::ALL.to_vec(),
        tags: tags.collect::<Result<_, _>>().map_err(Problem::malformed)?,
        ..Filter::default()
    };
    if let Some(uncertainty) = view.lookup_uncertainty() {
        let detail =
            format!("cannot tell who has the tags, because {uncertainty}: ask another member");
        return Err(Problem::from(uncertainty).with_detail(&detail));
    }
    let reaped = service
        .in_maintenance
        .reaped_with(&service.node, &filter.tags);
    let mut members = reaped.await;
    members.extend(filter.select(view).iter().map(|it| it.name.clone()));
    members.sort_unstable();
    members.dedup();
    if members.is_empty() {
        let detail = format!(
            "no member has {}. A member in maintenance has withdrawn its held tags: select it by name \
             or by a plain tag",
            words.join(" and ")
        );
        return Err(Problem::new(
            StatusCode::NOT_FOUND,
            "no-such-member",
            detail,
        ));
    }
    Ok(members)
}

/// The services that only the `selected` members serve, in lower case. Those cannot tell by themselves,
/// because each still sees the others.
fn last_services(view: &View, selected: &[NodeName]) -> BTreeSet<String> {
    let serving = selected.iter().filter_map(|name| view.member(name));
    let serving = serving.filter(|it| it.is_serving());
    let tags = serving.flat_map(MemberView::tags);
    let mut services: BTreeSet<_> = tags.filter_map(service_of).collect();
    let others = view.unordered_members();
    let others = others.filter(|it| it.is_serving() && selected.binary_search(&it.name).is_err());
    let mut theirs = others.flat_map(MemberView::tags).filter_map(service_of);
    while !services.is_empty()
        && let Some(service) = theirs.next()
    {
        services.remove(&service);
    }
    services
}

fn add_last_tags(state: &mut MaintenanceState, member: &MemberView, last: &BTreeSet<String>) {
    let is_last = |tag: &_| service_of(*tag).is_some_and(|it| last.contains(&it));
    let tags = member.tags().iter().filter(is_last);
    (state.last_tags).extend(tags.map(|(key, value)| format!("{key}={value}")));
    state.last_tags.sort_unstable();
    state.last_tags.dedup();
}

fn service_of((key, value): (&str, &str)) -> Option<String> {
    declared(key, value).map(|(service, _)| service.to_ascii_lowercase())
}
