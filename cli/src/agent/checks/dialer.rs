//! Opens the TCP connections of one check.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context as _;
use convoke_discovery::blocking;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hyper::http::uri::Authority;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// Delay before the next address of a host is tried in parallel (RFC 8305 §5), as in `curl`.
const ATTEMPT_DELAY: Duration = Duration::from_millis(200);

/// Always used with the same address.
#[derive(Default)]
pub(super) struct Dialer {
    /// A name lookup cannot be cancelled. One that outlasts its probe serves the next, so that silent
    /// name servers occupy one thread for each check.
    lookup: Option<JoinHandle<io::Result<Vec<SocketAddr>>>>,
    /// The last addresses that were found. They serve while no thread can start for a lookup, so that
    /// a lack of threads does not fail the check of a healthy service.
    known: Option<Vec<SocketAddr>>,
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
        let host = host.to_owned();
        let start = || tokio::spawn(async move { blocking::lookup(&host, port).await });
        let found = self.lookup.get_or_insert_with(start).await;
        self.lookup = None;
        match found? {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.known.clone().ok_or(error)
            }
            found => {
                self.known = found.as_ref().ok().cloned();
                found
            }
        }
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
