//! Classifies failures as a partition or as independent crashes, and tracks a partition until it ends.
//!
//! A crashed member and one behind a partition are equally silent. What tells them apart is how many fall
//! silent together, and which packets still arrive:
//!
//! ```text
//!   the local node receives nothing ............................. isolated
//!   it receives packets, but its pings go unanswered ............ one-way
//!   two or more members fail silently within a window
//!       and a quarter of them are still heard ................... one-way
//!       and fewer than a quarter are heard ...................... cut
//!   a single member fails, or ports are closed .................. no partition
//! ```
//!
//! Each question has a part of its own. The [`Classifier`] passes the inputs to them, and combines their
//! answers in [`Classifier::assess`].
//!
//! | Part | Question |
//! |---|---|
//! | [`Failures`] | Which members failed together, and so are *lost*? |
//! | [`Hearing`] | Do packets from them still arrive? |
//! | [`Isolation`] | Is the local node itself cut off? |
//! | [`Tracker`] | When does the partition begin, grow and end? |
//! | [`Singles`] | Was a single member that has returned cut off? |

mod failures;
mod hearing;
mod singles;
#[cfg(test)]
mod tests;
mod tracker;

use std::collections::BTreeSet;
use std::time::Duration;

use super::isolation::{Connectivity, Isolation};
use crate::context::output::PartitionKind;
use crate::model::config::Config;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use failures::Failures;
pub(super) use hearing::HEARD_REPORTS_MAX;
use hearing::{Hearing, REFUTE_WAIT};
use singles::Singles;
use tracker::{Active, Tracker};

#[derive(Debug, Default)]
pub(crate) struct Classifier {
    failures: Failures,
    hearing: Hearing,
    isolation: Isolation,
    tracker: Tracker,
    singles: Singles,
    /// Whether anything changed since the last assessment.
    is_dirty: bool,
}

/// The result of an assessment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    Same,
    /// A partition began, grew, or changed its kind.
    Detected,
    /// More members are lost. The report waits until peers agree, so that all report the same members.
    Growing,
    /// The partition ended because most lost members were removed, left or were reaped.
    Over {
        lasted: Duration,
    },
    /// The partition ended with at least half of the lost members back.
    Healed {
        lasted: Duration,
        /// The number of sides, as far as the local node can tell.
        sides: usize,
    },
}

/// How a failed member came back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Return {
    Restarted,
    /// It did not restart. Holds the side id from its profile, if there is one.
    SameProcess(Option<NodeId>),
}

impl Classifier {
    // ---- assessment ----

    /// Reclassifies. `others` is the number of other cluster members. `awaited` is the number of
    /// members not known to have failed, including the local node.
    pub(crate) fn assess(
        &mut self,
        config: &Config,
        connectivity: Connectivity,
        awaited: usize,
        others: usize,
        now: Instant,
    ) -> Transition {
        let was_isolated = self.is_isolated();
        let reported = self.active().map(|active| active.kind);
        self.isolation
            .update(config, connectivity, reported, awaited, others, now);
        // Isolation has just ended. Wait for the next assessment, because the members that the
        // local node declared failed may be about to return too.
        if was_isolated && !self.is_isolated() && !self.lost().is_empty() {
            self.is_dirty = true;
            return Transition::Same;
        }

        let was_dirty = std::mem::take(&mut self.is_dirty);
        // These returns are not reported separately if a partition has begun meanwhile.
        let singles = self.singles.take(now);
        let Some(kind) = self.kind(config, now) else {
            let ended = self.tracker.end(others, now);
            return ended.or(singles).unwrap_or(Transition::Same);
        };
        let same_kind = self.tracker.active.as_mut().filter(|it| it.kind == kind);
        let Some(active) = same_kind else {
            let since = self.start(connectivity, now);
            self.tracker.detect(kind, since, self.failures.lost(), now);
            return Transition::Detected;
        };
        if was_dirty {
            active.changed = now;
        }
        if self.isolation.kind().is_some() {
            // An isolated node has already reported all other members.
            active.ignore_growth();
        }
        active.report_growth(connectivity.agreed, config, now)
    }

    /// The kind of partition that the evidence shows, if any.
    fn kind(&self, config: &Config, now: Instant) -> Option<PartitionKind> {
        if let Some(kind) = self.isolation.kind() {
            return Some(kind);
        }
        if self.lost().is_empty() {
            return None;
        }
        // Keep the kind while members are returning, because the last members to return from a
        // one-way partition may be ones that were never heard.
        if let Some(active) = self.active()
            && active.kind != PartitionKind::Isolated
            && active.is_healing(config, now)
        {
            return Some(active.kind);
        }
        if self.hearing.is_one_way(self.lost()) {
            Some(PartitionKind::OneWay)
        } else {
            Some(PartitionKind::Cut)
        }
    }

    /// When a partition that is detected now began.
    fn start(&self, connectivity: Connectivity, now: Instant) -> Instant {
        let cut_off = now.before(self.isolation.duration(connectivity));
        let first_loss = self.failures.first_loss();
        first_loss.map_or(cut_off, |at| at.min(cut_off))
    }

    /// Makes the last lost member an ordinary failure, once the others have been back for `wait`. It has
    /// probably died during the partition.
    pub(crate) fn dismiss_straggler(&mut self, wait: Duration, now: Instant) {
        let has_settled =
            |active: &Active| active.last_return().is_some() && now.since(active.changed) >= wait;
        let is_due = !self.is_dirty && self.active().is_some_and(has_settled);
        if is_due && self.lost().len() == 1 && !self.is_isolated() {
            self.failures.dismiss_lost();
            self.is_dirty = true;
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    // ---- queries ----

    pub(crate) fn is_dirty(&self) -> bool {
        self.is_dirty
    }

    pub(crate) fn active(&self) -> Option<&Active> {
        self.tracker.active.as_ref()
    }

    /// The members behind the partition.
    pub(crate) fn lost(&self) -> &BTreeSet<NodeId> {
        self.failures.lost()
    }

    /// Whether no lost member has returned yet, or the latest return was within `wait`. After that,
    /// the remaining lost members are presumed dead.
    pub(crate) fn retains_lost(&self, wait: Duration, now: Instant) -> bool {
        let returned = self.active().and_then(Active::last_return);
        returned.is_none_or(|at| now.since(at) < wait)
    }

    /// If all affected members but one are back, when the partition last changed.
    pub(crate) fn one_left_since(&self) -> Option<Instant> {
        let active = self.active()?;
        (active.missing() == 1).then_some(active.changed)
    }

    // ---- failures and returns ----

    /// Records a member that failed silently, `ago` before now.
    pub(crate) fn on_silent(&mut self, id: NodeId, config: &Config, now: Instant, ago: Duration) {
        if self.failures.is_silent(id) {
            return;
        }
        let since = self.active().map(|active| active.since);
        for lost in self.failures.insert(id, now.before(ago), since, config) {
            self.is_dirty = true;
            if let Some(active) = &mut self.tracker.active {
                active.on_lost(lost, now);
            }
        }
        self.hearing.on_silent(id, config, now);
    }

    pub(crate) fn on_returned(&mut self, id: NodeId, how: Return, config: &Config, now: Instant) {
        if let Some(active) = &mut self.tracker.active {
            // The return of an unrelated failure heals nothing.
            if self.failures.is_lost(id) {
                active.on_returned(id, how, now);
            }
        } else if let Return::SameProcess(Some(side)) = how {
            let ended = self.tracker.last_ended();
            self.is_dirty |= self
                .singles
                .on_returned(id, side, &self.failures, ended, config);
        }
        self.on_gone(id);
    }

    /// Removes a member that left, was removed or reaped, or is known to have crashed, as when another
    /// has taken its address.
    pub(crate) fn on_gone(&mut self, id: NodeId) {
        if self.failures.is_silent(id) {
            self.hearing.remove(id);
            self.is_dirty |= self.failures.remove(id);
        }
    }

    // ---- packets from failed members ----

    /// Records a packet from a failed member, which is then told to refute.
    pub(crate) fn on_packet(&mut self, id: NodeId, now: Instant) {
        if self.failures.is_silent(id) {
            self.hearing.on_packet(id, now);
        }
    }

    /// Records a failed member that has already had time to refute.
    pub(crate) fn on_spoken(&mut self, id: NodeId, now: Instant) {
        self.on_packet(id, now.before(REFUTE_WAIT));
    }

    /// Records a member that closed its connection because it considers the local node failed. That
    /// member's packets arrive, but it does not receive the local node's packets.
    pub(crate) fn on_closed(&mut self, id: NodeId, config: &Config, now: Instant) {
        if self.failures.is_silent(id) {
            self.on_spoken(id, now);
        } else {
            self.hearing.on_closed(id, config, now);
        }
    }

    pub(crate) fn on_ack(&mut self, id: NodeId) {
        self.hearing.on_ack(id);
    }

    /// Records that some member hears the failed member `id`.
    pub(crate) fn on_heard(&mut self, id: NodeId) {
        if self.failures.is_silent(id) {
            self.is_dirty |= self.hearing.on_heard(id);
        }
    }

    /// Takes the members to report as heard.
    pub(crate) fn take_heard(&mut self, now: Instant) -> Vec<NodeId> {
        self.hearing.take_reports(self.failures.lost(), now)
    }

    /// The heard members to gossip again, while a one-way partition is stable.
    pub(crate) fn repeat_heard(&mut self, config: &Config, now: Instant) -> Vec<NodeId> {
        let Some(active) = &self.tracker.active else {
            return Vec::new();
        };
        let is_stable = active.kind == PartitionKind::OneWay && !active.is_healing(config, now);
        // The reports of an isolated node would reach nobody.
        if !is_stable || self.is_isolated() {
            return Vec::new();
        }
        self.hearing
            .repeat_reports(self.failures.lost(), active.changed, config, now)
    }

    // ---- the local node's reach ----

    pub(crate) fn is_isolated(&self) -> bool {
        self.isolation.kind().is_some()
    }

    /// Whether the local node should keep pinging random members.
    pub(crate) fn is_checking_reach(&self) -> bool {
        self.isolation.is_checking_reach()
    }

    pub(crate) fn on_answered(&mut self, id: NodeId) {
        self.isolation.on_ack(id);
    }

    pub(crate) fn is_unverified(&self) -> bool {
        self.isolation.is_unverified()
    }

    pub(crate) fn begin_unverified(&mut self, now: Instant) {
        self.isolation.begin_verification(now);
    }

    /// Ends the verification if enough members answered. The arguments are as for [`Self::assess`].
    pub(crate) fn update_unverified(
        &mut self,
        config: &Config,
        awaited: usize,
        others: usize,
        now: Instant,
    ) {
        self.isolation
            .update_verification(config, awaited, others, now);
    }

    // ---- the id of the local side ----

    /// The side id for the local profile: see [`Tracker::take_side`].
    pub(crate) fn take_side(&mut self, age_max: Duration, now: Instant) -> Option<NodeId> {
        self.tracker.take_side(age_max, now)
    }

    pub(crate) fn set_side(&mut self, side: Option<NodeId>) {
        if let Some(active) = &mut self.tracker.active {
            active.side = side;
        }
    }

    pub(crate) fn mark_profile_ahead(&mut self) {
        if let Some(active) = &mut self.tracker.active {
            active.is_profile_ahead = true;
        }
    }

    /// Whether the side id in the local profile belongs to a lost member, and no refutation will replace it.
    pub(crate) fn is_outdated(&self, side: NodeId) -> bool {
        self.active().is_some_and(|active| active.is_profile_ahead) && self.failures.is_lost(side)
    }
}
