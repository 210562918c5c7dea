//! Tags that last as long as a connection.

use std::ops::RangeInclusive;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use axum::response::sse::Event;
use futures_util::stream::{self, StreamExt as _};

use super::extract::{Body, Segments};
use crate::agent::api::access::Caller;
use crate::agent::api::service::Service;
use crate::model::holds::{CHECKS_MAX, HoldEvent, HoldRequest, HoldUpdate, check_name};
use crate::model::problem::Problem;

const TTL_MS: RangeInclusive<u64> = 1000..=3_600_000;

/// Add tags to this node for as long as the response stays open
///
/// The tags are never stored. They are also withdrawn when the node drains, and after `ttl_ms`
/// without an update.
#[utoipa::path(post, path = "/v1/holds", request_body = HoldRequest, responses(
    (status = 200, description = "Server-sent events; the schema describes each `data` field",
        body = HoldEvent, content_type = "text/event-stream"),
    (status = 409, description = "A key is set as a plain tag, or held with another value that is not a port"),
    (status = 429, description = "Too many streams are open"),
    (status = 503, description = "The node is draining or has stopped"),
))]
pub(in crate::agent::api) async fn open_hold(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    Body(request): Body<HoldRequest>,
) -> Result<Response, Problem> {
    if request.ttl_ms.is_some_and(|ttl| !TTL_MS.contains(&ttl)) {
        let (least, most) = TTL_MS.into_inner();
        let detail = format!("ttl_ms must be from {least} to {most}, or absent");
        return Err(Problem::malformed(detail));
    }
    let permit = service.streams.acquire(caller.role)?;
    let ttl = request.ttl_ms.map(Duration::from_millis);
    let holder = service.holders.try_open(request.tags, ttl)?;
    let id = holder.id.clone();
    let update = HoldUpdate {
        active: request.active.or(Some(true)),
        ..HoldUpdate::default()
    };
    apply(&service, &id, update).await?;
    let ended = holder.ended(ttl);
    let opened = HoldEvent::Opened { id };
    let events =
        stream::iter([opened]).chain(stream::once(ended).map(|reason| HoldEvent::Ended { reason }));
    let frames = events.map(|event| (Event::default(), event));
    Ok(super::events::respond(frames, permit))
}

/// Renew a hold, and withdraw or restore its tags
#[utoipa::path(post, path = "/v1/holds/{id}", request_body = HoldUpdate,
    params(("id" = String, Path, description = "From the `opened` event")),
    responses(
        (status = 204, description = "The node's own view shows the change"),
        (status = 404, description = "The hold has ended"),
    ),
)]
pub(in crate::agent::api) async fn update_hold(
    State(service): State<Service>,
    Segments(id): Segments<String>,
    Body(update): Body<HoldUpdate>,
) -> Result<StatusCode, Problem> {
    let checks = update.checks.as_deref().unwrap_or_default();
    if checks.len() > CHECKS_MAX {
        let detail = format!("a hold has at most {CHECKS_MAX} checks");
        return Err(Problem::malformed(detail));
    }
    for check in checks {
        check_name(&check.name).map_err(Problem::malformed)?;
    }
    apply(&service, &id, update).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// End a hold
///
/// Closing its stream does the same, but a proxy may keep that from the node.
#[utoipa::path(delete, path = "/v1/holds/{id}",
    params(("id" = String, Path, description = "From the `opened` event")),
    responses(
        (status = 204, description = "The node's own view shows the change"),
        (status = 404, description = "The hold had already ended"),
    ),
)]
pub(in crate::agent::api) async fn end_hold(
    State(service): State<Service>,
    Segments(id): Segments<String>,
) -> Result<StatusCode, Problem> {
    service.holders.end(&id).ok_or_else(no_such_hold)?.await;
    Ok(StatusCode::NO_CONTENT)
}

async fn apply(service: &Service, id: &str, update: HoldUpdate) -> Result<(), Problem> {
    let applied = service.holders.update(id, update);
    applied.ok_or_else(no_such_hold)?.await;
    Ok(())
}

fn no_such_hold() -> Problem {
    let detail = "this hold has ended: open another with POST /v1/holds";
    Problem::new(StatusCode::NOT_FOUND, "no-such-hold", detail)
}
