//! Both ends of a query, as an application sees them.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use convoke_core::NodeName;
use convoke_core::services::{Payload, Query, QueryReply, QueryUpdate};
use futures_util::Stream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::lock;

/// Which members a query asks, and how long it waits for them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueryOptions {
    /// Only members with all of these tags are asked. Default: every running member.
    pub tags: BTreeMap<String, String>,
    /// How long to wait for responses, up to [`QUERY_TIMEOUT_MAX`](super::QUERY_TIMEOUT_MAX).
    /// Default 5 s.
    pub timeout: Duration,
}

impl Default for QueryOptions {
    fn default() -> Self {
        Self {
            tags: BTreeMap::new(),
            timeout: Duration::from_secs(5),
        }
    }
}

impl QueryOptions {
    /// Asks only members that have this tag.
    #[must_use]
    pub fn with_tag(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.tags.insert(key.into(), value.into());
        self
    }

    /// Sets the timeout.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }
}

/// The progress of a query, ending with [`QueryUpdate::Finished`] unless the node stops first. It
/// buffers at most two updates for each member. Dropping it abandons the query.
#[derive(Debug)]
pub struct QueryResponses(pub(super) mpsc::UnboundedReceiver<QueryUpdate>);

impl QueryResponses {
    /// Waits for the next update. Returns `None` after the last one. Cancel safe.
    pub async fn next(&mut self) -> Option<QueryUpdate> {
        self.0.recv().await
    }
}

impl Stream for QueryResponses {
    type Item = QueryUpdate;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<QueryUpdate>> {
        self.0.poll_recv(cx)
    }
}

/// An observer's copy of a query that this node received. An observer cannot reply, and the sender does
/// not wait for it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ObservedQuery {
    /// The member that asked.
    pub from: NodeName,
    /// The query's name.
    pub name: Arc<str>,
    /// The query's payload.
    pub payload: Payload,
    /// When the sender stops waiting.
    pub deadline: Instant,
}

/// A query that this node was asked. Every listener gets a clone, and the first reply counts. When
/// all clones are dropped without a reply, the sender is told that there is no answer.
#[derive(Clone, Debug)]
pub struct IncomingQuery {
    query: Query,
    deadline: Instant,
    reply: Arc<Mutex<Option<oneshot::Sender<QueryReply>>>>,
}

impl IncomingQuery {
    /// Also returns a future for the reply, which is `None` if the deadline passes first.
    pub(super) fn new(query: Query) -> (Self, impl Future<Output = Option<(Query, QueryReply)>>) {
        let (sender, receiver) = oneshot::channel();
        let deadline = Instant::now() + query.timeout;
        let incoming = Self {
            query: query.clone(),
            deadline,
            reply: Arc::new(Mutex::new(Some(sender))),
        };
        // Only the sender and the id are needed for the reply.
        let mut query = query;
        query.payload = Payload::default();
        let replied = async move {
            let reply = tokio::time::timeout_at(deadline, receiver).await.ok()?;
            Some((query, reply.unwrap_or(QueryReply::None)))
        };
        (incoming, replied)
    }

    /// A copy that does not keep the sender waiting.
    pub fn observed(&self) -> ObservedQuery {
        ObservedQuery {
            from: self.query.from.clone(),
            name: self.query.name.clone(),
            payload: self.query.payload.clone(),
            deadline: self.deadline,
        }
    }

    /// The member that asked.
    pub fn from(&self) -> &NodeName {
        &self.query.from
    }

    /// The query's name.
    pub fn name(&self) -> &str {
        &self.query.name
    }

    /// The query's payload.
    pub fn payload(&self) -> &Payload {
        &self.query.payload
    }

    /// The time left for a reply.
    pub fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Sends an answer. One larger than [`PAYLOAD_BYTES_MAX`](super::PAYLOAD_BYTES_MAX) is sent as
    /// a failure. Has no effect after the deadline, or if a clone has already replied.
    pub fn answer(self, answer: impl Into<Payload>) {
        self.reply(QueryReply::Answer(answer.into()));
    }

    /// Reports that the query could not be answered. The reason is cut to 1 KiB.
    pub fn fail(self, reason: impl Into<String>) {
        self.reply(QueryReply::Failed(reason.into()));
    }

    fn reply(self, reply: QueryReply) {
        if let Some(sender) = lock(&self.reply).take() {
            // An error means that the deadline has passed.
            let _ = sender.send(reply);
        }
    }
}
