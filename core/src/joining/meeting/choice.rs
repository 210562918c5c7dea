//! Which seed a new node or a singleton joins, when several of its seeds are singletons.
//!
//! Two singletons that meet form a cluster, which a single key binds. If each node joined the first seed to
//! answer, two pairs could form and stay apart for good. Each node therefore collects the grants of a whole
//! discovery pass, and joins the seed with the highest precedence. That seed may be on nobody's list, so if it is
//! still alone after another pass, it joins the next highest.

use std::time::Duration;

use super::{Grant, Precedence};
use crate::context::{Context, Timer, side};
use crate::model::identity::Rank;
use crate::model::time::Instant;
use crate::wire::message::Contact;

/// The time that a discovery pass takes to propose all of its seeds.
const PASS_TIME: Duration = Duration::from_millis(50);
/// The default discovery interval with its jitter, and the time for a dial.
const NEXT_PASS: Duration = Duration::from_secs(7);

#[derive(Debug, Default)]
pub(super) struct Choice {
    /// When the first singleton answered, and the precedence and contact of the highest so far.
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
            // The local node is the highest, so the others get a pass in which to come to it.
            _ if *best < own.precedence(cx.local.cluster()) => NEXT_PASS,
            // A new node knows when its first pass has ended, and is unready while it waits.
            (Rank::New, false) => Duration::ZERO,
            (Rank::New, true) => cx.config.probe_interval,
            // A singleton is ready meanwhile, and can afford to wait longer for a slow seed.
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
