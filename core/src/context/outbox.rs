//! Outputs that the driver has not taken yet, and the rate limit on unsolicited replies.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use crate::context::output::{Output, Update};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Contact;

/// Minimum time between two corrections to one peer.
const NOTICE_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of peers that are corrected per interval.
const NOTICES_MAX: usize = 4096;
/// Capacity that the queue keeps once it is drained.
const CAPACITY_IDLE: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    queue: VecDeque<Output>,
    changed: BTreeSet<NodeId>,
    /// When each peer was last corrected. The key includes the address, because two processes may
    /// use one name.
    notices: BTreeMap<(NodeId, SocketAddr), Instant>,
}

impl Outbox {
    pub(crate) fn push(&mut self, output: Output) {
        self.queue.push_back(output);
    }

    /// Takes back the update about a member that the driver has not polled yet.
    pub(crate) fn take_update(&mut self, id: NodeId) -> Option<Update> {
        let mut outputs = self.queue.iter().enumerate();
        let (position, update) = outputs.find_map(|(position, output)| match output {
            Output::Updated(update) if update.after.id() == id => Some((position, update.clone())),
            _ => None,
        })?;
        self.queue.remove(position);
        Some(update)
    }

    pub(crate) fn mark_changed(&mut self, id: NodeId) {
        self.changed.insert(id);
    }

    /// Takes the queued outputs in order, then one [`Output::Changed`] per changed member.
    #[inline]
    pub(crate) fn pop(&mut self) -> Option<Output> {
        let is_idle = self.queue.is_empty()
            && self.changed.is_empty()
            && self.queue.capacity() <= CAPACITY_IDLE;
        if is_idle { None } else { self.take_next() }
    }

    fn take_next(&mut self) -> Option<Output> {
        if let Some(output) = self.queue.pop_front() {
            return Some(output);
        }
        if self.queue.capacity() > CAPACITY_IDLE {
            self.queue.shrink_to(CAPACITY_IDLE);
        }
        self.changed.pop_first().map(Output::Changed)
    }

    pub(super) fn may_notify(&mut self, peer: &Contact, now: Instant) -> bool {
        let peer = (peer.id(), peer.address);
        let last = self.notices.get(&peer);
        let recent = last.is_some_and(|&at| now.since(at) < NOTICE_INTERVAL);
        if recent || self.notices.len() >= NOTICES_MAX {
            return false;
        }
        self.notices.insert(peer, now);
        true
    }

    pub(crate) fn sweep(&mut self, now: Instant) {
        self.notices
            .retain(|_, at| now.since(*at) < NOTICE_INTERVAL);
    }

    pub(super) fn clear_notices(&mut self) {
        self.notices.clear();
    }

    #[cfg(feature = "sim")]
    pub(crate) fn clear_changed(&mut self) {
        self.changed.clear();
    }

    #[cfg(feature = "sim")]
    pub(crate) fn limit(&self) -> crate::model::limit::Limit {
        ("rate-limited peers", self.notices.len(), NOTICES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::{at, contact};

    #[test]
    fn changes_are_reported_once_and_after_other_outputs() {
        let mut outbox = Outbox::default();
        outbox.mark_changed(NodeId(1));
        outbox.push(Output::PortCheck(contact(2)));
        outbox.mark_changed(NodeId(1));
        let outputs: Vec<_> = std::iter::from_fn(|| outbox.pop()).collect();
        let expected = [Output::PortCheck(contact(2)), Output::Changed(NodeId(1))];
        assert_eq!(outputs, expected);
    }

    #[test]
    fn each_peer_is_corrected_once_per_interval() {
        let mut outbox = Outbox::default();
        let allowed = [(1, 0), (1, 999), (2, 999), (1, 1000)]
            .map(|(peer, millis)| outbox.may_notify(&contact(peer), at(millis)));
        assert_eq!(allowed, [true, false, true, true]);
    }
}
