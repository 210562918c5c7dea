//! A proxy for a node's gossip port. It can stop forwarding TCP while it keeps forwarding UDP.

use std::collections::HashMap;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

/// Forwards datagrams until the test process ends.
pub(super) fn forward_udp(front: SocketAddr, back: SocketAddr) {
    let front = UdpSocket::bind(front).expect("loopback works");
    thread::spawn(move || {
        let (mut upstreams, mut packet) = (HashMap::new(), vec![0; 1 << 16]);
        while let Ok((length, client)) = front.recv_from(&mut packet) {
            let upstream = upstreams
                .entry(client)
                .or_insert_with(|| upstream(&front, client));
            upstream
                .send_to(&packet[..length], back)
                .expect("loopback works");
        }
    });
}

fn upstream(front: &UdpSocket, client: SocketAddr) -> UdpSocket {
    let socket = UdpSocket::bind((front.local_addr().expect("loopback works").ip(), 0))
        .expect("loopback works");
    let (replies, front) = (
        socket.try_clone().expect("loopback works"),
        front.try_clone().expect("loopback works"),
    );
    thread::spawn(move || {
        let mut packet = vec![0; 1 << 16];
        while let Ok(length) = replies.recv(&mut packet) {
            front
                .send_to(&packet[..length], client)
                .expect("loopback works");
        }
    });
    socket
}

/// Forwards and counts connections until the runtime is dropped. New ones are refused from then on.
pub(super) fn forward_tcp(front: SocketAddr, back: SocketAddr) -> (Runtime, Arc<AtomicUsize>) {
    let (runtime, count) = (Runtime::new(), Arc::<AtomicUsize>::default());
    let (runtime, counted) = (runtime.expect("a runtime starts"), count.clone());
    let listener = runtime
        .block_on(TcpListener::bind(front))
        .expect("loopback works");
    runtime.spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            counted.fetch_add(1, Ordering::Relaxed);
            tokio::spawn(async move {
                copy_bidirectional(&mut client, &mut TcpStream::connect(back).await?).await
            });
        }
    });
    (runtime, count)
}
