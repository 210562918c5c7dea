//! Merges the datagrams of all connections into one stream, which the driver polls itself.
//!
//! ```text
//!   socket ──▶ endpoint ──▶ connection ──▶ driver ──▶ connection ──▶ socket
//! ```
//!
//! No task sits between a connection and the driver. Tokio keeps a chain of four wake-ups on one
//! thread. Another task would add a fifth, which would wake a second thread for every probe.

use std::sync::Arc;

use futures_util::stream::{BoxStream, SelectAll};
use futures_util::{FutureExt, StreamExt, stream};

use crate::links::quic::link::Link;
use crate::links::shared::Shared;
use crate::links::shared::input::Input;

/// The incoming datagrams of all connections. Each connection buffers a bounded number of bytes.
pub(crate) struct Datagrams(SelectAll<BoxStream<'static, Input>>);

impl Datagrams {
    pub(crate) fn new() -> Self {
        // `SelectAll` yields to other tasks whenever one call has polled all of its streams. A dummy
        // stream that is never woken keeps that from happening, and saves the needless yield.
        Self(stream::select_all([stream::pending().boxed()]))
    }

    /// Adds a connection, until it ends.
    pub(crate) fn open(&mut self, shared: &Arc<Shared>, link: Arc<Link>) {
        self.0.push(link.datagrams(shared.clone()).boxed());
    }

    /// Waits for a packet. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Input> {
        self.0.next().await
    }

    /// Returns a packet if one is ready.
    pub(crate) fn take(&mut self) -> Option<Input> {
        self.0.next().now_or_never()?
    }
}
