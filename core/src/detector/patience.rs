//! Patience: how long a member on a busy host may be silent before it is declared failed.
//!
//! The scheduler gives each runnable process the same share. On a busy host, an idle observer's timers
//! are then a little late, while a member with much work falls behind by seconds. Late local timers
//! therefore predict long silences of other members. A member whose port is closed gets no patience.
//!
//! A minority must still lose quorum in time. If several members are silent, a partition is
//! likelier than a lack of CPU time, so they get less patience. If postponed declarations may be
//! hiding a partition, the local side must prove its quorum by a vote.

use std::time::Duration;

use super::observations::Observations;
use super::suspects::Suspects;
use crate::context::Context;
use crate::members::OBSERVERS_MAX;
use crate::name::NodeId;

/// Number of long-silent suspects that suggests a partition.
const SEVERAL: usize = 3;
/// With several suspects, the patience is divided by this.
const SEVERAL_DIVISOR: u32 = 4;

/// How long a single suspect may be silent. It is zero in a small cluster, where no member has
/// enough work to fall far behind. It is also zero without voting, because only declarations then
/// tell a side that it has lost quorum.
pub(super) fn with_one(cx: &Context<'_>, seen: &Observations) -> Duration {
    match seen.has_votes && cx.roster.present() > OBSERVERS_MAX + 1 {
        true => cx.overload.patience(cx.config),
        false => Duration::ZERO,
    }
}

/// How long each of the current suspects may be silent. It is less if there are several.
pub(super) fn with_each(cx: &Context<'_>, seen: &Observations, suspects: &Suspects) -> Duration {
    let patience = with_one(cx, seen);
    match patience.is_zero() || !(seen.is_mass_failure(cx.now) || has_several(cx, suspects)) {
        true => patience,
        false => patience / SEVERAL_DIVISOR,
    }
}

/// The suspects that an idle host might have declared failed by now.
pub(super) fn postponed(cx: &Context<'_>, seen: &Observations, suspects: &Suspects) -> Vec<NodeId> {
    let usual = cx.config.suspicion_min;
    match with_each(cx, seen, suspects) > usual {
        true => suspects.older_than(usual, cx.now).collect(),
        false => Vec::new(),
    }
}

fn has_several(cx: &Context<'_>, suspects: &Suspects) -> bool {
    let silent = suspects.older_than(cx.config.suspicion_min / 2, cx.now);
    silent.count() >= SEVERAL
}
