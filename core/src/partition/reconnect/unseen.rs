//! Giving up on stored members that do not appear after a restart.
//!
//! Once no stored member has appeared for `suspicion_max`, the remaining ones are marked failed, as
//! a node that kept running would have marked them. A restarted side of a partition thus sees the
//! partition. The members' ports are checked first, to tell crashes from a partition. A node that
//! is alone keeps waiting.

use std::time::Duration;

use crate::context::{Context, Timer};
use crate::model::member::{Profile, Standing, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Rumor;

/// Number of port checks per round: the most that the rate limit on port checks allows.
const CHECKS_PER_ROUND: usize = 100;
/// Maximum number of rounds. With more, the results of the first round would expire.
const ROUNDS_MAX: usize = 25;
const ROUND_TIME: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct UnseenWait {
    /// When an unseen member last appeared, or the wait began.
    since: Instant,
    checks: Option<Checks>,
}

#[derive(Clone, Copy, Debug)]
struct Checks {
    began: Instant,
    last: Instant,
    rounds: usize,
}

/// What to do about the unseen members.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum UnseenStep {
    CheckPorts(Vec<NodeId>),
    /// Mark `ids` as failed since the time `since`, in this order. Their port checks began at
    /// `checked`.
    Fail {
        ids: Vec<NodeId>,
        since: Instant,
        checked: Instant,
    },
}

impl UnseenWait {
    pub(super) fn new(since: Instant) -> Self {
        Self {
            since,
            checks: None,
        }
    }

    pub(super) fn on_stall(&mut self, stall: Duration, now: Instant) {
        *self = Self::new((self.since + stall).min(now));
    }

    pub(super) fn step(&mut self, cx: &mut Context<'_>) -> Option<UnseenStep> {
        if !cx.roster.has_unseen() || cx.local.is_leaving() {
            return None;
        }
        if cx.roster.present() == 1 {
            *self = Self::new(cx.now);
        }
        let waited = self.since + cx.config.suspicion_max;
        let due = self
            .checks
            .map_or(waited, |checks| waited.max(checks.last + ROUND_TIME));
        if cx.now < due {
            cx.timers.set(Timer::Unseen, due);
            return None;
        }
        let (began, rounds) = self
            .checks
            .map_or((cx.now, 0), |checks| (checks.began, checks.rounds));
        let unchecked = cx.roster.unseen().skip(rounds * CHECKS_PER_ROUND);
        let round: Vec<_> = unchecked.take(CHECKS_PER_ROUND).collect();
        if rounds < ROUNDS_MAX && !round.is_empty() {
            let (last, rounds) = (cx.now, rounds + 1);
            self.checks = Some(Checks {
                began,
                last,
                rounds,
            });
            cx.timers.set(Timer::Unseen, last + ROUND_TIME);
            return Some(UnseenStep::CheckPorts(round));
        }
        let mut ids: Vec<_> = cx.roster.unseen().collect();
        // Members that had crashed before the restart go first. Otherwise they would seem to fail
        // together with another member, which looks like a partition.
        ids.sort_by_key(|&id| !had_crashed(cx, id));
        Some(UnseenStep::Fail {
            ids,
            since: self.since,
            checked: began,
        })
    }
}

/// Whether an unseen member had failed on its own before the restart.
pub(crate) fn had_crashed(cx: &Context<'_>, id: NodeId) -> bool {
    let entry = cx.roster.known_peer(id);
    entry.is_some_and(|entry| entry.standing.state == State::Failed && entry.crashed)
}

/// The rumor that records an unseen member as failed since the time `since`.
pub(crate) fn failure_record(
    cx: &Context<'_>,
    id: NodeId,
    since: Instant,
    refused: bool,
) -> Option<Rumor> {
    let entry = cx.roster.known_peer(id)?;
    let life = entry.standing.life;
    Some(Rumor::Absent {
        profile: Profile::remembered(entry.name.clone(), entry.address, life).into(),
        standing: Standing::failed(life),
        age: u32::try_from(cx.now.since(since).as_secs()).unwrap_or(u32::MAX),
        refused,
        heard: false,
    })
}
