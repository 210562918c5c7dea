//! A key among chitchat nodes in one process, from the write to each node's listener.

use std::io::{self, Error};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use chitchat::spawn_chitchat;
use chitchat::transport::UdpTransport;
use convoke_benches::chitchat_config;
use tokio::time::sleep;

use crate::arrivals::Arrivals;
use crate::keys::NODES;

pub(crate) async fn measure() -> io::Result<Vec<Duration>> {
    let address = |n: usize| SocketAddr::from((Ipv4Addr::new(127, 78, 1, n as u8 + 1), 7946));
    let (arrivals, mut nodes) = (Arrivals::new(NODES), Vec::new());
    for n in 0..NODES {
        let config = chitchat_config::new(n, address(n), vec![address(0).to_string()]);
        let node = spawn_chitchat(config, Vec::new(), &UdpTransport).await;
        let node = node.map_err(Error::other)?;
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
        while node.chitchat().lock().await.live_nodes().count() < NODES {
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
    let rounds = arrivals.rounds(send).await;
    nodes.iter().for_each(chitchat::ChitchatHandle::abort);
    rounds
}
