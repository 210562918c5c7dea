//! The member list and single members.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use convoke::{Hazard, MemberView, Node, View};
use convoke_core::NodeName;
use futures_util::{Stream, TryStreamExt as _, stream};
use serde::{Serialize, Serializer};
use utoipa::ToSchema;

use super::extract::{Name, Segments};
use super::instances::vouched_view;
use super::parameters::Parameters;
use super::query::MembersQuery;
use super::{Answer, RPC_TIMEOUT, listing};
use crate::agent::api::access::Caller;
use crate::agent::api::peer_reports;
use crate::agent::api::service::Service;
use crate::model::problem::Problem;
use crate::model::role::Seats;
use crate::model::why::Account;
use crate::model::{DID_YOU_MEAN, Forgotten, Member};
use crate::text::target::{has_short_name, local_name};

/// The most alternatives that an error suggests for an unknown name.
const SUGGESTIONS_MAX: usize = 3;

/// A current member or, with `forgotten=true`, a reaped one.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
pub(in crate::agent::api) enum ListedMember {
    Current(Member),
    Forgotten(Forgotten),
}

/// Serializes items one at a time, so that a large cluster is not copied first.
struct Array<I>(I);

impl<I: Iterator<Item = ListedMember> + Clone> Serialize for Array<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.clone())
    }
}

/// List members, sorted by name
#[utoipa::path(get, path = "/v1/members",
    params(
        ("name" = Option<Vec<String>>, Query, description = "Name or host, with the wildcards `*` and `?`; any must match"),
        ("state" = Option<Vec<String>>, Query, description = "`alive`, `suspect`, `failed` or `left`; any must match"),
        ("tag" = Option<Vec<String>>, Query, description = "`key=value`; all must match. Without `state`, only members that serve are then listed"),
        ("stale" = Option<bool>, Query, description = "With `tag`: use the members that the node lists, even if it is out of contact"),
        ("forgotten" = Option<bool>, Query, description = "List reaped members instead"),
        ("limit" = Option<usize>, Query, minimum = 1, description = "Page size; unlimited by default"),
        ("after" = Option<String>, Query, description = "The last name of the previous page"),
    ),
    responses((status = 200, description = "One page of members", body = Vec<ListedMember>, headers(
        ("X-Total-Count" = usize, description = "Matching members on all pages"),
        ("Link" = String, description = "The next page, if there is one"),
    )), (status = 503, description = "With `tag`: the node cannot tell who the members are")),
)]
pub(in crate::agent::api) async fn members(
    State(service): State<Service>,
    uri: Uri,
) -> Result<Response, Problem> {
    let query = MembersQuery::parse(&uri)?;
    if query.forgotten {
        let mut members = service.node.reaped_members().await;
        members.retain(|member| query.filter.matches_name(&member.name));
        let headers = query.paginate(&uri, &mut members, |member| &member.name);
        let members = members
            .iter()
            .map(Forgotten::of)
            .map(ListedMember::Forgotten);
        return Ok((headers, Json(Array(members))).into_response());
    }
    let view = if query.filter.tags.is_empty() {
        service.node.view()
    } else {
        vouched_view(&service.node, &Parameters::parse(&uri)?)?
    };
    let mut members = query.filter.select(&view);
    let headers = query.paginate(&uri, &mut members, |member| &member.name);
    let names = members.iter().map(|it| it.name.clone()).collect();
    let (members, held_bytes) = describe(service.node, view, names);
    let members = members.map_ok(ListedMember::Current);
    Ok((headers, listing::respond(members, held_bytes).await?).into_response())
}

/// Describes these members as fast as the client reads, and returns the memory that this holds. All at once,
/// a large fleet would take more memory than the agent, and hold up its probes.
pub(super) fn describe(
    node: Node,
    view: Arc<View>,
    names: Vec<NodeName>,
) -> (impl Stream<Item = Result<Member, Problem>>, usize) {
    let seats = Seats::of(&view);
    let held_bytes = size_of_val(&*names);
    let describe = move |name| Some(Ok(Member::of(&node, &seats, view.member(&name)?)));
    (
        stream::iter(names.into_iter().filter_map(describe)),
        held_bytes,
    )
}

/// Get one member
#[utoipa::path(get, path = "/v1/members/{name}", params(("name" = String, Path)), responses(
    (status = 200, description = "The member", body = Member),
    (status = 404, description = "No member has this name"),
))]
pub(in crate::agent::api) async fn member(
    State(service): State<Service>,
    Name(name): Name,
) -> Answer<Member> {
    find(&service.node, &name)
        .map(Json)
        .ok_or_else(|| not_a_member(&service.node, &name))
}

/// Get a member's own conditions and checks, and the failure detector's decisions about it from several nodes
#[utoipa::path(get, path = "/v1/members/{name}/why", params(("name" = String, Path)), responses(
    (status = 200, description = "The member's report and the merged decision logs", body = Account),
    (status = 404, description = "No queried node knows this name"),
))]
pub(in crate::agent::api) async fn why(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    Segments(word): Segments<String>,
) -> Answer<Account> {
    let name = subject(&service, &word)?;
    let node = &service.node;
    let (witnesses, report) = tokio::join!(
        node.why(&name, RPC_TIMEOUT),
        peer_reports::fetch(&service, &name, caller.role.is_operator())
    );
    let account = Account::of(name.clone(), find(node, &name), witnesses);
    let mut account = account.ok_or_else(|| not_a_member(node, &name))?;
    match report {
        _ if account.member.is_none() => {}
        Ok(report) => account.report = Some(report),
        Err(error) => account.report_error = Some(error),
    }
    Ok(Json(account))
}

/// The name that `why` is asked about. A former member may be given by its short name, which a client
/// cannot look up.
fn subject(service: &Service, word: &str) -> Result<NodeName, Problem> {
    let literal = local_name(word).map_err(Problem::malformed);
    let matches = has_short_name(word);
    if word.contains('@')
        || service
            .node
            .view()
            .members()
            .any(|member| matches(&&member.name))
    {
        return literal;
    }
    let known = service.journal.members();
    if literal.as_ref().is_ok_and(|name| known.contains(name)) {
        return literal;
    }
    let former: Vec<_> = known.iter().filter(matches).collect();
    match former[..] {
        [] => literal,
        [name] => Ok(name.clone()),
        _ => Err(not_in_the_cluster(word, former)),
    }
}

pub(super) fn find(node: &Node, name: &NodeName) -> Option<Member> {
    let view = node.view();
    Some(Member::of(node, &Seats::of(&view), view.member(name)?))
}

fn not_a_member(node: &Node, name: &NodeName) -> Problem {
    unknown_name(node, name, |_| true)
}

/// The name may be that of a member that was just removed, so no running member is suggested.
pub(super) fn not_removable(node: &Node, name: &NodeName) -> Problem {
    unknown_name(node, name, |member| !member.state.is_running())
}

/// The error for an unknown name. It suggests members whose names differ only in the host part,
/// because a name given without a host means `name@127.0.0.1`.
fn unknown_name(node: &Node, name: &NodeName, may_suggest: fn(&&MemberView) -> bool) -> Problem {
    let view = node.view();
    if view.hazards().contains(&Hazard::ForeignSeed(name.clone())) {
        let detail = format!("{name} runs in another cluster: see `convoke cluster status`");
        return Problem::new(StatusCode::NOT_FOUND, "not-in-the-cluster", detail);
    }
    let members = view
        .members()
        .filter(may_suggest)
        .map(|member| &member.name);
    not_in_the_cluster(
        name.as_str(),
        members.filter(|other| other.local_part() == name.local_part()),
    )
}

fn not_in_the_cluster<'a>(name: &str, similar: impl IntoIterator<Item = &'a NodeName>) -> Problem {
    let similar: Vec<_> = similar
        .into_iter()
        .take(SUGGESTIONS_MAX)
        .map(NodeName::as_str)
        .collect();
    let hint = match similar.as_slice() {
        [] => String::new(),
        similar => format!("{DID_YOU_MEAN}{}?", similar.join(" or ")),
    };
    let detail = format!("{name} is not in the cluster{hint}");
    Problem::new(StatusCode::NOT_FOUND, "not-in-the-cluster", detail)
}
