//! Leader elections.

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::response::Response;
use axum::response::sse::Event;
use axum::{Extension, Json};
use convoke::elections::{ElectionError, ElectionName, LEASE_DEFAULT};
use convoke::{CallError, Node};
use futures_util::stream::{self, StreamExt as _};

use super::Answer;
use super::extract::Segments;
use super::parameters::Parameters;
use crate::agent::api::access::{Caller, Role};
use crate::agent::api::campaigns::{GrantId, Resignation, ask_to_step_down, key_of};
use crate::agent::api::service::Service;
use crate::config::cli_lease;
use crate::model::elections::{CampaignEvent, Leader, Leaders, Renewal, TokenFloor};
use crate::model::problem::Problem;

/// List the leaders of all elections, sorted by name
#[utoipa::path(get, path = "/v1/elections", params(
    ("stale" = Option<bool>, Query, description = "Use what the node knows, even if it cannot tell who leads"),
), responses(
    (status = 200, description = "The leaders, which may be out of date by one lease", body = Vec<Leader>),
    (status = 503, description = "The node has no quorum, or reaches no voter"),
))]
pub(in crate::agent::api) async fn list_leaders(
    State(service): State<Service>,
    uri: Uri,
) -> Answer<Vec<Leader>> {
    Ok(Json(match is_stale(&uri)? {
        true => Leader::all(&service.node.elections().leaders),
        false => Leader::all(&service.node.leaders().await?),
    }))
}

/// Get the leader of an election
#[utoipa::path(get, path = "/v1/elections/{election}", params(
    ("election" = String, Path),
    ("stale" = Option<bool>, Query, description = "Use what the node knows, even if it cannot tell who leads"),
), responses(
    (status = 200, description = "The leader, which may be out of date by one lease", body = Leader),
    (status = 404, description = "The election has no leader or, with `stale`, the node knows of none"),
    (status = 503, description = "The node has no quorum, or reaches no voter"),
))]
pub(in crate::agent::api) async fn get_leader(
    State(service): State<Service>,
    Segments(name): Segments<String>,
    uri: Uri,
) -> Answer<Leader> {
    let (name, node) = (election(&name)?, &service.node);
    let (leader, absent) = match is_stale(&uri)? {
        true => (
            node.elections().leader(&name).cloned(),
            format!("{} knows of no leader of {name}", node.name()),
        ),
        false => (node.leader(&name).await?, format!("{name} has no leader")),
    };
    let leader = leader.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "no-leader", absent))?;
    Ok(Json(Leader::of(&leader)))
}

/// Stream the leaders of all elections, now and after every change
#[utoipa::path(get, path = "/v1/elections-watch", params(
    ("stale" = Option<bool>, Query, description = "Begin at once, without waiting for a voter"),
), responses(
    (status = 200, description = "Server-sent events; the schema describes each `data` field",
        body = Leaders, content_type = "text/event-stream"),
    (status = 429, description = "Too many streams are open"),
))]
pub(in crate::agent::api) async fn watch_leaders(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    uri: Uri,
) -> Result<Response, Problem> {
    let is_stale = is_stale(&uri)?;
    let permit = service.streams.acquire(caller.role)?;
    if !is_stale {
        // Waits for a voter's first answer. If none answers, the first item is marked as incomplete.
        let _ = service.node.leaders().await;
    }
    let mut last = None;
    let changes = service
        .node
        .observe_elections()
        .filter_map(move |elections| {
            let leaders = Leaders::of(&elections);
            let has_changed = last.replace(leaders.clone()).as_ref() != Some(&leaders);
            std::future::ready(has_changed.then(|| (Event::default(), leaders)))
        });
    Ok(super::events::respond(changes, permit))
}

/// Campaign in an election, and stream the progress
///
/// Closing the stream before the first renewal withdraws the campaign.
#[utoipa::path(post, path = "/v1/elections/{election}/campaign",
    params(
        ("election" = String, Path, description = "1 to 63 characters of a-z, 0-9, `-` and `_`"),
        ("lease" = Option<String>, Query, description = "From `1s` to `60s`; default `5s`"),
    ),
    responses(
        (status = 200, description = "Server-sent events; the schema describes each `data` field",
            body = CampaignEvent, content_type = "text/event-stream"),
        (status = 409, description = "The node's settings or a member's version rule out elections"),
        (status = 429, description = "Too many streams or campaigns are open"),
        (status = 503, description = "The node is draining, leaving its cluster or stopped"),
    ),
)]
pub(in crate::agent::api) async fn campaign(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    Segments(name): Segments<String>,
    uri: Uri,
) -> Result<Response, Problem> {
    let name = election(&name)?;
    let parameters = Parameters::parse(&uri)?;
    let lease = parameters.one("lease", cli_lease)?.unwrap_or(LEASE_DEFAULT);
    let permit = service.streams.acquire(caller.role)?;
    let mut updates = service.campaigns.start(service.node.clone(), name, lease);
    let first = updates.recv().await.ok_or(ElectionError::Stopped)??;
    let events = stream::unfold((Some(first), Some(updates)), |(first, updates)| async {
        let mut updates = updates?;
        let event = match first {
            Some(event) => event,
            None => updates
                .recv()
                .await?
                .unwrap_or_else(|error| CampaignEvent::Refused {
                    reason: error.to_string(),
                }),
        };
        let is_last = matches!(event, CampaignEvent::Lost { .. });
        Some((
            (Event::default(), event),
            (None, (!is_last).then_some(updates)),
        ))
    });
    Ok(super::events::respond(events, permit))
}

/// Renew a lease, and get the time for which the client may lead
///
/// Count that time from before the request was sent. The node releases the lease if the client
/// does not renew it within that time.
#[utoipa::path(post, path = "/v1/elections/{election}/renew",
    params(
        ("election" = String, Path),
        ("token" = u64, Query, description = "From the `elected` event"),
        ("id" = String, Query, description = "From the `elected` event"),
    ),
    responses(
        (status = 200, description = "No other client leads for this long", body = Renewal),
        (status = 409, description = "This node does not hold that grant for that id"),
    ),
)]
pub(in crate::agent::api) async fn renew(
    State(service): State<Service>,
    Segments(name): Segments<String>,
    uri: Uri,
) -> Answer<Renewal> {
    let (grant, id) = grant(&name, &uri)?;
    let id = id.ok_or_else(|| missing("id"))?;
    let remaining = service.campaigns.renew(&grant, &id).await.ok_or_else(|| {
        not_leader(format!(
            "this node does not lead {name} with token {} and that id",
            grant.1
        ))
    })?;
    let remaining_ms = remaining.as_millis() as u64;
    Ok(Json(Renewal { remaining_ms }))
}

/// Release a lease after its work has stopped, or ask its holder to step down
///
/// Without the holder's `id`, the holder gets `step_down` and can renew for 15 s more. The lease is
/// released when it resigns or its last renewal has run out. Any member forwards the request
/// to the holder's node.
#[utoipa::path(post, path = "/v1/elections/{election}/resign",
    params(
        ("election" = String, Path),
        ("token" = u64, Query, description = "The fencing token of the grant"),
        ("id" = Option<String>, Query, description = "From the `elected` event"),
    ),
    responses(
        (status = 202, description = "The holder has been asked to step down"),
        (status = 204, description = "This node no longer holds that grant, and a successor may start at once"),
        (status = 409, description = "No id was given, and that grant has ended or its holder must be asked directly"),
        (status = 502, description = "No id was given, and the holder's node did not answer"),
        (status = 503, description = "No id was given, and the node cannot tell who leads"),
    ),
)]
pub(in crate::agent::api) async fn resign(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    Segments(name): Segments<String>,
    uri: Uri,
) -> Result<StatusCode, Problem> {
    let (grant, id) = grant(&name, &uri)?;
    if matches!(caller.role, Role::Service) && service.campaigns.is_foreign(&grant, id.as_deref()) {
        let detail = "this token releases only its own leases: pass the id of the elected event, or \
                      use the token in http.token_file";
        return Err(Problem::new(StatusCode::FORBIDDEN, "service-token", detail));
    }
    match service.campaigns.resign(&grant, id.as_deref()).await {
        Resignation::Requested => Ok(StatusCode::ACCEPTED),
        Resignation::NotHeld if id.is_none() => pass_on(&service.node, &grant).await,
        Resignation::Released => Ok(StatusCode::NO_CONTENT),
        Resignation::NotHeld => {
            // The voters may still hold a grant that this node has lost, or got before a restart.
            if let Some(key) = id.as_deref().and_then(key_of) {
                service.node.release(&grant.0, grant.1, key).await?;
            }
            Ok(StatusCode::NO_CONTENT)
        }
    }
}

/// Whether a request to [`resign`] is valid, and asks another client to step down.
pub(in crate::agent::api) fn is_forced(service: &Service, name: &str, uri: &Uri) -> bool {
    grant(name, uri).is_ok_and(|(grant, id)| service.campaigns.is_foreign(&grant, id.as_deref()))
}

/// Make every later token of all elections larger than a given one
///
/// Current leaders keep their leases and their tokens. The floor never falls.
#[utoipa::path(post, path = "/v1/elections-floor",
    params(("token" = u64, Query, description = "The highest token that a store has seen")),
    responses(
        (status = 200, description = "The floor that is now in force", body = TokenFloor),
        (status = 409, description = "The node's settings rule out elections"),
        (status = 503, description = "The voters did not decide in time; the request may be repeated"),
    ),
)]
pub(in crate::agent::api) async fn raise_floor(
    State(service): State<Service>,
    uri: Uri,
) -> Answer<TokenFloor> {
    let token = requested_floor(&uri)?;
    let floor = service.node.raise_token_floor(token).await?;
    Ok(Json(TokenFloor { floor }))
}

/// The token in a request to [`raise_floor`].
pub(in crate::agent::api) fn requested_floor(uri: &Uri) -> Result<u64, Problem> {
    let token = Parameters::parse(uri)?.one("token", str::parse)?;
    let missing = "the parameter token is missing: pass the highest that a store has seen";
    token.ok_or_else(|| Problem::malformed(missing))
}

/// Forwards a step-down request to the member that holds the grant.
async fn pass_on(node: &Node, grant @ (name, token): &GrantId) -> Result<StatusCode, Problem> {
    let leader = node.leader(name).await?.filter(|it| it.token == *token);
    let Some(holder) = leader.map(|it| it.holder) else {
        return Err(not_leader(format!(
            "no member leads {name} with token {token}: `convoke leader {name}` prints the current one"
        )));
    };
    let directly = format!("run `convoke leader {name} --step-down` on {holder}");
    match ask_to_step_down(node, &holder, grant).await {
        Ok(true) => Ok(StatusCode::ACCEPTED),
        Ok(false) => Err(not_leader(format!(
            "no client of {holder} leads {name} with token {token} any more: the lease ends by itself"
        ))),
        Err(CallError::NoHandler(_)) => Err(not_leader(format!(
            "{holder} leads {name}, and takes this request from no other member: {directly}, \
             unless it is embedded in another program"
        ))),
        Err(error) => {
            let detail = format!("{holder} leads {name}, but {error}. Retry, or {directly}");
            Err(Problem::new(StatusCode::BAD_GATEWAY, "unreachable", detail))
        }
    }
}

fn is_stale(uri: &Uri) -> Result<bool, Problem> {
    Ok(Parameters::parse(uri)?.one("stale", str::parse)? == Some(true))
}

fn election(name: &str) -> Result<ElectionName, Problem> {
    name.parse().map_err(Problem::malformed)
}

/// The election and the token, and the id if there is one.
fn grant(name: &str, uri: &Uri) -> Result<(GrantId, Option<String>), Problem> {
    let parameters = Parameters::parse(uri)?;
    let token = parameters.one("token", str::parse)?;
    let grant = (election(name)?, token.ok_or_else(|| missing("token"))?);
    Ok((grant, parameters.one("id", str::parse)?))
}

fn missing(parameter: &str) -> Problem {
    Problem::malformed(format!(
        "the parameter {parameter} is missing: pass that of the elected event"
    ))
}

fn not_leader(detail: String) -> Problem {
    Problem::new(StatusCode::CONFLICT, "not-leader", detail)
}

impl From<ElectionError> for Problem {
    fn from(error: ElectionError) -> Self {
        let (status, slug) = match error {
            ElectionError::Lease(_) | ElectionError::Floor(_) => return Self::malformed(error),
            ElectionError::Stopped => return Self::stopped(&error.to_string()),
            ElectionError::TooMany => (StatusCode::TOO_MANY_REQUESTS, "busy"),
            ElectionError::Draining => (StatusCode::SERVICE_UNAVAILABLE, "draining"),
            ElectionError::Leaving => (StatusCode::SERVICE_UNAVAILABLE, "leaving"),
            ElectionError::FloorNotRaised => (StatusCode::SERVICE_UNAVAILABLE, "floor-not-raised"),
            ElectionError::NoAnswer => {
                let detail =
                    format!("{error}. `convoke leader --stale` (stale=true) shows what it knows");
                return Self::new(StatusCode::SERVICE_UNAVAILABLE, "leader-unknown", detail);
            }
            _ => (StatusCode::CONFLICT, "elections-refused"),
        };
        Self::new(status, slug, error.to_string())
    }
}
