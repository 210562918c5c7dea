//! The settings of the voting and formation tests.

use std::time::Duration;

use convoke::{Options, SplitBrain};

use crate::common::{ms, secs};

/// The discovery interval that goes with [`short_timers`].
pub(super) const SHORT_INTERVAL: Duration = ms(500);
/// The agent's default discovery interval.
pub(super) const DEFAULT_INTERVAL: Duration = secs(5);

pub(super) fn short_timers(options: &mut Options) {
    options.engine.suspicion_min = secs(2);
    options.engine.suspicion_max = secs(5);
    options.engine.stable_after = secs(5);
}

pub(super) fn keep_majority(options: &mut Options) {
    short_timers(options);
    options.engine.split_brain = SplitBrain::KeepMajority;
}

pub(super) fn reaping(options: &mut Options) {
    keep_majority(options);
    options.engine.autoclean = Some(secs(2));
}
