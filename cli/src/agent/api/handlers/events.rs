//! The stream of server-sent events.

use std::time::{Duration, SystemTime};

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use serde::Serialize;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::parameters::Parameters;
use crate::agent::api::access::Caller;
use crate::agent::api::service::Service;
use crate::agent::events::feed::{self, Item, Queries};
use crate::config::cli_duration;
use crate::model::problem::Problem;
use crate::model::{Detail, EventFilter, EventObject, Interest, OPENED, rfc3339};

/// Interval between comments on a stream without events.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// A chunk of a stream ends with the frame that takes it to this size.
const JOINED_BYTES: usize = 4 << 10;

/// Stream membership events, changes of leaders, user events and queries
#[utoipa::path(get, path = "/v1/events",
    params(
        ("Last-Event-ID" = Option<u64>, Header, description = "Resume membership events after this `seq`; 0 replays all that are retained, with the changes of leaders that the filter selects. An ID from another process gets `missed`, and then that replay"),
        ("filter" = Option<String>, Query, description = "Comma-separated: `*`, `membership` (the default), an event kind, `leader[:NAME]`, `user[:NAME]` or `query[:NAME]`"),
        ("reply" = Option<bool>, Query, description = "Give each query an `id`, and make its sender wait for `POST /v1/replies/{id}`. Needs the operator token"),
        ("since" = Option<String>, Query, description = "Such as `1h`: begin with the event `opened`, and replay the retained events of that time. Ignored with `Last-Event-ID`"),
    ),
    responses(
        (status = 200, description = "Server-sent events; the schema describes each `data` field. With `Accept: text/event-stream`, a new stream begins with the event `opened`",
            body = EventObject, content_type = "text/event-stream"),
        (status = 429, description = "Too many streams are open"),
    ),
)]
pub(in crate::agent::api) async fn events(
    State(service): State<Service>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    let parameters = Parameters::parse(&uri)?;
    let filter = parameters.one("filter", EventFilter::for_stream)?;
    let since = parameters.one("since", cli_duration)?;
    let replies = parameters
        .one("reply", str::parse::<bool>)?
        .unwrap_or(false);
    if replies && !caller.role.is_operator() {
        let detail = "replying to queries needs the token in http.token_file";
        return Err(Problem::new(
            StatusCode::FORBIDDEN,
            "read-only-token",
            detail,
        ));
    }
    let permit = service.streams.acquire(caller.role)?;
    // An ID that is not a number is not from this process either.
    let number = |id: &HeaderValue| id.to_str().ok()?.parse().ok();
    let last = headers.get("last-event-id").filter(|id| !id.is_empty());
    let last = last.map(|id| number(id).unwrap_or(u64::MAX));
    let holder = replies.then(|| service.held_queries.holder());
    let filter = filter.unwrap_or_else(EventFilter::membership);
    let queries = match replies {
        true => Queries::Forward,
        false => Queries::Observe,
    };
    let (reader, opening) = match since.filter(|_| last.is_none()) {
        Some(period) => {
            let since = SystemTime::now().checked_sub(period);
            let since = since.unwrap_or(SystemTime::UNIX_EPOCH);
            let with_leaders = filter.leaders() != Interest::None;
            let (reader, beginning) = service.journal.read_since(since, with_leaders);
            let detail = Detail {
                since: Some(rfc3339(beginning.at)),
                reason: beginning.reason.map(str::to_owned),
                ..Detail::default()
            };
            let opening = opened(reader.position(), detail);
            (reader, Some(opening))
        }
        None => {
            let reader = service.journal.read_after(last);
            let opening = last.is_none().then(|| opening(reader.position(), &headers));
            (reader, opening)
        }
    };
    let items = feed::merged(&service.node, reader, filter, queries);
    let frames = items.map(move |Item { mut event, query }| {
        event.detail.id = query.and_then(|query| holder.as_ref()?.hold(query));
        let frame = Event::default().id(event.seq.to_string());
        (frame.event(&event.event), event)
    });
    Ok(respond_after(opening, frames, permit))
}

/// Gives a client the ID from which it can resume. A frame without data is no event, but some libraries
/// of server-sent events deliver it as an empty one. Those ask for the media type, as browsers do.
fn opening(seq: u64, headers: &HeaderMap) -> Event {
    let accepted = headers.get(header::ACCEPT).and_then(|it| it.to_str().ok());
    if accepted.is_some_and(|it| it.contains("text/event-stream")) {
        return opened(seq, Detail::default());
    }
    Event::default().id(seq.to_string())
}

fn opened(seq: u64, detail: Detail) -> Event {
    let event = EventObject {
        seq,
        ..EventObject::unnumbered(OPENED, detail)
    };
    let frame = Event::default().id(seq.to_string()).event(OPENED);
    frame.json_data(event).expect("an event is plain data")
}

/// Streams one JSON object in each frame, and holds the permit until the stream ends.
pub(super) fn respond<T: Serialize>(
    frames: impl Stream<Item = (Event, T)> + Send + 'static,
    permit: OwnedSemaphorePermit,
) -> Response {
    respond_after(None, frames, permit)
}

fn respond_after<T: Serialize>(
    opening: Option<Event>,
    frames: impl Stream<Item = (Event, T)> + Send + 'static,
    permit: OwnedSemaphorePermit,
) -> Response {
    let frames = frames.map(move |(frame, data)| {
        let _permit = &permit;
        // `json_data` would search each token for line ends.
        serde_json::to_string(&data).map(|json| frame.data(json))
    });
    let frames = stream::iter(opening.map(Ok)).chain(frames);
    // Otherwise nginx holds events back until its buffer is full.
    let unbuffered = [("x-accel-buffering", "no")];
    (unbuffered, Sse::new(frames))
        .into_response()
        .map(joined)
        .map(with_keep_alives)
}

/// Joins the frames that are ready together, which would otherwise each be a chunk of the response.
fn joined(frames: Body) -> Body {
    let frames = frames.into_data_stream().fuse();
    Body::from_stream(stream::try_unfold(frames, |mut frames| async {
        let Some(first) = frames.next().await.transpose()? else {
            return Ok::<_, axum::Error>(None);
        };
        let mut chunk = Vec::from(first);
        while chunk.len() < JOINED_BYTES
            && let Some(frame) = frames.next().now_or_never().flatten()
        {
            chunk.extend_from_slice(&frame?);
        }
        Ok(Some((chunk, frames)))
    }))
}

/// Adds a comment line to a quiet stream. With a blank line after it, some clients would see an empty event.
fn with_keep_alives(frames: Body) -> Body {
    Body::from_stream(stream::unfold(
        frames.into_data_stream(),
        |mut frames| async {
            let next = timeout(KEEP_ALIVE, frames.next()).await;
            let comment = Some(Ok(Bytes::from_static(b":\n")));
            Some((next.unwrap_or(comment)?, frames))
        },
    ))
}

#[cfg(test)]
mod tests {

    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test]
    async fn ready_frames_share_a_chunk_and_do_not_wait_for_more() {
        let frame = "x".repeat(JOINED_BYTES / 2);
        let frames = stream::repeat(Ok::<_, !>(frame)).take(3);
        let body = Body::from_stream(frames.chain(stream::pending()));
        let chunks = joined(body).into_data_stream().take(2);
        let sizes: Vec<_> = chunks.map(|chunk| chunk.unwrap().len()).collect().await;
        assert_eq!(sizes, [JOINED_BYTES, JOINED_BYTES / 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_quiet_stream_gets_comment_lines_and_no_blank_line() {
        let began = Instant::now();
        let late = stream::once(async {
            sleep(Duration::from_secs(40)).await;
            Ok::<_, !>("data: 1\n\n")
        });
        let chunks = with_keep_alives(Body::from_stream(late)).into_data_stream();
        let timed = chunks.map(|chunk| (began.elapsed().as_secs(), chunk.unwrap()));
        let expected = [(15, ":\n"), (30, ":\n"), (40, "data: 1\n\n")];
        let expected = expected.map(|(at, text)| (at, Bytes::from(text)));
        assert_eq!(timed.collect::<Vec<_>>().await, expected);
    }
}
