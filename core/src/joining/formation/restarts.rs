//! The members that a new node has met, and which of them keep restarting.
//!
//! A member declines the first vote while it waits for its seeds, and every restart begins that wait
//! again. A member in a crash loop would hold back all others forever, so it counts as stopped.

use std::collections::BTreeMap;

use crate::context::Context;
use crate::model::member::{Instance, Profile};
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// Number of short runs in a row that make a crash loop. One may be an operator's correction.
const LOOP_RUNS: u32 = 2;

/// Holds at most `members_max` entries. A member beyond those always counts as new.
#[derive(Debug, Default)]
pub(super) struct Restarts(BTreeMap<NodeId, Run>);

#[derive(Debug)]
struct Run {
    instance: Instance,
    since: Instant,
    short_runs_before: u32,
}

impl Restarts {
    /// Returns whether the member's name is new.
    pub(super) fn on_seen(&mut self, cx: &Context<'_>, member: &Profile) -> bool {
        let last = self.0.get(&member.id());
        let (is_new, is_same) = (
            last.is_none(),
            last.map(|it| it.instance) == Some(member.instance),
        );
        if !is_same && (!is_new || self.0.len() < cx.config.members_max) {
            let short = last.filter(|run| run.is_short(cx));
            let run = Run {
                instance: member.instance,
                since: cx.now,
                short_runs_before: short.map_or(0, |it| it.short_runs_before.saturating_add(1)),
            };
            self.0.insert(member.id(), run);
        }
        is_new
    }

    pub(super) fn looping(&self, cx: &Context<'_>) -> Vec<NodeId> {
        let is_looping = |run: &Run| run.short_runs_before >= LOOP_RUNS && run.is_short(cx);
        let looping = self.0.iter().filter(|(_, run)| is_looping(run));
        looping.map(|(&id, _)| id).collect()
    }
}

impl Run {
    /// Whether the process may not have had the time to wait for its seeds and then vote.
    fn is_short(&self, cx: &Context<'_>) -> bool {
        cx.now.since(self.since) < cx.config.suspicion_max.saturating_mul(2)
    }
}
