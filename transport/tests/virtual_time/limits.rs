//! The limits on handshakes, connections and messages.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use convoke::identity::{GOSSIP_ALPN, RPC_ALPN};
use convoke::testing::Host;
use convoke::{Node, Secret, TlsIdentity};
use convoke_core::message::{Message, Ping};
use convoke_core::{Packet, codec};
use quinn::Connection;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::common::*;

fn ports(node: &Node) -> [(&'static [u8], SocketAddr); 2] {
    [
        (GOSSIP_ALPN, node.gossip_address()),
        (RPC_ALPN, node.rpc_address()),
    ]
}

async fn connect(host: &Host, as_name: &str, (alpn, to): (&[u8], SocketAddr)) -> Connection {
    let config = identity(host, as_name).client_config(alpn);
    client(host)
        .connect_with(config, to, "any")
        .unwrap()
        .await
        .unwrap()
}

#[tokio::test(start_paused = true)]
async fn handshakes_without_credentials_cause_no_suspicion_and_a_member_still_joins() {
    const HANDSHAKES: u64 = 400;
    let (cluster, nodes) = apart(3, |options| options.limits.handshakes = 32).await;
    join_to_first(&nodes[..2]).await;
    // Handshakes take no virtual CPU time, so only the round trip bounds their rate.
    cluster.faults().set_delay(ms(20));

    let stranger = TlsIdentity::new(&name("x@127.0.0.1"), &Secret::generate()).unwrap();
    let (attempts, mut flood) = (Arc::new(AtomicU64::new(0)), JoinSet::new());
    for (alpn, to) in ports(&nodes[0]) {
        // The flood shares its source address with the node that will join.
        let endpoint = client(&cluster[2]);
        for _ in 0..48 {
            let (endpoint, config, attempts) = (
                endpoint.clone(),
                stranger.client_config(alpn),
                attempts.clone(),
            );
            flood.spawn(async move {
                while attempts.fetch_add(1, Relaxed) < 250 * HANDSHAKES {
                    let connecting = endpoint.connect_with(config.clone(), to, "any").unwrap();
                    let outcome = timeout(Duration::from_millis(500), connecting).await;
                    assert!(!matches!(outcome, Ok(Ok(_))));
                }
            });
        }
    }
    until(secs(3), "both ports have applied their limits", || {
        let stats = nodes[0].stats();
        let ports = [&stats.gossip_limits, &stats.rpc_limits];
        assert!(
            ports.iter().all(|port| port.handshakes_open <= 32),
            "{stats:?}"
        );
        let applied = ports
            .iter()
            .all(|port| port.retries > 0 && port.handshakes_ignored > 0);
        (!applied || attempts.load(Relaxed) < HANDSHAKES).then(|| format!("{stats:?}"))
    })
    .await;

    within(ms(500), nodes[2].join(&address(&nodes[0])))
        .await
        .unwrap();
    converged(ms(100), &nodes).await;
    let answers = nodes[2].fingerprints(secs(10)).await;
    assert!(
        answers.iter().all(|(_, answer)| answer.is_ok()),
        "{answers:?}"
    );
    assert!(
        flood.try_join_next().is_none(),
        "the flood lasted throughout"
    );
    flood.shutdown().await;

    until(ms(100), "no handshake is left", || {
        let stats = nodes[0].stats();
        let open = stats.gossip_limits.handshakes_open + stats.rpc_limits.handshakes_open;
        (open > 0).then(|| format!("{stats:?}"))
    })
    .await;
    for stats in nodes.iter().map(Node::stats) {
        assert!(
            stats
                .events
                .iter()
                .any(|count| count == ("member_suspected", 0)),
            "{stats:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn connections_beyond_the_share_of_a_source_are_closed_and_counted() {
    let (cluster, nodes) = fleet(1, |options| options.limits.connections_per_source = 2).await;
    let node = &nodes[0];
    for port in ports(node) {
        let mut closing = JoinSet::new();
        for peer in ["p@h", "q@h", "r@h"] {
            let connection = connect(&cluster[0], peer, port).await;
            closing.spawn(async move { connection.closed().await.to_string() });
        }
        let reason = within(ms(100), closing.join_next()).await.unwrap().unwrap();
        assert!(reason.contains("limits.connections_per_source"), "{reason}");
    }
    let stats = node.stats();
    assert_eq!(
        [stats.gossip_limits, stats.rpc_limits].map(|port| port.connections_refused),
        [1, 1]
    );
}

#[tokio::test(start_paused = true)]
async fn excess_gossip_is_dropped_and_excess_requests_are_delayed() {
    let (cluster, nodes) = fleet(1, |options| options.limits.messages_per_peer = 5).await;
    let node = &nodes[0];
    let [gossip, rpc] = ports(node);

    let connection = connect(&cluster[0], "p@h", gossip).await;
    until(
        ms(100),
        "packets are dropped before they are decoded",
        || {
            (0..20).for_each(|_| connection.send_datagram(vec![9].into()).unwrap());
            let stats = node.stats();
            (stats.gossip_limits.messages_limited <= stats.malformed).then(|| format!("{stats:?}"))
        },
    )
    .await;

    let (connection, mut answers) = (connect(&cluster[0], "p@h", rpc).await, Vec::new());
    for _ in 0..12 {
        let (mut send, receive) = connection.open_bi().await.unwrap();
        send.write_all(&[0]).await.unwrap();
        send.finish().unwrap();
        answers.push(receive);
    }
    for mut answer in answers {
        assert_eq!(
            answer.read_to_end(100).await.unwrap()[0],
            1,
            "a fingerprint"
        );
    }
    assert!(node.stats().rpc_limits.messages_limited > 0);
}

/// Each further connection is newer than the last probe, as those of leader watchers are.
#[tokio::test(start_paused = true)]
async fn a_full_pool_keeps_the_connections_to_the_ring_neighbors() {
    let (cluster, nodes) = fleet(3, |options| options.limits.connections_per_source = 2000).await;
    let (gossip, mut watchers) = (ports(&nodes[0])[0], Vec::new());
    let dials = || nodes.iter().map(|node| node.stats().dials).sum::<u64>();
    let mut add = async |count| {
        let names: Vec<_> = (0..count)
            .map(|n| format!("w{}@h", watchers.len() + n))
            .collect();
        for names in names.chunks(50) {
            let batch = names.iter().map(|name| connect(&cluster[1], name, gossip));
            watchers.extend(futures_util::future::join_all(batch).await);
        }
        tokio::time::sleep(secs(3)).await;
        let ping = Packet {
            cluster: nodes[0].view().cluster_id().tag(),
            identity: Default::default(),
            fingerprint: nodes[0].view().fingerprint(),
            messages: [Message::Ping(Ping::new(Default::default(), None))]
                .into_iter()
                .collect(),
        };
        for watcher in &watchers {
            // Those that were evicted fail.
            let _ = watcher.send_datagram(codec::encode(&ping).into());
        }
    };
    add(1020).await;
    let before = dials();
    add(20).await;
    assert_eq!((dials(), nodes[0].stats().connections), (before, 1024));
}
