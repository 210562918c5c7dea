//! Node-to-node calls: one request and one response on a stream of their own.
//!
//! A request is `CALL_STREAM | length u32 | postcard body`; the response is a postcard body up to the
//! end of the stream. A caller cancels by stopping the stream. A call is never repeated.

mod client;
#[cfg(test)]
mod compatibility;
mod fuzzing;
mod lanes;
mod server;

use std::time::Duration;

pub(super) use client::call;
use convoke_core::services::{Payload, Rejected};
use convoke_core::{ClusterId, NodeName};
pub(crate) use fuzzing::fuzz;
pub(super) use lanes::Lanes;
use serde::{Deserialize, Serialize};
pub(crate) use server::Handlers;
pub(super) use server::serve;
use thiserror::Error;

/// The largest payload of a call or of its response, in bytes (1 MiB).
pub const CALL_BYTES_MAX: usize = 1 << 20;
/// The longest timeout of a call (10 minutes).
pub const CALL_TIMEOUT_MAX: Duration = Duration::from_secs(600);
/// Largest encoded request or response.
const ENCODED_BYTES_MAX: usize = CALL_BYTES_MAX + 1024;

/// A call, as its handler receives it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Call {
    /// The member that called, as proven by its certificate.
    pub from: NodeName,
    /// The request.
    pub payload: Payload,
    /// When the handler is cancelled.
    pub deadline: tokio::time::Instant,
}

/// Why a call failed. [`CallError::may_have_run`] tells whether a retry could repeat its work.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CallError {
    /// The handler name, the payload or the timeout is invalid, or this node is draining.
    #[error(transparent)]
    Rejected(#[from] Rejected),
    /// No running member has this name.
    #[error("{0} is not a running member of this cluster")]
    NotRunning(NodeName),
    /// No connection could be made to the member's RPC port.
    #[error("{0}: check that the member's RPC port is reachable over UDP")]
    Unreachable(String),
    /// The member does not count this node as a running member of its cluster.
    #[error("the call was refused, because the member does not have this node in its cluster")]
    Refused,
    /// The member has no handler of this name.
    #[error("the member has no call handler named {0:?}")]
    NoHandler(String),
    /// The member has too many calls waiting.
    #[error("the member has too many calls waiting: retry later")]
    Busy,
    /// The member is stopping.
    #[error("{0} is stopping: retry on another member, or after it has restarted")]
    Draining(NodeName),
    /// The handler returned an error, panicked or gave too large a response.
    #[error("the handler failed: {0}")]
    Failed(String),
    /// There was no response in time. The handler is cancelled.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The connection was lost, or the member stopped running, during the call.
    #[error("the call was interrupted: {0}")]
    Disconnected(String),
    /// This node has stopped.
    #[error("the node has stopped")]
    Stopped,
    /// The time passed while the call waited for a connection, or behind other calls to that handler.
    #[error(
        "the call was not sent within {0:?}: the handler is busy with earlier calls, or the member's RPC port does not answer"
    )]
    NotSent(Duration),
}

impl CallError {
    /// Whether the handler may have run, in full or in part. If not, a retry is safe for any handler.
    pub fn may_have_run(&self) -> bool {
        match self {
            Self::Failed(_) | Self::Timeout(_) | Self::Disconnected(_) | Self::Stopped => true,
            Self::Rejected(_)
            | Self::NotRunning(_)
            | Self::Unreachable(_)
            | Self::Refused
            | Self::NoHandler(_)
            | Self::Busy
            | Self::Draining(_)
            | Self::NotSent(_) => false,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Request {
    cluster: ClusterId,
    handler: String,
    timeout: Duration,
    payload: Payload,
}

/// Variants may only be appended.
#[derive(Serialize, Deserialize)]
enum Response {
    Done(Payload),
    Failed(String),
    NoHandler,
    Busy,
    Refused,
    Timeout,
    Draining,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_pinned() {
        let request = Request {
            cluster: ClusterId(7),
            handler: "h".into(),
            timeout: Duration::new(2, 3),
            payload: "p".into(),
        };
        let expected = [&7_u128.to_le_bytes()[..], b"\x01h\x02\x03\x01p"].concat();
        assert_eq!(postcard::to_vec(&request).unwrap(), expected);
        let responses = [
            Response::Done("d".into()),
            Response::Failed("f".into()),
            Response::NoHandler,
            Response::Busy,
            Response::Refused,
            Response::Timeout,
            Response::Draining,
        ];
        let encoded = postcard::to_vec(&responses).unwrap();
        assert_eq!(encoded, b"\x00\x01d\x01\x01f\x02\x03\x04\x05\x06");
    }
}
