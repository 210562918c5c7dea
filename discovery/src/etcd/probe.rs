//! A cheap read that shows whether a server can answer calls.
//!
//! etcd confirms a read with its leader before it checks the user. Even the refusal of a read without
//! a token therefore proves that the server has a leader and is not overloaded.

use std::future::pending;
use std::time::Duration;

use tokio::time::sleep;
use tonic::{Code, Status};

use super::connection::{CallError, Connection, Token};
use super::error::{ErrorClass, ServerFault};
use super::proto::RangeRequest;

/// How long a call is unanswered before probes look for the cause.
const STALL_DELAY: Duration = Duration::from_secs(1);

/// Reads the cluster's prefix as a single key, which no node writes.
pub(super) struct Probe(RangeRequest);

impl Probe {
    pub(super) fn new(key_prefix: &str) -> Self {
        Self(RangeRequest {
            key: key_prefix.into(),
            ..RangeRequest::default()
        })
    }

    pub(super) fn request(&self) -> RangeRequest {
        self.0.clone()
    }

    /// Succeeds if the read is answered in time, or is refused for its credentials. Any other error, such
    /// as a proxy's 502 or a learner's refusal, would also fail a login and so lengthen the pause after it.
    pub(super) async fn send(&self, connection: &Connection) -> Result<(), ServerFault> {
        match connection.call(self.request()).await {
            Ok(_) => Ok(()),
            Err(CallError::Status(status)) if demands_token(&status) => Ok(()),
            Err(error) => match error.class() {
                ErrorClass::Server(fault) => Err(fault),
                _ => Ok(()),
            },
        }
    }

    /// Runs a call that carries `token`. If it stalls, and the server answers only without the token,
    /// the error is [`ErrorClass::Token`].
    ///
    /// A simple token contains a Raft index, and etcd holds the call until it has applied that index.
    /// An etcd that was restored from a snapshot, or replaced, may never get there.
    pub(super) async fn explain_stall<T>(
        &self,
        connection: &Connection,
        token: &Token,
        call: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, ErrorClass> {
        let mut is_token_held = false;
        let compare = async {
            sleep(STALL_DELAY).await;
            if token.is_simple() && self.send(connection).await.is_ok() {
                is_token_held = true;
                if self.send(&connection.with_token(token)).await.is_ok() {
                    is_token_held = false;
                }
            }
            pending().await
        };
        let outcome = tokio::select! {
            outcome = call => outcome,
            never = compare => never,
        };
        outcome.map_err(|error| match error.class() {
            ErrorClass::Server(ServerFault::Stalled(_)) if is_token_held => ErrorClass::Token,
            class => class,
        })
    }
}

/// Whether a gateway may pass the read once it has a token. For an HTTP error with a body, tonic gives the
/// HTTP status only in its message.
fn demands_token(status: &Status) -> bool {
    let says = |text| status.message().contains(text);
    matches!(
        status.code(),
        Code::Unauthenticated | Code::PermissionDenied
    ) || says("401 Unauthorized")
        || says("403 Forbidden")
}
