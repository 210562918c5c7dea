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
//! `Joining` is the phase of an explicit join. [Formation](super::formation) sends the requests of discovery while
//! the phase is `Idle`, so an automatic join begins at its grant. A grant for the local cluster needs no
//! preparation, and leads straight to `CatchingUp`.
//!
//! The transitions are in [`phases`]. [`join`], [`catch_up`] and [`leave`] hold the state of each phase, and
//! [`admit`] decides on the request of another node.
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
    /// The strongest effect that the explicit join has had on the keys, for its result. It outlasts a phase,
    /// because a join starts over if its seed moves.
    keys: Keys,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Idle,
    /// An explicit join waits for its answer, or for its target to arrive.
    Joining(Joining),
    /// The node will move on this grant, once the application has stopped and the voters have let it go.
    PreparingJoin(Box<Grant>),
    /// The node is a member, and fetches the rest of the member list.
    CatchingUp(Box<CatchUp>),
    /// The node will leave once the application has stopped.
    PreparingLeave,
    /// The leave message waits for its acks.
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

/// Whether the local node and `id` are on different sides of a partition that only an operator may heal,
/// because autoheal is off. New nodes have no cluster that could be partitioned.
fn stays_apart(cx: &Context<'_>, id: NodeId) -> bool {
    let is_apart =
        cx.roster.present() > 1 && !cx.roster.is_present(id) && !cx.roster.is_awaited(id);
    !cx.config.autoheal && is_apart && !cx.local.is_forming()
}
