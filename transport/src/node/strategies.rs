//! Discovery strategies, for [`Node::start_discovering`](crate::Node::start_discovering).
//!
//! This module re-exports `convoke-discovery`. [`Static`] is always available; the Cargo features
//! `dns`, `mcast`, `etcd`, `k8s` and `epmd` add the others.

pub use convoke_discovery::*;

pub use crate::node::discovery::Discovery;
pub use crate::node::discovery::seed_list::SeedList;

/// The key that authenticates the multicast beacons of a cluster, as the `convoke` agent derives it.
#[cfg(feature = "mcast")]
pub fn beacon_key(secret: &crate::secret::Secret) -> BeaconKey {
    BeaconKey::new(&secret.derive_key("mcast discovery"))
}
