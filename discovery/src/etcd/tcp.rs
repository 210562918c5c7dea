//! Connects to a host with several addresses, some of which may be dead (RFC 8305, section 5).

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::{backoff, blocking};

/// Time after which the next address is tried while earlier attempts are still pending.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to any address of `host`. It has no timeout: the caller must set one.
pub(super) async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut addresses = blocking::lookup(host, port).await?;
    // Shuffle, so that an etcd member that accepts connections but cannot serve is not chosen every
    // time.
    fastrand::Rng::with_seed(backoff::jitter_seed()).shuffle(&mut addresses);
    race(addresses).await
}

async fn race(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let (mut addresses, mut attempts) = (addresses.into_iter(), FuturesUnordered::new());
    let mut failure = io::Error::other("the host has no address");
    loop {
        attempts.extend(addresses.next().map(TcpStream::connect));
        match timeout(ATTEMPT_DELAY, attempts.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            Ok(Some(Err(error))) => failure = error,
            Ok(None) => return Err(failure),
            Err(_) => {}
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    #[tokio::test]
    async fn silent_and_refusing_addresses_do_not_hide_a_working_one() {
        let sockets = [(); 3].map(|()| TcpSocket::new_v4().unwrap());
        let addresses = sockets.each_ref().map(|socket| {
            socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
            socket.local_addr().unwrap()
        });
        let [silent, _refusing, working] = sockets;
        let _listeners = (silent.listen(1).unwrap(), working.listen(1).unwrap());
        // Linux drops connection requests once the accept queue is full.
        let mut queued = Vec::new();
        while let Ok(stream) = timeout(ATTEMPT_DELAY * 4, TcpStream::connect(addresses[0])).await {
            queued.push(stream.unwrap());
        }
        let stream = timeout(Duration::from_secs(40), race(addresses.to_vec())).await;
        assert_eq!(stream.unwrap().unwrap().peer_addr().unwrap(), addresses[2]);
    }
}
