//! The guard that a leader holds.

use std::fmt;
use std::time::Duration;

use convoke_core::voting::ElectionName;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::host::runtime::clock::Awake;

/// The lease of one election, from [`Node::campaign`](crate::Node::campaign).
///
/// The node renews it in the background. Dropping the guard resigns, and another node may lead at
/// once, so stop the work first.
#[derive(Debug)]
#[must_use = "dropping the guard resigns"]
pub struct Leadership {
    name: ElectionName,
    grant: Grant,
    awake: Awake,
    term: watch::Receiver<Term>,
    /// Dropping this sender resigns. Sending on it abandons the lease.
    abandon: oneshot::Sender<()>,
}

/// Identifies a grant.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grant {
    pub(super) token: u64,
    pub(super) key: u64,
}

/// The state of a lease, as of its last renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Term {
    pub(super) until: Instant,
    pub(super) loss: Option<Loss>,
}

/// Why a node no longer leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Loss {
    /// The lease was not renewed in time, or the host was suspended or paused. Another node may lead now.
    Expired,
    /// The node is [draining](crate::Node::drain). It keeps the lease until the guard is dropped,
    /// for at most the drain timeout.
    Draining,
    /// The node is [leaving](crate::Node::leave) its cluster or [joining](crate::Node::join) another,
    /// and waits as it does in a drain.
    Leaving,
    /// The node has moved to another cluster or was removed from its own, or its cluster has merged
    /// with one that gave a higher token.
    ClusterChanged,
    /// The node has stopped. No other node leads before [`Leadership::remaining`] has passed.
    Stopped,
    /// The node is in [maintenance](crate::Node::enable_maintenance), and waits as it does in a drain.
    /// A new campaign waits until the maintenance ends.
    Maintenance,
}

impl Leadership {
    pub(super) fn new(
        name: ElectionName,
        grant: Grant,
        awake: Awake,
        term: watch::Receiver<Term>,
        abandon: oneshot::Sender<()>,
    ) -> Self {
        Self {
            name,
            grant,
            awake,
            term,
            abandon,
        }
    }

    /// The election.
    pub fn name(&self) -> &ElectionName {
        &self.name
    }

    /// The fencing token: larger than that of every earlier grant for this name. Tokens are not
    /// consecutive.
    pub fn token(&self) -> u64 {
        self.grant.token
    }

    /// A random number that only this node and the voters know. Keep it with the token to
    /// [release](crate::Node::release) the grant after the node has crashed and restarted.
    pub fn key(&self) -> u64 {
        self.grant.key
    }

    /// Whether this node leads now. It reads the clock, so it is right even if the node's tasks are
    /// stalled.
    pub fn is_valid(&self) -> bool {
        self.loss().is_none()
    }

    /// For how long from now no other node can lead. The node renews the lease after each third of
    /// its length, which resets this time to nine tenths of the lease.
    pub fn remaining(&self) -> Duration {
        let until = self.term.borrow().until;
        match self.awake.has_slept() {
            true => Duration::ZERO,
            false => until.saturating_duration_since(Instant::now()),
        }
    }

    /// Waits until the node no longer leads, or is asked to hand over. Cancel safe.
    pub async fn lost(&self) -> Loss {
        loop {
            let next = self.renewed();
            match self.loss() {
                Some(loss) => return loss,
                None => next.await,
            }
        }
    }

    /// Waits for the first renewal or loss after this call. Returns at once if no time remains.
    /// Cancel safe.
    pub fn renewed(&self) -> impl Future<Output = ()> + Send + use<> {
        let (mut term, remaining) = (self.term.clone(), self.remaining());
        let is_last = term.has_changed().is_err();
        let end = Instant::now() + remaining;
        term.mark_unchanged();
        async move {
            match is_last {
                true => tokio::time::sleep_until(end).await,
                false => drop(tokio::time::timeout_at(end, term.changed()).await),
            }
        }
    }

    /// Releases the lease as dropping the guard does, and waits until the node has sent the release.
    pub async fn resign(self) {
        let Self {
            mut term, abandon, ..
        } = self;
        drop(abandon);
        while term.changed().await.is_ok() {}
    }

    /// Stops renewing the lease without releasing it. Use this if you cannot be sure that the work
    /// has stopped. No other node leads before [`Leadership::remaining`] has passed.
    pub fn abandon(self) {
        // An error means that the lease is no longer renewed anyway.
        let _ = self.abandon.send(());
    }

    fn loss(&self) -> Option<Loss> {
        let has_stopped = self.term.has_changed().is_err();
        let loss = self.term.borrow().loss;
        let loss = loss.or(has_stopped.then_some(Loss::Stopped));
        loss.or_else(|| self.remaining().is_zero().then_some(Loss::Expired))
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Expired => "the lease was not renewed in time",
            Self::Draining => "this node is draining",
            Self::Leaving => "this node is leaving its cluster",
            Self::ClusterChanged => "this node's cluster has changed",
            Self::Maintenance => "this node is in maintenance",
            Self::Stopped => "this node has stopped",
        })
    }
}
