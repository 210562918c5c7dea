//! Takes the local node down once its side has been losing for `stable_after`, and up when it wins.

use crate::context::Context;
use crate::context::output::{Downed, Event, Signal};
use crate::model::time::Instant;

#[derive(Debug, Default)]
pub(super) struct Downing {
    losing_since: Option<Instant>,
    down: Option<Downed>,
}

impl Downing {
    pub(super) fn down(&self) -> Option<&Downed> {
        self.down.as_ref()
    }

    pub(super) fn is_winning(&self) -> bool {
        self.losing_since.is_none() && self.down.is_none()
    }

    /// Notes that the side is losing, and returns since when.
    pub(super) fn losing_since(&mut self, now: Instant) -> Instant {
        *self.losing_since.get_or_insert(now)
    }

    /// Whether the node was down before its restart and cannot know yet whether that still applies.
    pub(super) fn is_resuming(&self, cx: &Context<'_>) -> bool {
        let resumed = self.down.as_ref().filter(|down| down.resumed);
        resumed.is_some_and(|down| {
            cx.roster.has_unseen() || cx.now < down.since + cx.config.suspicion_max
        })
    }

    /// Takes the local node down. `missing_voters` may include nodes that the roster does not list.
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

    pub(super) fn restore(&mut self, cx: &mut Context<'_>) {
        if self.reset(cx) {
            cx.signal(Signal::Membership(cx.local.membership(false)));
        }
    }

    /// Brings the node up without asking the driver to store the change. Returns whether it was
    /// down.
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
