//! Finds a node's index by its address or its id.
//!
//! Neither is unique over a whole run: hosts swap addresses, and a replaced node may reuse a name.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::net::SocketAddr;

use super::transport::PairHasher;
use crate::model::id_map::IdHasher;
use crate::model::name::NodeId;

#[derive(Debug, Default)]
pub(super) struct Directory {
    addresses: HashMap<SocketAddr, usize, BuildHasherDefault<PairHasher>>,
    numbers: HashMap<NodeId, Vec<usize>, BuildHasherDefault<IdHasher>>,
}

impl Directory {
    pub(super) fn add(&mut self, id: NodeId, number: usize) {
        self.numbers.entry(id).or_default().push(number);
    }

    /// The indices of the nodes with this id.
    pub(super) fn numbers_of(&self, id: NodeId) -> &[usize] {
        self.numbers.get(&id).map_or(&[], Vec::as_slice)
    }

    /// Gives an address to a node. Returns the node that claimed it before.
    pub(super) fn claim(&mut self, address: SocketAddr, number: usize) -> Option<usize> {
        self.addresses.insert(address, number)
    }

    /// The node that last claimed an address. It may have moved since.
    pub(super) fn claimant(&self, address: SocketAddr) -> Option<usize> {
        self.addresses.get(&address).copied()
    }
}
