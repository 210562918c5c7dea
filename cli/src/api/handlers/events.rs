//! The stream of server-sent events.

use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures_util::stream;

use crate::api::access::Caller;
use crate::api::model::EventObject;
use crate::api::problem::Problem;
use crate::api::service::Service;

/// Interval between comments on a stream without events.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Stream membership, partition and quorum events
#[utoipa::path(get, path = "/v1/events",
    params(("Last-Event-ID" = Option<u64>, Header, description = "Resume after this `seq`; 0 replays all retained events")),
    responses(
        (status = 200, description = "Server-sent events; the schema describes each `data` field",
            body = EventObject, content_type = "text/event-stream"),
        (status = 429, description = "Too many streams are open"),
    ),
)]
pub(in crate::api) async fn events(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
) -> Result<impl IntoResponse, Problem> {
    let permit = service.streams.acquire(caller.role)?;
    let last = headers
        .get("last-event-id")
        .and_then(|id| id.to_str().ok()?.parse().ok());
    let reader = service.journal.read_after(last);
    let stream = stream::unfold((reader, permit), |(mut reader, permit)| async move {
        let event = reader.next().await?;
        let frame = Event::default()
            .id(event.seq.to_string())
            .event(&event.event);
        Some((frame.json_data(&*event), (reader, permit)))
    });
    Ok(Sse::new(stream).keep_alive(KeepAlive::new().interval(KEEP_ALIVE)))
}
