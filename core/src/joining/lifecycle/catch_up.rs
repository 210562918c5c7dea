//! Fetching the member list after admission. A long list is read from other members, so that the
//! seed does not have to serve every joiner in a join storm.

use std::time::Duration;

use super::Grant;
use crate::context::output::{Change, JoinError, Keys, Signal};
use crate::context::{Context, Purpose, Timer};
use crate::model::member::{Fingerprint, Standing};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Contact;
use crate::wire::message::limits::RECORDS_MAX;

/// The first delay between syncs. It doubles up to [`DELAY_MAX`].
const DELAY_MIN: Duration = Duration::from_millis(25);
const DELAY_MAX: Duration = Duration::from_millis(500);
/// Number of consecutive syncs with one member. Each further member costs a handshake.
const SYNCS_PER_SOURCE: usize = 3;
/// A list that would fit in this many grants is first read from the seed, because a connection to
/// the seed is already open.
const SEED_GRANTS_MAX: usize = 2;
/// A sync that adds this many members probably ended at a message limit.
const LARGE_SYNC: usize = RECORDS_MAX / 4;
/// The time allowed for the first records of a large sync. An earlier retry would fetch them twice,
/// and the copies would delay every later sync.
const LARGE_SYNC_TIMEOUT: Duration = Duration::from_secs(2);
/// Time without a new member after which the list counts as complete, even if churn keeps the
/// fingerprints from matching.
const STABLE: Duration = Duration::from_secs(1);
/// The minimum time allowed for catching up after a change of cluster. Preparing for the change may
/// have used up the join's timeout.
const TIME_MIN: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct CatchUp {
    seed: Contact,
    /// The seed's fingerprint and size when it granted the join.
    goal: Fingerprint,
    goal_size: usize,
    /// Whether the grant listed every member.
    has_all: bool,
    /// The members to sync with if there are no bootstrap peers.
    sources: Vec<NodeId>,
    syncs: usize,
    /// When the last sync began, and the number of members added since.
    synced: Instant,
    added: usize,
    began: Instant,
    /// When the last member was added.
    learned: Instant,
    /// The current backoff between syncs.
    delay: Duration,
    /// The deadline of an explicit join.
    deadline: Option<Instant>,
    changed_cluster: bool,
}

impl CatchUp {
    pub(super) fn new(grant: &Grant, changed_cluster: bool, now: Instant) -> Self {
        Self {
            seed: grant.seed.clone(),
            goal: grant.fingerprint,
            goal_size: grant.message.size as usize,
            has_all: false,
            sources: grant
                .message
                .members
                .iter()
                .map(|member| member.id())
                .collect(),
            syncs: 0,
            synced: now,
            added: 0,
            began: now,
            learned: now,
            delay: DELAY_MIN,
            deadline: (grant.deadline)
                .map(|at| at.max(now + TIME_MIN * u32::from(changed_cluster))),
            changed_cluster,
        }
    }

    pub(super) fn seed(&self) -> &Contact {
        &self.seed
    }

    pub(super) fn began(&self) -> Instant {
        self.began
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    pub(super) fn has_changed_cluster(&self) -> bool {
        self.changed_cluster
    }

    pub(super) fn has_moved_to_lone_seed(&self) -> bool {
        self.changed_cluster && self.goal_size <= 1
    }

    /// Call once the members of the grant are merged. If the local roster has one of them as
    /// failed, a sync may still be needed.
    pub(super) fn on_grant_merged(&mut self, cx: &Context<'_>) {
        let all_live = self.sources.iter().all(|&id| cx.roster.is_present(id));
        self.has_all = self.sources.len() >= self.goal_size && all_live;
    }

    /// Counts a new member and schedules the next sync, since a large list takes many. If the
    /// current sync has reached the record limit, the next starts at once. Otherwise it starts when
    /// no record has arrived for as long as the current sync has taken.
    pub(super) fn on_member_added(&mut self, cx: &mut Context<'_>) {
        self.learned = cx.now;
        self.added += 1;
        if self.added >= RECORDS_MAX || self.has_reached_goal(cx) {
            cx.timers.set(Timer::Join, cx.now);
        } else if self.added >= LARGE_SYNC {
            let took = cx.now.since(self.synced).max(DELAY_MIN);
            // Members also arrive by gossip, which must not postpone the next step indefinitely.
            let latest = (self.synced + LARGE_SYNC_TIMEOUT * 2).min(self.ends(cx));
            cx.timers.set(Timer::Join, latest.min(cx.now + took));
        }
    }

    /// Whether so many members are missing that a sync takes longer than the usual delays.
    pub(super) fn is_large(&self, cx: &Context<'_>) -> bool {
        self.goal_size >= cx.roster.present() + LARGE_SYNC
    }

    fn ends(&self, cx: &Context<'_>) -> Instant {
        self.deadline.unwrap_or(self.began + cx.config.join_timeout)
    }

    pub(super) fn on_stall(&mut self, stall: Duration) {
        self.deadline = self.deadline.map(|deadline| deadline + stall);
    }

    /// `Some(true)` if the list is complete, `Some(false)` if time is up.
    pub(super) fn outcome(&self, cx: &Context<'_>) -> Option<bool> {
        let stable = cx.now.since(self.learned) >= STABLE && cx.now.since(self.began) >= STABLE * 2;
        if self.has_reached_goal(cx) || (stable && cx.roster.present() >= self.goal_size) {
            return Some(true);
        }
        (cx.now >= self.ends(cx)).then_some(false)
    }

    /// Whether the local list equals the seed's, with or without the local node.
    fn has_reached_goal(&self, cx: &Context<'_>) -> bool {
        let ours = cx.roster.fingerprint();
        let own = Standing::alive(cx.local.life()).digest(cx.me);
        self.has_all || ours.without(own) == self.goal || ours == self.goal
    }

    /// Schedules the next step and returns the member to sync with now.
    pub(super) fn next_source(&mut self, cx: &mut Context<'_>, peers: Option<&[NodeId]>) -> NodeId {
        let next = if self.is_large(cx) {
            // Move to the next source only if the current one delivered too few members.
            if self.syncs > 0 && self.added < LARGE_SYNC {
                self.syncs += SYNCS_PER_SOURCE;
            }
            self.syncs = self.syncs.max(1);
            (cx.now + LARGE_SYNC_TIMEOUT).min(self.ends(cx))
        } else {
            self.syncs += 1;
            let delay = self.delay.mul_f64(0.5 + cx.rng.f64());
            self.delay = (self.delay * 2).min(DELAY_MAX);
            cx.now + delay
        };
        cx.timers.set(Timer::Join, next);
        let is_small = self.goal_size <= cx.config.join_members_max * SEED_GRANTS_MAX;
        // Without sources, the sync goes to the seed.
        let sources = if is_small && self.syncs == 1 {
            &[]
        } else {
            peers.unwrap_or(&self.sources)
        };
        let index = (self.syncs - 1) / SYNCS_PER_SOURCE % sources.len().max(1);
        self.synced = cx.now;
        self.added = 0;
        sources.get(index).copied().unwrap_or(self.seed.id())
    }

    /// Asks for the seed's current fingerprint.
    pub(super) fn ping_seed(&self, cx: &mut Context<'_>) {
        cx.ping(self.seed.id(), Purpose::Contact, None);
    }

    /// Lets the application continue, if it was asked to prepare for a change of cluster.
    pub(super) fn resume(&self, cx: &mut Context<'_>) {
        if self.changed_cluster {
            cx.signal(Signal::Resume(Change::Join));
        }
    }

    /// Resumes the application, and reports the result of an explicit join. `joined` is the effect on the keys,
    /// or `None` if the list is not complete.
    pub(super) fn finish(&self, cx: &mut Context<'_>, joined: Option<Keys>) {
        cx.timers.stop(Timer::Join);
        self.resume(cx);
        if self.deadline.is_some() {
            let incomplete = JoinError::Incomplete(cx.config.join_timeout);
            cx.signal(Signal::JoinEnded(joined.ok_or(incomplete)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::{Fixture, at, contact, life};
    use crate::wire::message::{ClusterId, JoinGranted};

    #[test]
    fn a_large_sync_is_followed_by_the_next_without_backoff() {
        let grant = Grant {
            message: JoinGranted {
                is_dead_end: false,
                seq: Default::default(),
                cluster: ClusterId(1),
                admission: life().admission,
                floor: life().incarnation,
                size: 100_000,
                quorum: true,
                members: Vec::new(),
                side: Default::default(),
            },
            seed: contact(1),
            latency: Duration::ZERO,
            keys: Keys::Kept,
            fingerprint: Fingerprint(1),
            deadline: None,
        };
        for (added, now, next) in [
            (LARGE_SYNC - 1, 100, None),
            (LARGE_SYNC, 100, Some(at(200))),
            (LARGE_SYNC, 900, Some(at(1800))),
            (LARGE_SYNC, 3000, Some(at(4000))),
            (RECORDS_MAX, 100, Some(at(100))),
        ] {
            let mut node = Fixture::new(2);
            let mut catch_up = CatchUp::new(&grant, false, at(0));
            node.now = at(now);
            (0..added).for_each(|_| catch_up.on_member_added(&mut node.cx()));
            assert_eq!(node.shared.timers.next(), next, "{added} members");
        }
    }
}
