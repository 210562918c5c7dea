//! The driver's side of [markers](crate::marker).

use super::Engine;
use crate::context::side;
use crate::model::time::Instant;
use crate::wire::marker::{Marker, MarkerPacket};
use crate::wire::message::Contact;

impl Engine {
    /// Starts to gossip a marker, by [`Output::Marker`](crate::Output::Marker).
    pub fn send_marker(&mut self, now: Instant, marker: Marker) {
        self.dissemination
            .on_marker(&mut self.shared.at(now), marker, None);
    }

    /// Handles a marker packet. `from` is authenticated as for [`Engine::handle_packet`].
    pub fn handle_marker(&mut self, now: Instant, from: &Contact, packet: MarkerPacket) {
        let id = from.id();
        let cx = &mut self.shared.at(now);
        if packet.cluster != cx.local.cluster().tag() || !(id == cx.me || side::is_known(cx, id)) {
            cx.stats.foreign_packets += 1;
        } else if id == cx.me || cx.roster.tombstone(id).is_some() {
            cx.stats.ignored_messages += 1;
        } else {
            self.dissemination.on_marker(cx, packet.marker, Some(id));
        }
    }

    /// The next marker to send as a datagram, with its recipient.
    pub(super) fn poll_marker(&mut self) -> Option<(Contact, MarkerPacket)> {
        loop {
            let (to, marker) = self.dissemination.poll_marker()?;
            if let Some(contact) = self.shared.roster.contact(to) {
                let cluster = self.shared.local.cluster().tag();
                return Some((contact, MarkerPacket { cluster, marker }));
            }
        }
    }

    /// The markers of a run that this node has seen: the index of each, and when it first arrived.
    /// The latest 1,024 markers of the current cluster are remembered.
    pub fn markers_seen(&self, run: u64) -> impl Iterator<Item = (u16, Instant)> {
        self.dissemination.markers_seen(run)
    }

    pub(super) fn on_markers_timer(&mut self, now: Instant) {
        let calm = self.detector.is_calm(&self.shared.overload);
        let lossy = self.detector.is_lossy();
        self.dissemination
            .send_markers(&mut self.shared.at(now), calm, lossy);
    }
}
