//! Clusters that are joined by hand, and raw sockets on their hosts.
//!
//! The limit of a wait is about twice the longest time of many runs, so a test fails if the product gets slower.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

mod log;
#[path = "../../shared/mod.rs"]
mod shared;

use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use convoke::testing::{Cluster, Host};
use convoke::{Node, Options, TlsIdentity};
use quinn::udp::Transmit;
use quinn::{AsyncUdpSocket, Endpoint, EndpointConfig, ServerConfig, TokioRuntime};

pub(crate) use self::log::{Log, log_to};
pub(crate) use self::shared::*;

/// The timeout of a call, a query or a request that should succeed.
pub(crate) const TIMEOUT: Duration = secs(1);
/// A timeout that no test reaches.
pub(crate) const NEVER: Duration = secs(600);

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// The seeds of a test's `count` random histories. Each `TESTS_SEED` has its own.
pub(crate) fn history_seeds(count: u64) -> Range<u64> {
    let seed = std::env::var("TESTS_SEED").map_or(0, |it| it.parse::<u64>().unwrap());
    seed * count..(seed + 1) * count
}

/// Whether this is `tests/run --long`.
pub(crate) fn is_long() -> bool {
    std::env::var_os("TESTS_LONG").is_some_and(|value| value == "1")
}

/// Hosts without discovery, on which no node runs yet.
pub(crate) fn hosts(size: usize) -> Cluster {
    let cluster = Cluster::new(size);
    cluster.set_seeds([]);
    cluster
}

/// Starts a node on every host, and joins none of them.
pub(crate) async fn apart(size: usize, change: impl Fn(&mut Options)) -> (Cluster, Vec<Node>) {
    let cluster = hosts(size);
    cluster.configure(change);
    cluster.start().await.unwrap();
    let nodes = cluster.nodes();
    (cluster, nodes)
}

/// Joins the nodes to the first, and waits for convergence.
pub(crate) async fn join_to_first(nodes: &[Node]) {
    for (members, node) in nodes.iter().enumerate().skip(1) {
        // A longer list is read from other members than the seed, which can take several tries.
        let limit = ms(if members < 64 { 100 } else { 400 });
        within(limit, node.join(&address(&nodes[0]))).await.unwrap();
    }
    converged(ms(500), nodes).await;
}

/// A converged cluster of nodes without data directories.
pub(crate) async fn fleet(size: usize, change: impl Fn(&mut Options)) -> (Cluster, Vec<Node>) {
    let (cluster, nodes) = apart(size, |options| {
        options.data_dir = None;
        change(options);
    })
    .await;
    join_to_first(&nodes).await;
    (cluster, nodes)
}

/// A converged cluster of voters with data directories.
pub(crate) async fn stored_fleet(size: usize) -> (Cluster, Vec<Node>) {
    let (cluster, nodes) = apart(size, |_| ()).await;
    join_to_first(&nodes).await;
    voted(ms(100), &nodes).await;
    (cluster, nodes)
}

/// Kills the host's node if it still runs, and starts the next one.
pub(crate) async fn restart(host: &Host) -> Node {
    host.kill().await;
    host.start().await.unwrap()
}

pub(crate) fn data_dir(host: &Host) -> PathBuf {
    host.options().data_dir.unwrap()
}

/// Credentials for this name, from the cluster's secret.
pub(crate) fn identity(host: &Host, text: &str) -> TlsIdentity {
    TlsIdentity::new(&name(text), &host.options().secret).unwrap()
}

pub(crate) fn bind(host: &Host, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>> {
    host.options().network.bind(address)
}

/// A socket on a free port of this host.
pub(crate) fn socket(host: &Host) -> Arc<dyn AsyncUdpSocket> {
    bind(host, host.address()).unwrap()
}

pub(crate) fn send(socket: &dyn AsyncUdpSocket, destination: SocketAddr, contents: &[u8]) {
    let datagram = Transmit {
        destination,
        ecn: None,
        contents,
        segment_size: None,
        src_ip: None,
    };
    socket.try_send(&datagram).unwrap();
}

/// A plain QUIC endpoint on a free port of this host.
pub(crate) fn endpoint(
    host: &Host,
    config: EndpointConfig,
    server: Option<ServerConfig>,
) -> Endpoint {
    Endpoint::new_with_abstract_socket(config, server, socket(host), Arc::new(TokioRuntime))
        .unwrap()
}

pub(crate) fn client(host: &Host) -> Endpoint {
    endpoint(host, EndpointConfig::default(), None)
}
