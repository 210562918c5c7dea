//! A node's registration while the network of a three-member etcd is cut. Over TLS, etcd reports
//! errors inside streams.

use convoke_tests::server::Etcd;
use convoke_tests::{Cut, Network, Node, eventually};

use super::clusters::over_tls;

/// Starts a node that, like a resting one, has no periodic lookup during the test.
fn start(network: &Network, etcd: &Etcd, ttl: &str) -> Node {
    over_tls(etcd, network.launch(4))
        .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "1h")
        .env("CONVOKE_CLUSTER_ETCD_NODE_TTL", ttl)
        .start()
}

/// Waits until one of `members` has received such a stream, and returns that member.
fn member_with(etcd: &Etcd, stream: &str, members: &[usize]) -> usize {
    eventually(&format!("a {stream} stream at one of {members:?}"), || {
        let used = members.iter().find(|&&n| etcd.calls(n, stream) > 0);
        used.copied().ok_or("none has one".into())
    })
}

#[test]
fn both_streams_leave_a_member_without_a_leader() {
    let network = Network::new(4);
    let etcd = Etcd::start_three_tls(&network);
    let _node = start(&network, &etcd, "24s");
    let used = member_with(&etcd, "LeaseKeepAlive", &[0, 1, 2]);
    let (leases, others) = (etcd.leases(used), [(used + 1) % 3, (used + 2) % 3]);
    let host = used as u8 + 1;
    network.cut(&Cut::between(&(host..=host), &(1..=3)));
    member_with(&etcd, "Watch", &others);
    let next = member_with(&etcd, "LeaseKeepAlive", &others);
    assert_eq!(etcd.leases(next), leases, "the node keeps its lease");
}

#[test]
fn a_lost_registration_raises_discovery_failing_until_it_is_regained() {
    let network = Network::new(4);
    let etcd = Etcd::start_three_tls(&network);
    let node = start(&network, &etcd, "4s");
    let wait_for_keys = |count: usize| {
        eventually(&format!("etcd has {count} keys"), || {
            let keys = etcd.keys("");
            (keys.len() == count).ok_or(format!("{keys:?}"))
        });
    };
    wait_for_keys(1);
    network.cut(&Cut::between(&(4..=4), &(1..=3)));
    node.wait_for_status_line(&["discovery_failing", "not renewed within its TTL"]);
    network.mend();
    node.wait_for_log(&["registration has expired"]);
    wait_for_keys(1);
    node.wait_for_metric("convoke_discovery_failing", 0..=0);
}
