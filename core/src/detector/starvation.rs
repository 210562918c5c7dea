//! Starvation grace: how long a member that may be waiting for the CPU can be silent before it is declared
//! failed.
//!
//! The scheduler gives each runnable process the same share. On a busy host, an idle observer's timers
//! are then a little late, while a member with much work falls behind by seconds. Late local timers
//! say nothing about another host, though, so the observer asks the suspect's kernel. It accepts a TCP
//! connection for a starved process, but not if the host is off or cut off.
//!
//! A firewall that drops only UDP makes a partition look like starvation. There is therefore no
//! starvation grace when several members are silent, or when quorum may depend on a few. The latter is
//! normal while a fleet starts at once: its few voters are then the seeds, which have the most work.
//!
//! In a settled cluster, starvation grace must not delay the loss of quorum beyond its bound. No suspect gets
//! any:
//!
//! - while three suspects have been silent for half of `suspicion_min` (1.5 s), or during a mass
//!   failure;
//! - once a third of the voters are suspected or missing, or, under `keep-oldest`, the oldest is;
//! - while voting is suspended.
//!
//! While a fleet starts, members join faster than votes admit them. A node recognizes this by having no
//! voter set, or one that fills less than half of the seats while no member has failed. It then has
//! starvation grace whatever the voters and the length of its list. Eight silent members or a mass failure end
//! that, and so do 24 s without a new member.

use std::time::Duration;

use super::observations::Observations;
use super::suspects::Suspects;
use crate::context::Context;
use crate::model::sizes::FIRST_HAND_MAX;

/// Number of long-silent suspects that suggests a partition.
const SEVERAL: usize = 3;
/// The same while a fleet starts, when the first few members serve all joiners.
const SEVERAL_AT_START: usize = 8;

/// How long those of the current suspects whose hosts answer may be silent.
pub(super) fn with_suspects(
    cx: &Context<'_>,
    seen: &Observations,
    suspects: &Suspects,
) -> Duration {
    let silent = suspects.older_than(cx.config.suspicion_min / 2, cx.now);
    let several = if seen.is_starting {
        SEVERAL_AT_START
    } else {
        SEVERAL
    };
    // Rule: several-suspects-get-no-grace
    if seen.is_mass_failure(cx.now) || silent.count() >= several {
        Duration::ZERO
    } else {
        length(cx, seen)
    }
}

/// How long a starved member may be silent. It is zero in a small cluster, where no member has
/// enough work to fall far behind. A joiner's short list does not show that the cluster is small.
pub(super) fn length(cx: &Context<'_>, seen: &Observations) -> Duration {
    if seen.is_starting || (seen.has_ample_quorum && cx.roster.present() > FIRST_HAND_MAX) {
        cx.overload.starvation_grace(cx.config)
    } else {
        Duration::ZERO
    }
}
