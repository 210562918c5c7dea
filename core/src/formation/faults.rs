//! Seeds that must not be joined: members of another cluster, and processes with the local name.
//!
//! A node whose seeds lie in two clusters would carry keys between the clusters, or merge them if
//! they have the same id. So a node that has seeds in its own cluster declines a grant from another
//! cluster, unless:
//!
//! - it knows a member of the other cluster, so that cluster split from its own or replaced it; or
//! - it founded its cluster because its seeds led to none, and those seeds now lead to the other one.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::LISTED_FOR;
use super::requests::missing;
use crate::context::Context;
use crate::hazard::Hazard;
use crate::local::History;
use crate::member::Profile;
use crate::message::{Contact, JoinGranted};
use crate::name::NodeName;
use crate::output::Target;
use crate::time::Instant;

/// A foreign seed is reported only if it is still foreign after this time, because seeds also look
/// foreign while two clusters merge.
const REPORT_AFTER: Duration = Duration::from_secs(2);
/// Maximum number of foreign seeds that are remembered.
const FOREIGN_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct SeedFaults {
    /// When discovery last named another member of the local cluster.
    own_listed: Option<Instant>,
    /// When each foreign seed was first and last found in another cluster.
    foreign: BTreeMap<NodeName, (Instant, Instant)>,
    /// The address of a process with the local name, and when it was last found.
    same_name: Option<(SocketAddr, Instant)>,
}

impl SeedFaults {
    pub(super) fn on_own_seed(&mut self, now: Instant) {
        self.own_listed = Some(now);
    }

    pub(super) fn on_same_name(&mut self, now: Instant, address: SocketAddr) {
        let known = self.same_name.map(|(address, _)| address);
        self.same_name = Some((known.unwrap_or(address), now));
    }

    /// Records a seed of another cluster, if the local cluster has seeds too.
    pub(super) fn on_foreign_seed(&mut self, now: Instant, seed: &NodeName) {
        let has_room = self.foreign.len() < FOREIGN_MAX || self.foreign.contains_key(seed);
        if self.own_listed.is_some() && has_room {
            self.foreign.entry(seed.clone()).or_insert((now, now)).1 = now;
        }
    }

    /// Whether to decline a grant that discovery obtained. `is_listed` is true if the local node's own
    /// discovery named the seed. `is_early` is true if discovery may not have named all seeds yet.
    pub(super) fn declines(
        &self,
        cx: &Context<'_>,
        seed: &Contact,
        granted: &JoinGranted,
        is_listed: bool,
        is_early: bool,
    ) -> bool {
        let is_bound = match cx.local.history() {
            History::None | History::Unvoted => false,
            History::Founded => !is_listed,
            History::Joined => true,
        };
        // Clusters with the same name may share an id. A seed with the local id counts as a
        // separate cluster only if it has peers and quorum, or is already known as foreign.
        let is_cluster = granted.cluster != cx.local.cluster()
            || (granted.quorum && granted.size > 1)
            || self.foreign.contains_key(&seed.name);
        is_bound
            && is_cluster
            && (self.own_listed.is_some() || (is_early && cx.roster.has_unseen()))
            && !granted.members.iter().any(|member| is_known(cx, member))
    }

    pub(super) fn sweep(&mut self, cx: &Context<'_>) {
        let is_recent = |at: Instant| cx.now.since(at) < LISTED_FOR;
        self.own_listed.take_if(|at| !is_recent(*at));
        self.same_name.take_if(|(_, at)| !is_recent(*at));
        self.foreign
            .retain(|seed, (_, last)| is_recent(*last) && !cx.roster.is_present(seed.id()));
    }

    pub(super) fn hazards(&self) -> impl Iterator<Item = Hazard> {
        let mut foreign = self.foreign.iter();
        let lasting = foreign.find(|(_, (first, last))| last.since(*first) >= REPORT_AFTER);
        let foreign = lasting.map(|(seed, _)| Hazard::ForeignSeed(seed.clone()));
        let same_name = self.same_name.map(|(at, _)| Hazard::NameInUse(at));
        foreign.into_iter().chain(same_name)
    }
}

/// Whether another node is or was a member, or has taken the address of a missing member.
fn is_known(cx: &Context<'_>, node: &Profile) -> bool {
    let id = node.id();
    id != cx.me
        && (cx.roster.member(id).is_some()
            || cx.roster.acquaintance(id).is_some()
            || missing(cx, &Target::Address(node.address)).is_some())
}
