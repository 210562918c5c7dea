//! Limits on connections, request bodies, unread responses and event streams.

use std::array;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::{Body, Bytes, HttpBody as _};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use convoke::services::{BATCH_BYTES_MAX, CALL_BYTES_MAX, VALUE_BYTES_MAX};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use strum::VariantArray as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::access::{Caller, Role};
use crate::model::problem::Problem;

/// Connections per listener, not counting event streams.
pub(super) const REQUESTS_MAX: usize = 256;
const CONNECTIONS_MIN: usize = 8;
/// Event streams per role.
const STREAMS_MAX: usize = 1000;
/// The usual soft limit on open files, and the one that has room for all streams.
const FILES_USUAL: u64 = 1024;
const FILES_WANTED: u64 = 32 * STREAMS_MAX as u64;
/// The most keys and values in one request, with every byte in base64.
const BATCH_BODY_BYTES_MAX: usize = 2 * BATCH_BYTES_MAX;
const BODY_BYTES_MAX: usize = 64 * 1024;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Memory that the unread responses of one role may hold.
const RESPONSES_BYTES_MAX: usize = 32 << 20;
/// Responses up to this size are not charged to that budget. The connection limit bounds their memory.
pub(super) const SMALL_RESPONSE_BYTES: usize = 64 << 10;

/// The connections that one listener may hold: a quarter of the current limit on open files. Both
/// listeners together leave half of that limit to storage, handlers, DNS and crash hints.
pub(super) fn connections_max() -> usize {
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let quarter = usize::try_from(files / 4).unwrap_or(usize::MAX);
    quarter.max(CONNECTIONS_MIN)
}

/// Raises the soft limit on open files as far as the streams need and the hard limit allows. A limit
/// below the usual one is the operator's choice, and stays.
pub(crate) fn make_room_for_streams() {
    let limit = getrlimit(Resource::Nofile);
    if limit
        .current
        .is_some_and(|it| (FILES_USUAL..FILES_WANTED).contains(&it))
    {
        let current = Some(
            limit
                .maximum
                .map_or(FILES_WANTED, |it| it.min(FILES_WANTED)),
        );
        // After a failure, fewer streams are accepted, and their refusal names the number.
        let _ = setrlimit(Resource::Nofile, Rlimit { current, ..limit });
    }
}

/// Middleware that reads the whole body, within the size and time limits, before the handler runs.
pub(super) async fn buffer_body(request: Request) -> Result<Request, Problem> {
    let path = request.uri().path();
    let limit = match path {
        "/v1/kv" => BATCH_BODY_BYTES_MAX,
        _ if path.starts_with("/v1/kv/") => VALUE_BYTES_MAX,
        _ if path.starts_with("/v1/calls/") => CALL_BYTES_MAX,
        _ => BODY_BYTES_MAX,
    };
    let too_large = || {
        let detail = format!("the request body exceeds the limit of {limit} bytes");
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too-large", detail)
    };
    let (head, body) = request.into_parts();
    if body.size_hint().lower() > limit as u64 {
        return Err(too_large());
    }
    match timeout(BODY_TIMEOUT, Limited::new(body, limit).collect()).await {
        Ok(Ok(body)) => Ok(Request::from_parts(head, Body::from(body.to_bytes()))),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(too_large()),
        Ok(Err(error)) => Err(Problem::malformed(format!(
            "cannot read the request body: {error}"
        ))),
        Err(_) => {
            let detail = format!("the request body did not arrive within {BODY_TIMEOUT:?}");
            Err(Problem::new(
                StatusCode::REQUEST_TIMEOUT,
                "slow-request",
                detail,
            ))
        }
    }
}

/// A response extension: the memory that a streamed body holds until it ends.
#[derive(Clone, Copy)]
pub(super) struct HeldBytes(pub(super) usize);

/// A memory budget for each role's large responses, so that slow readers cannot exhaust the node.
#[derive(Clone)]
pub(super) struct ResponseLimits([Arc<Semaphore>; Role::VARIANTS.len()]);

impl Default for ResponseLimits {
    fn default() -> Self {
        Self(array::from_fn(|_| {
            Arc::new(Semaphore::new(RESPONSES_BYTES_MAX))
        }))
    }
}

/// Middleware that charges a response to the budget until it is sent. Only responses to reads are charged:
/// the response to a write must not be refused, because the write has already taken effect.
pub(super) async fn charge_response(
    State(limits): State<ResponseLimits>,
    Extension(caller): Extension<Caller>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let is_read = request.method().is_safe();
    let response = next.run(request).await;
    let streamed = response.extensions().get::<HeldBytes>().map(|held| held.0);
    let bytes = streamed.unwrap_or(response.body().size_hint().lower() as usize);
    if !is_read || bytes <= SMALL_RESPONSE_BYTES {
        return Ok(response);
    }
    let budget = limits.0[caller.role as usize].clone();
    let permit = budget.try_acquire_many_owned(bytes.min(RESPONSES_BYTES_MAX) as u32);
    let permit = permit.map_err(|_| {
        let detail = format!(
            "responses that clients have not read yet hold the limit of {} MiB: retry, or close slow clients",
            RESPONSES_BYTES_MAX >> 20
        );
        Problem::new(StatusCode::TOO_MANY_REQUESTS, "too-many-responses", detail)
    })?;
    let (head, body) = response.into_parts();
    let body = match streamed {
        Some(_) => Body::new(body.map_err(move |error| {
            let _permit = &permit;
            error
        })),
        // The connection drops a buffered body at once, but keeps its bytes until they are sent. So
        // the permit is attached to the bytes.
        None => {
            let bytes = body
                .collect()
                .await
                .expect("the body is in memory")
                .to_bytes();
            Bytes::from_owner(Charged {
                bytes,
                _permit: permit,
            })
            .into()
        }
    };
    Ok(Response::from_parts(head, body))
}

struct Charged {
    bytes: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A budget of open event streams for each role, so that one role cannot crowd out another.
/// Together they take at most half of a listener's connections.
#[derive(Clone)]
pub(super) struct StreamLimits([Arc<Semaphore>; Role::VARIANTS.len()]);

impl Default for StreamLimits {
    fn default() -> Self {
        Self(array::from_fn(|_| Arc::new(Semaphore::new(STREAMS_MAX))))
    }
}

impl StreamLimits {
    pub(super) fn acquire(&self, role: Role) -> Result<OwnedSemaphorePermit, Problem> {
        let (budget, limit) = (&self.0[role as usize], streams_max(role));
        let permit = budget.clone().try_acquire_owned().ok();
        // The stream limit changes with the limit on open files, so it is enforced here. The
        // semaphore only counts the streams.
        let permit = permit.filter(|_| STREAMS_MAX - budget.available_permits() <= limit);
        permit.ok_or_else(|| {
            let detail = format!(
                "the limit of {limit} open event streams is reached: close a monitor, watch or dashboard"
            );
            Problem::new(StatusCode::TOO_MANY_REQUESTS, "too-many-streams", detail)
        })
    }
}

fn streams_max(role: Role) -> usize {
    let share = match role {
        Role::Anonymous | Role::Reader | Role::Service | Role::Operator => connections_max() / 8,
        Role::Owner => connections_max() / 2,
    };
    share.min(STREAMS_MAX)
}
