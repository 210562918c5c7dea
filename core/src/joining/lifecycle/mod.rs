//! The lifecycle: how the local node joins and leaves a cluster, and admits other nodes.
//!
//! ```text
//!   Idle ─ join ─▶ Joining ─ granted ─▶ PreparingJoin ─ prepared ─▶ CatchingUp ─▶ Idle
//!                     ▲                                                │ the seed was alone
//!                     └────────────────────────────────────────────────┘
//!   Idle ─ join ─▶ Joining ─ the target has come instead ─▶ Idle
//!   Idle ─ leave ─▶ PreparingLeave ─ prepared ─▶ Leaving ─▶ Idle, alone
//! ```
//!
//! The transitions are in [`phases`]. [`join`], [`catch_up`] and [`leave`] hold the state of each phase, and
//! [`admit`] judges the request of another node.
//!
//! Invariants:
//!
//! 1. At most one join or leave is in progress, and each ends with a signal.
//! 2. The old cluster is left only after the new one has granted the join and the application has
//!    prepared, so a refusal changes nothing.
//! 3. Only the answer to a pending request can move the node to another cluster.

mod admit;
mod catch_up;
mod crossing;
mod join;
pub(crate) mod leave;
mod name_check;
mod phases;
#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::context::Context;
use crate::context::output::{JoinError, Keys, Signal, Target};
use crate::joining::meeting::Grant;
use crate::model::name::NodeId;
use crate::model::time::Instant;
pub(crate) use admit::Applicant;
use catch_up::CatchUp;
use crossing::Crossings;
use join::Joining;
pub use leave::Departure;
use leave::Leaving;
use name_check::NameChecks;

#[derive(Debug, Default)]
pub(crate) struct MembershipLifecycle {
    phase: Phase,
    name_checks: NameChecks,
    crossings: Crossings,
    /// What the explicit join has done so far. It outlasts a phase, because a join starts over if its
    /// seed moves.
    keys: Keys,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Idle,
    Joining(Joining),
    PreparingJoin(Box<Grant>),
    CatchingUp(Box<CatchUp>),
    PreparingLeave,
    Leaving(Leaving),
}

/// The change that the application has prepared for.
#[derive(Debug)]
pub(crate) enum Prepared {
    SwitchCluster(Box<Grant>),
    Leave,
}

impl MembershipLifecycle {
    /// Extends a join's deadline by a local pause.
    pub(crate) fn on_stall(&mut self, cx: &mut Context<'_>, stall: Duration) {
        match &mut self.phase {
            Phase::Joining(joining) => joining.on_stall(cx, stall),
            Phase::CatchingUp(catch_up) => catch_up.on_stall(stall),
            _ => {}
        }
    }

    pub(crate) fn is_catching_up(&self) -> bool {
        matches!(self.phase, Phase::CatchingUp(_))
    }

    pub(crate) fn is_preparing_join(&self) -> bool {
        matches!(self.phase, Phase::PreparingJoin(_))
    }

    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.phase, Phase::Idle)
    }

    /// Whether a command is in progress. An automatic catch-up is not one: nobody waits for it, so
    /// an accepted command ends it.
    fn is_busy(&self) -> bool {
        match &self.phase {
            Phase::Idle => false,
            Phase::CatchingUp(catch_up) => catch_up.deadline().is_some(),
            _ => true,
        }
    }

    /// Ends any join, catch-up or leave in progress, because the node stops being a member.
    pub(crate) fn abort(&mut self, cx: &mut Context<'_>) {
        match std::mem::take(&mut self.phase) {
            Phase::Idle => {}
            Phase::PreparingLeave | Phase::Leaving(_) => cx.signal(Signal::LeaveEnded),
            _ => cx.signal(Signal::JoinEnded(Err(JoinError::Busy))),
        }
    }

    /// Takes the target and the deadline of an explicit join that is to start again.
    pub(crate) fn interrupt_join(&mut self) -> Option<(Target, Instant)> {
        let join = match &self.phase {
            Phase::Joining(joining) => (joining.target().clone(), joining.deadline()),
            Phase::PreparingJoin(grant) => (Target::Node(grant.seed.clone()), grant.deadline?),
            Phase::CatchingUp(it) => (Target::Node(it.seed().clone()), it.deadline()?),
            _ => return None,
        };
        self.phase = Phase::Idle;
        Some(join)
    }

    /// Takes the change that waited for the application.
    pub(crate) fn on_prepared(&mut self) -> Option<Prepared> {
        match std::mem::take(&mut self.phase) {
            Phase::PreparingJoin(grant) => return Some(Prepared::SwitchCluster(grant)),
            Phase::PreparingLeave => return Some(Prepared::Leave),
            other => self.phase = other,
        }
        None
    }

    #[cfg(feature = "sim")]
    pub(crate) fn limit(&self) -> crate::model::limit::Limit {
        self.name_checks.limit()
    }
}

/// Whether the local node and `id` are on different sides of a partition, which only an operator
/// may merge. New nodes are no side.
fn stays_apart(cx: &Context<'_>, id: NodeId) -> bool {
    let is_apart =
        cx.roster.present() > 1 && !cx.roster.is_present(id) && !cx.roster.is_awaited(id);
    !cx.config.autoheal && is_apart && !cx.local.is_forming()
}
