//! Only a host answers a port check, never a node.

use std::future::poll_fn;
use std::io::IoSliceMut;

use quinn::udp::RecvMeta;
use tokio::time::timeout;

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn a_running_node_ignores_port_checks() {
    let (cluster, nodes) = fleet(2, |_| ()).await;
    let socket = socket(&cluster[1]);
    for _ in 0..100 {
        send(&*socket, nodes[0].gossip_address(), &[0; 17]);
    }
    let (mut packet, mut meta) = ([0; 64], [RecvMeta::default()]);
    let mut buffers = [IoSliceMut::new(&mut packet)];
    let answer = poll_fn(|context| socket.poll_recv(context, &mut buffers, &mut meta));
    let answer = timeout(secs(5), answer).await;
    assert!(answer.is_err(), "{answer:?}");
    converged(ms(100), &nodes).await;
}
