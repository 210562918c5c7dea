//! Whether a seed runs.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;

use convoke_core::{Host, NodeId};

use super::Target;
use super::table::SeedTable;
use crate::net::peer::Peer;
use crate::view::{MemberView, View};

/// Finds seeds among the running members of a view.
pub(crate) struct Running<'a> {
    view: &'a View,
    seeds: &'a SeedTable,
    /// Built only for a seed whose node is not where it last answered.
    by_address: OnceCell<HashMap<SocketAddr, &'a MemberView>>,
    /// The host names and gossip ports. Built only for a host name that does not resolve.
    endpoints: OnceCell<HashSet<(String, u16)>>,
}

impl<'a> Running<'a> {
    pub(crate) fn new(view: &'a View, seeds: &'a SeedTable) -> Self {
        Self {
            view,
            seeds,
            by_address: OnceCell::new(),
            endpoints: OnceCell::new(),
        }
    }

    /// The running member that a seed stands for without a lookup.
    pub(crate) fn member(&self, seed: &Target) -> Option<&'a MemberView> {
        match seed {
            Target::Peer(Peer::Address(address)) => self.at(*address, self.seeds.node_at(*address)),
            Target::Peer(Peer::Name(name)) | Target::NameAt(name, _) | Target::Word(name) => {
                self.view.running_member(name)
            }
            Target::Domain(..) => None,
        }
    }

    /// Whether a running member is named after the seed's host, and has its port.
    pub(crate) fn has_host_of(&self, seed: &Target) -> bool {
        let Some((Host::Domain(host), port)) = seed.endpoint() else {
            return false;
        };
        let endpoint = |member: &MemberView| match member.name.host() {
            Host::Domain(host) if member.state.is_running() => Some((host, member.address.port())),
            _ => None,
        };
        let all = || self.view.members.unordered().filter_map(endpoint).collect();
        self.endpoints.get_or_init(all).contains(&(host, port))
    }

    /// The running member that advertises an address, or else the `node` that was found there. That one is
    /// behind NAT, or has moved.
    pub(super) fn at(&self, address: SocketAddr, node: Option<NodeId>) -> Option<&'a MemberView> {
        let found = node.and_then(|id| self.view.members.by_id(id));
        let found = found.filter(|it| it.state.is_running());
        if found.is_some_and(|it| it.address == address) {
            return found;
        }
        let by_address = self.by_address.get_or_init(|| {
            let running = self
                .view
                .members
                .unordered()
                .filter(|it| it.state.is_running());
            running.map(|it| (it.address, it)).collect()
        });
        by_address.get(&address).copied().or(found)
    }
}
