//! The DNS interface: an authoritative, read-only server for the names of the running members.
//!
//! `names` spells the names, `selection` says which records a member has for one, `records` keeps those, and
//! `zone` answers with them. `message` is the wire format, `responder` follows the node's view, and `sockets` and
//! `datagrams` carry the bytes.

mod datagrams;
mod message;
mod metrics;
mod names;
mod records;
mod responder;
mod selection;
mod sockets;
mod zone;

use std::sync::Arc;

use convoke::{Node, View};
use tokio_util::task::AbortOnDropHandle;

use self::message::{Request, Transport};
pub(crate) use self::metrics::Metrics;
use self::responder::Responder;
pub(crate) use self::sockets::Sockets;
use self::zone::Zone;
use crate::config::dns::Dns;

/// Serves until it is dropped.
pub(crate) struct Server {
    pub(crate) metrics: Metrics,
    _tasks: [AbortOnDropHandle<()>; 2],
}

impl Server {
    pub(crate) fn start(sockets: Sockets, node: &Node, settings: &Dns) -> Self {
        let (zone, metrics) = (Zone::new(settings, node.name()), Metrics::default());
        let responder = Responder::new(node.clone(), zone, metrics.clone());
        Self {
            metrics,
            _tasks: sockets.serve(&Arc::new(responder)),
        }
    }
}

/// A zone without a node or sockets, for the benchmark. Not part of the API.
pub struct LoneZone(Zone, View);

impl LoneZone {
    /// The zone of this view, with the default settings.
    pub fn new(view: &View) -> Self {
        let mut zone = Zone::new(&Dns::default(), view.local());
        zone.follow(view, None);
        Self(zone, view.clone())
    }

    /// Applies what has changed since the last view.
    pub fn update(&mut self, view: &View) {
        let earlier = std::mem::replace(&mut self.1, view.clone());
        self.0.follow(view, Some(&earlier));
    }

    /// The response to a valid query over TCP.
    pub fn respond(&mut self, query: &[u8]) -> Option<Vec<u8>> {
        let request = Request::parse(query, Transport::Tcp)?;
        let answer = self.0.answer(request.question().ok()?);
        Some(request.respond(&answer).ok()?.bytes)
    }
}

#[cfg(test)]
mod tests;
