//! Which of the singletons that it lists a node without an identity follows.
//!
//! A key binds the first two that meet, so two pairs would stay apart for good. All therefore follow the
//! highest of a whole discovery pass. The highest itself may be listed by nobody. If it is still alone
//! after another pass, it follows the next highest.

use std::time::Duration;

use super::{Grant, Precedence};
use crate::context::{Context, Timer, side};
use crate::model::identity::Rank;
use crate::model::time::Instant;
use crate::wire::message::Contact;

/// The time in which a pass proposes its seeds.
const PASS_TIME: Duration = Duration::from_millis(50);
/// The default discovery interval with its jitter, and the time for a dial.
const NEXT_PASS: Duration = Duration::from_secs(7);

#[derive(Debug, Default)]
pub(super) struct Choice {
    /// When the first singleton answered, and the highest so far.
    best: Option<(Instant, Precedence, Contact)>,
}

impl Choice {
    pub(super) fn offer(&mut self, now: Instant, grant: &Grant) {
        let offered = grant.message.side.precedence(grant.message.cluster);
        let (_, best, seed) = (self.best).get_or_insert_with(|| (now, offered, grant.seed.clone()));
        if offered > *best {
            (*best, *seed) = (offered, grant.seed.clone());
        }
    }

    /// The singleton to follow now. `is_asking` is true while other seeds may still answer.
    pub(super) fn take(&mut self, cx: &mut Context<'_>, is_asking: bool) -> Option<Contact> {
        let (since, best, _) = self.best.as_ref()?;
        let own = side::own(cx);
        let wait = match (own.rank, is_asking) {
            _ if *best < own.precedence(cx.local.cluster()) => NEXT_PASS,
            // A new node knows when its first pass has ended, and is unready while it waits.
            (Rank::New, false) => Duration::ZERO,
            (Rank::New, true) => cx.config.probe_interval,
            (_, false) => PASS_TIME,
            (_, true) => cx.config.suspicion_min,
        };
        if cx.now < *since + wait {
            cx.timers.set(Timer::Choice, *since + wait);
            return None;
        }
        self.best.take().map(|(.., seed)| seed)
    }
}
