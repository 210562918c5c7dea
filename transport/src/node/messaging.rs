//! The node's entry points to the [services](crate::services).

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::NodeName;

use super::Node;
use crate::services::{
    Call, CallError, IncomingQuery, Kv, Listener, ObservedQuery, Payload, QueryOptions,
    QueryResponses, Rejected, ServiceError, UserEvent,
};

impl Node {
    /// The replicated key-value state.
    pub fn kv(&self) -> Kv<'_> {
        Kv::new(&self.0.started.services)
    }

    /// Sends an event of up to 64 KiB to every member, including this node, and returns its sequence
    /// number. It does not wait for delivery, but does wait while this node's events exceed the rate
    /// limit of 1 MB/s. Dropping the future may or may not send the event.
    ///
    /// # Errors
    /// If the name or the payload is invalid, the node has [no quorum](ServiceError::NoQuorum) for 15 s, is
    /// draining or has stopped, or it was removed and waits to be joined again.
    pub async fn send_event(
        &self,
        name: &str,
        payload: impl Into<Payload>,
    ) -> Result<u64, ServiceError> {
        let services = &self.0.started.services;
        services.send_event(name, payload.into(), true).await
    }

    /// Like [`Node::send_event`], but also without quorum. The event then reaches only this node's side of a
    /// partition, unless that heals within the repair window.
    ///
    /// # Errors
    /// As for [`Node::send_event`], except for [`ServiceError::NoQuorum`].
    pub async fn send_event_without_quorum(
        &self,
        name: &str,
        payload: impl Into<Payload>,
    ) -> Result<u64, ServiceError> {
        let services = &self.0.started.services;
        services.send_event(name, payload.into(), false).await
    }

    /// Subscribes to the user events that arrive after this call. Each is delivered once, in its
    /// sender's order, or reported as [missed](crate::services::Missed).
    pub fn user_events(&self) -> Listener<Arc<UserEvent>> {
        self.0.started.services.user_events()
    }

    /// Sends a query with a payload of up to 64 KiB to the running members that `options` selects,
    /// including this node, and returns the stream of their responses. Every member answers the
    /// query `ping` without a listener. Cancel safe.
    ///
    /// # Errors
    /// If the name, the payload or the timeout is invalid, 128 queries are in progress, or the node
    /// is draining or has stopped.
    pub async fn query(
        &self,
        name: &str,
        payload: impl Into<Payload>,
        options: QueryOptions,
    ) -> Result<QueryResponses, ServiceError> {
        let services = &self.0.started.services;
        services.query(name, payload.into(), options).await
    }

    /// Subscribes to the queries that arrive after this call. Answer or drop each one promptly,
    /// because its sender waits until every listener has done so.
    pub fn queries(&self) -> Listener<IncomingQuery> {
        self.0.started.services.queries()
    }

    /// Subscribes to the queries that arrive after this call, for logging or display. Unlike with
    /// [`Node::queries`], a listener that is not read never keeps a sender waiting. To answer
    /// queries, use that method.
    pub fn observe_queries(&self) -> Listener<ObservedQuery> {
        self.0.started.services.observe_queries()
    }

    /// Calls a handler on a running member, which may be this node, with up to 1 MiB each way. The
    /// handler runs at most once. Dropping the future cancels the handler.
    ///
    /// # Errors
    /// See [`CallError`], which also says whether the handler may have run.
    pub async fn call(
        &self,
        member: &NodeName,
        handler: &str,
        payload: impl Into<Payload>,
        timeout: Duration,
    ) -> Result<Payload, CallError> {
        let services = &self.0.started.services;
        services
            .call(member, handler, payload.into(), timeout)
            .await
    }

    /// Serves calls of this name, replacing any earlier handler. If `ping` has no handler, the node
    /// answers it with `pong`.
    ///
    /// The handler runs on the current runtime, for up to 64 calls at a time. The future that it
    /// returns is dropped at the call's deadline or when the caller gives up. If the handler holds a
    /// clone of this `Node`, dropping all other handles does not stop the node.
    ///
    /// # Errors
    /// If the name is invalid.
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    pub fn handle_calls<F, R, E>(
        &self,
        name: &str,
        handler: impl Fn(Call) -> F + Send + Sync + 'static,
    ) -> Result<(), Rejected>
    where
        F: Future<Output = Result<R, E>> + Send + 'static,
        R: Into<Payload>,
        E: Display,
    {
        let handlers = self.0.started.services.handlers();
        handlers.insert(
            name,
            Box::new(move |call| {
                let running = handler(call);
                Box::pin(async {
                    running
                        .await
                        .map(R::into)
                        .map_err(|error| error.to_string())
                })
            }),
        )
    }

    /// Stops serving calls of this name, and returns whether there was a handler. Calls in progress
    /// continue.
    pub fn remove_call_handler(&self, name: &str) -> bool {
        self.0.started.services.handlers().remove(name)
    }
}
