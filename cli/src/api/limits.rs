//! Limits on request bodies and event streams.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::http::StatusCode;
use convoke::services::{CALL_BYTES_MAX, VALUE_BYTES_MAX};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::access::Role;
use super::problem::Problem;

const BODY_BYTES_MAX: usize = 64 * 1024;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// Middleware that reads the whole body, within the size and time limits, before the handler runs.
pub(super) async fn buffer_body(request: Request) -> Result<Request, Problem> {
    let path = request.uri().path();
    let limit = match path {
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

/// A budget of open event streams for each role, so that one role cannot crowd out another.
/// Together they take at most half of a listener's connections.
#[derive(Clone)]
pub(super) struct StreamLimits([Arc<Semaphore>; Role::ALL.len()]);

impl Default for StreamLimits {
    fn default() -> Self {
        Self(Role::ALL.map(|role| Arc::new(Semaphore::new(streams_max(role)))))
    }
}

impl StreamLimits {
    pub(super) fn acquire(&self, role: Role) -> Result<OwnedSemaphorePermit, Problem> {
        self.0[role as usize]
            .clone()
            .try_acquire_owned()
            .map_err(|_| {
                let detail = format!(
                    "the limit of {} open event streams is reached: close a monitor or dashboard",
                    streams_max(role)
                );
                Problem::new(StatusCode::TOO_MANY_REQUESTS, "too-many-streams", detail)
            })
    }
}

fn streams_max(role: Role) -> usize {
    match role {
        Role::Anonymous | Role::Reader | Role::Operator => 32,
        Role::Owner => 128,
    }
}
