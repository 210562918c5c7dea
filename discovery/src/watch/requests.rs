//! The queue of requests to the discovery task.

use std::net::SocketAddr;

use tokio::sync::{mpsc, oneshot};

use super::Found;
use crate::strategy::DiscoverError;

type PassReply = oneshot::Sender<Result<Found, DiscoverError>>;

/// A request from the [`Watch`](super::Watch) handle to its task.
pub(super) enum Request {
    /// Run a pass now.
    Pass(PassReply),
    /// Register a new local address.
    SetAddress(SocketAddr),
    /// Withdraw the registration and stop.
    End(oneshot::Sender<()>),
}

pub(super) struct Requests {
    queue: mpsc::Receiver<Request>,
    /// The next request, if it has already left the queue.
    peeked: Option<Request>,
}

impl Requests {
    pub(super) fn new(queue: mpsc::Receiver<Request>) -> Self {
        Self {
            queue,
            peeked: None,
        }
    }

    /// The next request, or `None` once the handle is dropped. Cancel safe.
    pub(super) async fn recv(&mut self) -> Option<Request> {
        match self.peeked.take() {
            Some(request) => Some(request),
            None => self.queue.recv().await,
        }
    }

    /// Takes the requests for a pass that are next in line. They share one pass, so that the delays
    /// of a slow source do not add up.
    pub(super) fn take_passes(&mut self) -> Vec<PassReply> {
        let mut replies = Vec::new();
        while self.peeked.is_none()
            && let Ok(request) = self.queue.try_recv()
        {
            match request {
                Request::Pass(reply) => replies.push(reply),
                other => self.peeked = Some(other),
            }
        }
        replies
    }
}
