//! The limits on handshakes, connections and messages, on loopback.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use convoke::identity::{GOSSIP_ALPN, RPC_ALPN};
use convoke::security::Limits;
use convoke::{EngineConfig, Identity, Node, Options, Secret};
use quinn::{Connection, Endpoint};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::common::{PATIENCE, address, converged, name, options, until};

fn client() -> Endpoint {
    Endpoint::client(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap()
}

async fn start(text: &str, secret: &Secret, limits: Limits) -> Node {
    // Long enough that a busy test machine causes no suspicion.
    let engine = EngineConfig {
        probe_timeout_min: Duration::from_secs(1),
        probe_timeout_max: Duration::from_secs(1),
        ..EngineConfig::lan()
    };
    Node::start(Options {
        limits,
        engine,
        ..options(text, secret)
    })
    .await
    .unwrap()
}

fn ports(node: &Node) -> [(&'static [u8], SocketAddr); 2] {
    [
        (GOSSIP_ALPN, node.gossip_address()),
        (RPC_ALPN, node.rpc_address()),
    ]
}

async fn connect(secret: &Secret, as_name: &str, (alpn, to): (&[u8], SocketAddr)) -> Connection {
    let config = Identity::new(&name(as_name), secret)
        .unwrap()
        .client_config(alpn);
    client()
        .connect_with(config, to, "any")
        .unwrap()
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handshakes_without_credentials_cause_no_suspicion_and_a_member_still_joins() {
    const HANDSHAKES: u64 = 400;
    let secret = Secret::generate();
    let limits = Limits {
        handshakes: 32,
        ..Limits::default()
    };
    let mut nodes = vec![start("a@127.0.0.1", &secret, limits).await];
    nodes.push(start("b@127.0.0.1", &secret, limits).await);
    nodes[1].join(&address(&nodes[0])).await.unwrap();

    let stranger = Identity::new(&name("x@127.0.0.1"), &Secret::generate()).unwrap();
    let (attempts, mut flood) = (Arc::new(AtomicU64::new(0)), JoinSet::new());
    for (alpn, to) in ports(&nodes[0]) {
        let endpoint = client();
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
    until("both ports have applied their limits", || {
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
    nodes.push(start("c@127.0.0.1", &secret, limits).await);
    nodes[2].join(&address(&nodes[0])).await.unwrap();
    converged(&nodes).await;
    let answers = nodes[2].fingerprints(PATIENCE).await;
    assert!(
        answers.iter().all(|(_, answer)| answer.is_ok()),
        "{answers:?}"
    );
    assert!(
        flood.try_join_next().is_none(),
        "the flood lasted throughout"
    );
    flood.shutdown().await;

    until("no handshake is left", || {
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

#[tokio::test]
async fn connections_beyond_the_share_of_a_source_are_closed_and_counted() {
    let secret = Secret::generate();
    let limits = Limits {
        connections_per_source: 2,
        ..Limits::default()
    };
    let node = start("a@127.0.0.1", &secret, limits).await;
    for port in ports(&node) {
        let mut closing = JoinSet::new();
        for peer in ["p@h", "q@h", "r@h"] {
            let connection = connect(&secret, peer, port).await;
            closing.spawn(async move { connection.closed().await.to_string() });
        }
        let reason = timeout(PATIENCE, closing.join_next())
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        assert!(reason.contains("limits.connections_per_source"), "{reason}");
    }
    let stats = node.stats();
    assert_eq!(
        [stats.gossip_limits, stats.rpc_limits].map(|port| port.connections_refused),
        [1, 1]
    );
}

#[tokio::test]
async fn excess_gossip_is_dropped_and_excess_requests_are_delayed() {
    let secret = Secret::generate();
    let limits = Limits {
        messages_per_peer: 5,
        ..Limits::default()
    };
    let node = start("a@127.0.0.1", &secret, limits).await;
    let [gossip, rpc] = ports(&node);

    let connection = connect(&secret, "p@h", gossip).await;
    until("packets are dropped before they are decoded", || {
        (0..20).for_each(|_| connection.send_datagram(vec![9].into()).unwrap());
        let stats = node.stats();
        (stats.gossip_limits.messages_limited <= stats.malformed).then(|| format!("{stats:?}"))
    })
    .await;

    let (connection, mut answers) = (connect(&secret, "p@h", rpc).await, Vec::new());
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
