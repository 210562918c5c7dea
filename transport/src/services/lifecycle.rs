//! Waits for the phases of a node, and carries out its drain.
//!
//! The state machine decides the phase, and the task publishes it as a [`Status`].
//!
//! A draining node refuses new writes, events, queries and calls. That includes the queries and calls
//! of other members, and those of their calls that wait for a handler. Tags that are not held stay.
//!
//! A leader or a call handler that is still at work may need to save its state. Requests to the node's
//! own API are accepted meanwhile, and the handoff covers these writes too. That lasts for at most four
//! fifths of the drain timeout, which leaves time for the handoff.
//!
//! After its leave message, the node lets a discovery lookup in progress finish.

use std::fmt;
use std::time::Duration;

use convoke_core::NodeId;
use convoke_core::services::{Access, Lifecycle, Outstanding, Phase};
use futures_util::FutureExt as _;
use thiserror::Error;
use tokio::time::{Instant, timeout, timeout_at};

use super::error::ServiceError;
use super::handle::Handle;
use super::lock;
use super::task::Task;
use crate::links::shared::command::Command;
use crate::storage::missing_keys::MissingKeys;

/// Time limit of each of the two waits in a change of cluster: for the handoff of the old cluster's
/// data, and for the new cluster's keys.
const CHANGE_WAIT: Duration = Duration::from_secs(3);
/// Minimum time to wait for the services task to begin a drain.
const BEGIN_WAIT: Duration = Duration::from_secs(1);
/// The last `1 / HANDOFF_SHARE` of the drain timeout is reserved for handing off a leader's last writes.
const HANDOFF_SHARE: u32 = 5;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Status {
    pub(super) lifecycle: Lifecycle,
    pub(super) access: Access,
    pub(super) missing: MissingKeys,
    /// The outstanding work. It is filled in only during a drain or a handoff.
    pub(super) work: Outstanding,
    /// Whether the cluster has or may have other members, reachable or not.
    pub(super) has_members: bool,
    /// Whether the cluster may have members that this node does not know.
    pub(super) is_uncertain: bool,
    /// Whether the node was removed, so that no member will come to take its writes and events.
    pub(super) is_removed: bool,
    /// Whether the node runs alone after a member has left. That may have been for good, with its copy.
    pub(super) is_left_alone: bool,
}

/// The work that a [drain](crate::Node::drain) could not finish in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Abandoned {
    /// Acknowledged writes that no other member is known to have. They stay in the data directory.
    pub writes: u64,
    /// Acknowledged events that no other member is known to have.
    pub events: u64,
    /// Queries that this node was asking or answering.
    pub queries: u64,
    /// Calls that this node was making or serving.
    pub calls: u64,
    /// True if no member confirmed that it holds all keys and events that this node holds, including
    /// those that came from other nodes.
    pub is_copy_unconfirmed: bool,
    /// The number of unreachable members, which may lack this node's keys and events. Zero if a
    /// member that keeps running has confirmed that it holds them.
    pub unreachable: usize,
    /// True if this node may hold a write that no other member has stored, and some member has not stopped
    /// gracefully. Erasing the data directory could then lose that write.
    pub has_only_copy: bool,
}

/// No other member has confirmed that it holds this node's keys and events.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Unreplicated {
    /// There is no other running member, or all are stopping.
    #[error("no other member that keeps running can hold this node's keys and events")]
    NoMember,
    /// No member confirmed it within this time.
    #[error(
        "no member confirmed within {0:?} that it holds this node's keys and events: check that the RPC port is reachable"
    )]
    Timeout(Duration),
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

impl Handle {
    pub(crate) fn lifecycle(&self) -> Lifecycle {
        self.links.status.borrow().lifecycle.clone()
    }

    /// Returns whether the node became ready before it began to stop.
    pub(crate) async fn ready(&self) -> bool {
        let _ = self.run(Task::publish).await;
        let status = self.wait_for(|it| it.lifecycle.is_synchronized || it.is_draining());
        status.await.lifecycle.phase == Phase::Ready
    }

    /// Waits until the node is ready, or has lacked quorum for so long that it serves without the keys. Returns `false` if it
    /// begins to stop instead.
    pub(crate) async fn may_serve(&self) -> bool {
        let _ = self.run(Task::publish).await;
        let status = self.wait_for(|it| it.access.may_serve() || it.is_draining());
        !matches!(
            status.await.lifecycle.phase,
            Phase::Draining | Phase::Stopped
        )
    }

    /// After a join, waits briefly for the new cluster's keys to arrive.
    pub(crate) async fn await_keys(&self) {
        let arrived = async {
            let _ = self.run(Task::publish).await;
            (self.wait_for(|status| status.lifecycle.phase != Phase::Synchronizing)).await
        };
        if timeout(CHANGE_WAIT, arrived).await.is_err() {
            tracing::info!(node = %self.links.shared.name(), "joined; the node becomes ready when the cluster's keys have arrived");
        }
    }

    pub(crate) async fn confirm_replicated(
        &self,
        excluded: &[NodeId],
        limit: Duration,
    ) -> Result<(), Unreplicated> {
        let (status, result) = self.hand_off(excluded.to_vec(), limit).await;
        // The handoff of a drain excludes nobody.
        if status.is_draining() && !excluded.is_empty() {
            return Err(Unreplicated::Stopped);
        }
        result
    }

    /// Returns the status at the end of a handoff, and its result.
    async fn hand_off(
        &self,
        excluded: Vec<NodeId>,
        limit: Duration,
    ) -> (Status, Result<(), Unreplicated>) {
        let mut _ticket = None;
        let handoff = async {
            _ticket = Some(self.run(move |task| task.hand_off(excluded)).await);
            self.wait_for(|status| !status.work.is_handing_off).await
        };
        let Ok(status) = timeout(limit, handoff).await else {
            let status = self.links.status.borrow().clone();
            return (status, Err(Unreplicated::Timeout(limit)));
        };
        let result = match status.lifecycle.phase {
            Phase::Stopped => Err(Unreplicated::Stopped),
            _ if status.work.is_replicated => Ok(()),
            _ => Err(Unreplicated::NoMember),
        };
        (status, result)
    }

    /// Hands this node's keys and events to a member before the node moves to another cluster. Returns
    /// false if it is left with [the only copy](Abandoned::has_only_copy) of a write, unless `is_forced`.
    pub(crate) async fn before_change(&self, is_forced: bool) -> bool {
        let (status, result) = self.hand_off(Vec::new(), CHANGE_WAIT).await;
        let error = match result {
            Err(error @ Unreplicated::Timeout(_)) => error,
            Err(error @ Unreplicated::NoMember) if self.count_unreachable().await > 0 => error,
            _ => return true,
        };
        let has_only_copy =
            status.work.owes_writes || (status.is_left_alone && status.work.is_only_copy);
        if has_only_copy && !is_forced {
            return false;
        }
        tracing::warn!(node = %self.links.shared.name(), "abandoned the handoff, so the cluster may miss the latest writes and events: {error}");
        true
    }

    /// Logs a warning if events may be lost because the node stops without a drain.
    pub(crate) async fn report_undrained(&self) {
        if self.drained.initialized() {
            return;
        }
        let Ok(work) = self.run(|task| task.machine.outstanding()).await else {
            return;
        };
        let view = self.links.view();
        let is_owed = work.events > 0 && (view.size() > 1 || view.uncertainty.is_some());
        if is_owed || (work.holds_events && self.count_unreachable().await > 0) {
            lock(&self.links.stats).abandoned += work.events.max(1);
            tracing::warn!(node = %self.links.shared.name(), "the stop without a drain abandoned events that other members may not have received");
        }
    }

    /// The number of unreachable members, or zero if the engine does not answer.
    async fn count_unreachable(&self) -> usize {
        let count = self.links.shared.command(Command::CountUnreachable);
        let count = timeout(BEGIN_WAIT, count).await;
        count.ok().flatten().unwrap_or(0)
    }

    /// Drains the services. `handover` completes when the node's leaders have stepped down. Until then, and
    /// while call handlers run, the node still accepts its own work, except in the last fifth of the drain timeout, which is reserved for
    /// handing off keys and events. Later and concurrent calls return the result of the first.
    pub(crate) async fn drain(&self, handover: impl Future + Send + 'static) -> Abandoned {
        *self.drained.get_or_init(|| self.drain_once(handover)).await
    }

    async fn drain_once(&self, handover: impl Future + Send + 'static) -> Abandoned {
        let deadline = Instant::now() + self.drain_timeout;
        let close_at = deadline - self.drain_timeout / HANDOFF_SHARE;
        let handling = self.links.handling.clone();
        handling.close();
        self.links.handlers.begin_drain();
        let handover = async move { tokio::join!(handover.map(drop), handling.wait()) };
        let (this, mut handover) = (self.clone(), Box::pin(handover));
        let is_handing_over = handover.as_mut().now_or_never().is_none();
        let begin = async move {
            if is_handing_over {
                this.run(|task| task.begin_drain(true)).await?;
                let _ = timeout_at(close_at, handover).await;
            }
            this.run(|task| task.begin_drain(false)).await
        };
        // In a task, so that new work is refused even if the caller goes away.
        let (reply, begun) = tokio::sync::oneshot::channel();
        (self.links.shared.tasks).spawn(begin.map(|begun| drop(reply.send(begun))));
        // The wait is limited because the task may be stuck. It lasts at least `BEGIN_WAIT`, so
        // that the drain begins even with a `drain_timeout` of zero.
        let begun = timeout(self.drain_timeout.max(BEGIN_WAIT), begun).await;
        if matches!(begun, Ok(Ok(Err(ServiceError::Stopped)) | Err(_))) {
            return Abandoned::default();
        }
        // The drain waits for an unreachable member to return only if this node has unreplicated
        // writes or events of its own. It does not wait just to hand over other nodes' data.
        let is_finished = |status: &Status| {
            let left = status.abandoned(0);
            let is_sent = status.is_removed || left.writes + left.events == 0;
            !status.work.is_handing_off && is_sent && left.queries == 0
        };
        let finished = async { tokio::join!(self.wait_for(is_finished), self.links.calls.wait()) };
        let _ = timeout_at(deadline, finished).await;
        let status = self.links.status.borrow().clone();
        let mut abandoned = status.abandoned(self.links.calls.len());
        // No member that keeps running has confirmed the handoff. Even if a stopping member has the
        // data, unreachable members will never get it.
        if !status.work.is_replicated {
            abandoned.unreachable = self.count_unreachable().await;
            abandoned.is_copy_unconfirmed |=
                abandoned.unreachable > 0 || (status.is_uncertain && status.work.holds_events);
            abandoned.has_only_copy = status.work.owes_writes
                && (abandoned.unreachable > 0 || status.work.is_handing_off || status.is_removed);
        }
        if abandoned != Abandoned::default() {
            let count = abandoned.writes + abandoned.events + abandoned.queries + abandoned.calls;
            lock(&self.links.stats).abandoned += count.max(1);
            tracing::warn!(node = %self.links.shared.name(), "the drain {abandoned}");
        }
        abandoned
    }

    /// Also returns when the node has stopped.
    pub(super) async fn wait_for(&self, mut condition: impl FnMut(&Status) -> bool) -> Status {
        let mut status = self.links.status.subscribe();
        let is_met =
            |status: &Status| condition(status) || status.lifecycle.phase == Phase::Stopped;
        let status = status.wait_for(is_met).await;
        status.expect("`links` holds the sender").clone()
    }
}

impl Status {
    pub(super) fn is_draining(&self) -> bool {
        self.lifecycle.phase == Phase::Draining
    }

    /// What the node would abandon if it stopped now. The writes and events of a cluster's last member
    /// do not count, because there is nobody to send them to.
    fn abandoned(&self, calls: usize) -> Abandoned {
        let is_owed = self.has_members && !self.work.is_replicated;
        Abandoned {
            writes: if is_owed { self.work.writes } else { 0 },
            events: if is_owed { self.work.events } else { 0 },
            queries: self.work.queries as u64,
            calls: calls as u64,
            is_copy_unconfirmed: self.work.is_handing_off || self.work.is_only_copy,
            unreachable: 0,
            has_only_copy: false,
        }
    }
}

impl fmt::Display for Abandoned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = [
            (self.writes, "writes"),
            (self.events, "events"),
            (self.queries, "queries"),
            (self.calls, "calls"),
        ];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        let counts = Vec::from_iter(counts.map(|(count, what)| format!("{what}: {count}")));
        match counts.is_empty() {
            false => write!(f, "abandoned work ({})", counts.join(", "))?,
            true if self.is_copy_unconfirmed => f.write_str("abandoned its handoff")?,
            true => f.write_str("abandoned nothing")?,
        }
        if self.unreachable > 0 {
            write!(f, " with {} of its members unreachable", self.unreachable)?;
        }
        if self.is_copy_unconfirmed || self.writes > 0 {
            f.write_str(
                ": this node may have the only copy of some keys or events, so keep its data directory",
            )?;
        }
        Ok(())
    }
}
