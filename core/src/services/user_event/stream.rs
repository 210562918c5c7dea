//! The events of one sender process: delivered in order, and kept for repair.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::{AgedEvent, Gap, UserEvent};
use crate::model::name::NodeName;
use crate::model::time::Instant;
use crate::services::context::Context;
use crate::services::output::Output;

#[derive(Debug)]
struct Held {
    event: Arc<UserEvent>,
    /// When it was sent, on the local clock.
    sent: Instant,
}

#[derive(Debug)]
pub(super) struct Stream {
    sender: NodeName,
    /// When this node joined the cluster. Earlier events are kept for peers, but not delivered.
    joined: Instant,
    /// Every event up to this one was delivered or given up.
    delivered: u64,
    /// The events kept for repair: a consecutive range that ends at `delivered`.
    log: VecDeque<Held>,
    /// When the event before the first one in `log` was sent.
    expired_sent: Instant,
    /// Events that wait for an earlier one.
    pending: BTreeMap<u64, Held>,
    bytes: usize,
    /// When the newest known event was sent.
    last_sent: Instant,
}

impl Stream {
    pub(super) fn new(sender: NodeName, joined: Instant) -> Self {
        Self {
            sender,
            joined,
            delivered: 0,
            log: VecDeque::new(),
            expired_sent: Instant::ORIGIN,
            pending: BTreeMap::new(),
            bytes: 0,
            last_sent: Instant::ORIGIN,
        }
    }

    /// Continues a stream that was evicted after `delivered`, and was still active at `sent`.
    pub(super) fn resume(&mut self, delivered: u64, sent: Instant) {
        self.delivered = delivered;
        self.expired_sent = sent;
        self.last_sent = sent;
    }

    pub(super) fn sender(&self) -> &NodeName {
        &self.sender
    }

    pub(super) fn delivered(&self) -> u64 {
        self.delivered
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn last_sent(&self) -> Instant {
        self.last_sent
    }

    pub(super) fn has_gap(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The last event that is no longer kept, and when it was sent.
    pub(super) fn expired(&self) -> (u64, Instant) {
        (self.delivered - self.log.len() as u64, self.expired_sent)
    }

    /// The kept events after `sequence`.
    pub(super) fn after(&self, sequence: u64, now: Instant) -> impl Iterator<Item = AgedEvent> {
        let known = self
            .log
            .partition_point(|held| held.event.sequence <= sequence);
        self.log.range(known..).map(move |held| AgedEvent {
            event: held.event.clone(),
            age: now - held.sent,
        })
    }

    pub(super) fn receive(&mut self, cx: &mut Context, AgedEvent { event, age }: AgedEvent) {
        if event.sequence <= self.delivered || self.pending.contains_key(&event.sequence) {
            return;
        }
        let sent = cx.now.instant.before(age);
        self.last_sent = self.last_sent.max(sent);
        self.bytes += event.bytes();
        self.pending.insert(event.sequence, Held { event, sent });
        self.deliver(cx);
    }

    /// Gives up on the missing events up to `last`, which was sent at about `sent`.
    pub(super) fn skip(&mut self, cx: &mut Context, last: u64, sent: Instant) {
        self.last_sent = self.last_sent.max(sent);
        while self.delivered < last {
            let waiting = self.pending.keys().next();
            let last = waiting.map_or(last, |first| last.min(first - 1));
            if sent >= self.joined {
                cx.emit(Output::Gap(Gap {
                    sender: self.sender.clone(),
                    first: self.delivered + 1,
                    last,
                }));
            }
            while self.drop_oldest() {}
            (self.delivered, self.expired_sent) = (last, sent);
            self.deliver(cx);
        }
    }

    /// Drops the events sent before `oldest`, and stops waiting for their predecessors.
    pub(super) fn expire(&mut self, cx: &mut Context, oldest: Instant) {
        while let Some((&first, held)) = self.pending.first_key_value()
            && held.sent < oldest
        {
            self.skip(cx, first - 1, held.sent);
        }
        while self.log.front().is_some_and(|held| held.sent < oldest) {
            self.drop_oldest();
        }
        if self.log.is_empty() {
            self.log.shrink_to_fit();
        }
    }

    /// Frees one event: the oldest delivered one, or else the newest waiting one.
    pub(super) fn shed(&mut self) {
        if !self.drop_oldest()
            && let Some((_, held)) = self.pending.pop_last()
        {
            self.bytes -= held.event.bytes();
        }
    }

    fn drop_oldest(&mut self) -> bool {
        let Some(held) = self.log.pop_front() else {
            return false;
        };
        self.bytes -= held.event.bytes();
        self.expired_sent = held.sent;
        true
    }

    fn deliver(&mut self, cx: &mut Context) {
        while let Some(first) = self.pending.first_entry()
            && first.key() - 1 == self.delivered
        {
            let held = first.remove();
            self.delivered += 1;
            if held.sent >= self.joined {
                cx.emit(Output::Event(held.event.clone()));
            }
            self.log.push_back(held);
        }
    }
}
