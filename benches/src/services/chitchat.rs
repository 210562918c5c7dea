//! Measures how fast a key spreads among chitchat nodes in one process, from the write to each
//! node's listener.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use chitchat::spawn_chitchat;
use chitchat::transport::UdpTransport;
use tokio::time::sleep;

use super::Scale;
use super::arrivals::Arrivals;
use crate::{chitchat_config, harness};

pub(super) async fn measure(scale: &Scale) -> anyhow::Result<Vec<Duration>> {
    let address = |n: usize| SocketAddr::from((harness::address(n), 7946));
    let (arrivals, mut nodes) = (Arrivals::new(scale.key_nodes), Vec::new());
    for n in 0..scale.key_nodes {
        let config = chitchat_config::new(n, address(n), vec![address(0).to_string()]);
        let node = spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
        let observer = arrivals.observer(n);
        let state = node.chitchat();
        let listener = state
            .lock()
            .await
            .subscribe_event("", move |change| observer.saw(change.key));
        listener.forever();
        nodes.push(node);
    }
    for node in &nodes {
        while node.chitchat().lock().await.live_nodes().count() < scale.key_nodes {
            sleep(Duration::from_millis(100)).await;
        }
    }
    let send = async |node: usize, key: &str| {
        let sent = Instant::now();
        nodes[node]
            .chitchat()
            .lock()
            .await
            .self_node_state()
            .set(key, "value");
        Ok(Some(sent))
    };
    let rounds = arrivals.rounds(scale, send).await;
    nodes.iter().for_each(chitchat::ChitchatHandle::abort);
    rounds
}
