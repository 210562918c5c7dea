//! Starts nodes on loopback, with addresses and timers that other tests and a busy machine cannot disturb.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

#[path = "../../shared/mod.rs"]
mod shared;

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use convoke::{EngineConfig, Node, Options, Secret};

pub(crate) use self::shared::*;

/// The limit of every wait. It only ends a stuck test: speed is asserted in virtual time.
pub(crate) const PATIENCE: Duration = Duration::from_secs(180);

/// A loopback address that no other test of this process or of a neighboring one uses.
pub(crate) fn own_ip() -> IpAddr {
    static TAKEN: AtomicUsize = AtomicUsize::new(1);
    let host = u8::try_from(TAKEN.fetch_add(1, Ordering::Relaxed)).unwrap();
    let [.., high, low] = std::process::id().to_be_bytes();
    IpAddr::from([127, 128 + high % 127, low, host])
}

/// Timeouts that outlast every wait, so that only a closed port makes a member fail.
pub(crate) fn patient() -> EngineConfig {
    EngineConfig {
        suspicion_min: 4 * PATIENCE,
        suspicion_max: 16 * PATIENCE,
        join_timeout: PATIENCE,
        ..EngineConfig::local()
    }
}

/// Options for a [patient] node with its own address. Its ports are below the ephemeral range, so they
/// stay free after it ends.
pub(crate) fn options(local_part: &str, secret: &Secret) -> Options {
    let ip = own_ip();
    Options {
        listen: Some(SocketAddr::new(ip, 14_370)),
        rpc_listen: Some(SocketAddr::new(ip, 15_370)),
        engine: patient(),
        ..Options::new(name(&format!("{local_part}@{ip}")), secret.clone())
    }
}

/// Starts `size` nodes, joins them to the first, and waits for convergence.
pub(crate) async fn fleet(size: usize, mut change: impl FnMut(&mut Options)) -> Vec<Node> {
    let secret = Secret::generate();
    let mut nodes = Vec::new();
    for at in 0..size {
        let mut options = options(&format!("n{at}"), &secret);
        change(&mut options);
        nodes.push(Node::start(options).await.unwrap());
    }
    for node in &nodes[1..] {
        node.join(&address(&nodes[0])).await.unwrap();
    }
    converged(PATIENCE, &nodes).await;
    nodes
}
