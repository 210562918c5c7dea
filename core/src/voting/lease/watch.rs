//! How a member that is not a voter learns of leases: it watches one voter, while it has a reason to.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Handover, Lease};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Contact;

/// Time between two requests to a voter that answers.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time after which another voter is asked.
const TIMEOUT: Duration = Duration::from_millis(500);
/// How long a request and an answer stay in force.
const LIFETIME: Duration = Duration::from_secs(3);
/// Maximum number of watchers that are notified of changes. Others learn of a change at their next
/// request.
const WATCHERS_MAX: usize = 1024;

/// The watching side.
#[derive(Debug, Default)]
pub(in crate::voting) struct Watch {
    voter: Option<NodeId>,
    is_answered: bool,
    ask_at: Instant,
    /// The last answer, and when it came.
    table: Option<(Instant, Vec<Lease>, bool)>,
}

impl Watch {
    pub(in crate::voting) fn deadline(&self) -> Instant {
        self.ask_at
    }

    /// The voter's leases and whether they are incomplete, if it has answered lately.
    pub(in crate::voting) fn table(&self) -> Option<(&[Lease], bool)> {
        let (_, leases, incomplete) = self.table.as_ref()?;
        Some((leases, *incomplete))
    }

    /// The voter to ask now, if any. `draw` picks a new one.
    pub(in crate::voting) fn poll(
        &mut self,
        now: Instant,
        draw: impl FnOnce() -> Option<NodeId>,
    ) -> Option<NodeId> {
        self.table.take_if(|(at, ..)| now.since(*at) >= LIFETIME);
        if now < self.ask_at {
            return None;
        }
        if !std::mem::take(&mut self.is_answered) {
            self.voter = draw();
        }
        self.ask_at = now + TIMEOUT;
        self.voter
    }

    pub(in crate::voting) fn on_table(&mut self, now: Instant, from: NodeId, table: Handover) {
        // Accept a late answer from a previous voter if the current voter has not answered.
        if self.voter == Some(from) || !self.is_answered {
            let leases = table.leases.into_iter().map(|(lease, _)| lease).collect();
            self.table = Some((now, leases, table.unknown_ms > 0));
            if !std::mem::replace(&mut self.is_answered, true) {
                (self.voter, self.ask_at) = (Some(from), now + INTERVAL);
            }
        }
    }
}

/// The voter's side.
#[derive(Debug, Default)]
pub(in crate::voting) struct Watchers {
    /// Each watcher, with the time of its last request.
    watchers: BTreeMap<NodeId, (Contact, Instant)>,
    told: Vec<Lease>,
}

impl Watchers {
    pub(in crate::voting) fn insert(&mut self, now: Instant, watcher: &Contact) {
        if self.watchers.len() == WATCHERS_MAX {
            self.expire(now);
        }
        if self.watchers.len() < WATCHERS_MAX {
            self.watchers.insert(watcher.id(), (watcher.clone(), now));
        }
    }

    /// The watchers to tell, if the leases have changed since the last call.
    pub(in crate::voting) fn poll(&mut self, now: Instant, leases: &[Lease]) -> Vec<Contact> {
        if self.told == leases {
            return Vec::new();
        }
        self.told = leases.to_vec();
        self.expire(now);
        self.watchers.values().map(|(to, _)| to.clone()).collect()
    }

    fn expire(&mut self, now: Instant) {
        self.watchers.retain(|_, (_, at)| now.since(*at) < LIFETIME);
    }
}
