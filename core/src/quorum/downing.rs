//! Takes the local node down once its side has been losing for `stable_after`, and up when it wins.

use super::census::Census;
use crate::config::SplitBrain;
use crate::context::{Context, Timer};
use crate::output::{Downed, Event, Signal};
use crate::time::Instant;

#[derive(Debug, Default)]
pub(super) struct Downing {
    losing_since: Option<Instant>,
    down: Option<Downed>,
}

impl Downing {
    pub(super) fn down(&self) -> Option<&Downed> {
        self.down.as_ref()
    }

    /// Applies the policy to the voters' outcome. Does nothing while members are counted.
    pub(super) fn apply_by_vote(&mut self, cx: &mut Context<'_>, census: &Census<'_>) {
        if cx.local.is_leaving() || self.is_resuming(cx) {
            return;
        }
        match census.keeps_by_vote() {
            Some(true) if self.down.is_some() && may_oldest_be_up(cx, census) => {}
            Some(true) => self.restore(cx),
            Some(false) if self.down.is_none() => {
                let due = *self.losing_since.get_or_insert(cx.now) + cx.config.stable_after;
                match cx.now < due {
                    true => cx.timers.set_by(Timer::Policy, due),
                    false => self.go_down_by_vote(cx, census, false),
                }
            }
            _ => {}
        }
    }

    /// Applies the policy to the member count of the active partition.
    pub(super) fn apply_by_count(&mut self, cx: &mut Context<'_>, census: &Census<'_>) {
        if self.is_resuming(cx) {
            return;
        }
        let Some(changed) = census.evidence.reach.changed else {
            return self.restore(cx);
        };
        // A last missing member has crashed, or is isolated and goes down within this time.
        let wait = cx.config.suspicion_max + cx.config.stable_after;
        let given_up = census
            .evidence
            .reach
            .one_left_since
            .map(|since| since + wait);
        if census.keeps_by_count(given_up.is_none_or(|at| cx.now < at)) {
            return self.restore(cx);
        }
        if let Some(at) = given_up.filter(|&at| cx.now < at) {
            cx.timers.set_by(Timer::Partition, at);
        }
        // A further failure can change the outcome, and has to be stable too.
        let due = changed.max(*self.losing_since.get_or_insert(cx.now)) + cx.config.stable_after;
        if self.down.is_none() && cx.now < due {
            cx.timers.set_by(Timer::Partition, due);
        } else if self.down.is_none() {
            let sides = census.sides();
            self.go_down(cx, if sides.alone { 1 } else { sides.present }, 0, false);
        }
    }

    /// Whether the node was down before its restart and cannot know yet whether that still applies.
    fn is_resuming(&self, cx: &Context<'_>) -> bool {
        let resumed = self.down.as_ref().filter(|down| down.resumed);
        resumed.is_some_and(|down| {
            cx.roster.has_unseen() || cx.now < down.since + cx.config.suspicion_max
        })
    }

    pub(super) fn go_down_by_vote(
        &mut self,
        cx: &mut Context<'_>,
        census: &Census<'_>,
        resumed: bool,
    ) {
        let present = if census.evidence.reach.isolated {
            1
        } else {
            cx.roster.present()
        };
        let missing = census.outcome().map_or(0, |outcome| outcome.missing());
        self.go_down(cx, present, missing, resumed);
    }

    /// `missing_voters` may include nodes that the roster does not list.
    pub(super) fn go_down(
        &mut self,
        cx: &mut Context<'_>,
        present: usize,
        missing_voters: usize,
        resumed: bool,
    ) {
        let downed = Downed {
            policy: cx.config.split_brain,
            present,
            all: cx.roster.cluster_size().max(present + missing_voters),
            since: cx.now,
            resumed,
        };
        self.down = Some(downed.clone());
        cx.mark_changed(cx.me);
        cx.emit(Event::Downed(downed));
        cx.signal(Signal::Down(true));
        cx.signal(Signal::Membership(cx.local.membership(true)));
    }

    fn restore(&mut self, cx: &mut Context<'_>) {
        if self.reset(cx) {
            cx.signal(Signal::Membership(cx.local.membership(false)));
        }
    }

    /// Brings the node up without persisting that. Returns whether it was down.
    pub(super) fn reset(&mut self, cx: &mut Context<'_>) -> bool {
        let was_down = std::mem::take(self).down.is_some();
        if was_down {
            cx.mark_changed(cx.me);
            cx.emit(Event::Restored);
            cx.signal(Signal::Down(false));
        }
        was_down
    }
}

/// Under `keep-oldest`, whether the one member that is still missing may have been on the winning
/// side until recently, and not have gone down yet.
fn may_oldest_be_up(cx: &Context<'_>, census: &Census<'_>) -> bool {
    let (reach, wait) = (
        census.evidence.reach,
        cx.config.suspicion_max + cx.config.stable_after,
    );
    let is_recent = |since| reach.stale || cx.now < since + wait;
    cx.config.split_brain == SplitBrain::KeepOldest && reach.one_left_since.is_some_and(is_recent)
}
