//! Opens the TCP connections of one check.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use anyhow::Context as _;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hyper::http::uri::Authority;
use tokio::net::TcpStream;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep;

/// Delay before the next address of a host is tried in parallel (RFC 8305 §5), as in `curl`.
const ATTEMPT_DELAY: Duration = Duration::from_millis(200);

/// Always used with the same address.
#[derive(Default)]
pub(super) struct Dialer {
    /// A name lookup cannot be cancelled. One that outlasts its probe serves the next, so that silent
    /// name servers occupy one thread for each check.
    lookup: Option<JoinHandle<io::Result<std::vec::IntoIter<SocketAddr>>>>,
}

impl Dialer {
    /// Cancel safe.
    pub(super) async fn connect(
        &mut self,
        address: &Authority,
        default_port: u16,
    ) -> anyhow::Result<TcpStream> {
        let host = address.host().trim_matches(['[', ']']);
        let port = address.port_u16().unwrap_or(default_port);
        let connected = async { race(self.resolve(host, port).await?).await }.await;
        connected.with_context(|| format!("cannot connect to {address}"))
    }

    async fn resolve(&mut self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        if let Ok(ip) = host.parse() {
            return Ok(vec![SocketAddr::new(ip, port)]);
        }
        let name = (host.to_owned(), port);
        let start = || spawn_blocking(move || name.to_socket_addrs());
        let found = self.lookup.get_or_insert_with(start).await;
        self.lookup = None;
        Ok(found??.collect())
    }
}

/// Connects to the first address that accepts.
async fn race(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let (mut addresses, mut attempts) = (addresses.into_iter(), FuturesUnordered::new());
    let mut failure = io::Error::other("the host has no address");
    loop {
        attempts.extend(addresses.next().map(TcpStream::connect));
        tokio::select! {
            attempt = attempts.next() => match attempt {
                Some(Ok(stream)) => return Ok(stream),
                Some(Err(error)) => failure = error,
                None => return Err(failure),
            },
            () = sleep(ATTEMPT_DELAY), if !addresses.as_slice().is_empty() => {}
        }
    }
}
