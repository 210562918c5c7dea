//! The UDP socket and the TCP listener of `dns.listen`.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::serve::Listener;
use convoke::shortage::Shortage;
use futures_util::{StreamExt as _, stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::datagrams::Socket;
use super::message::{DATAGRAM_BYTES_MAX, Transport};
use super::responder::Responder;
use crate::agent::borrowed_port;
use crate::exit::{Code, Exit};

/// Maximum number of UDP queries in progress. Further queries wait in the socket's buffer.
const DATAGRAMS_MAX: usize = 256;
/// Maximum number of TCP connections. At the limit, a new connection closes the oldest, so that
/// idle clients cannot lock others out.
const CONNECTIONS_MAX: usize = 64;
/// Time limit for a TCP client to send its next query and read the response.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The UDP and TCP sockets, bound but not yet serving.
pub(crate) struct Sockets {
    pub(crate) address: SocketAddr,
    udp: Socket,
    tcp: TcpListener,
}

impl Sockets {
    /// # Errors
    /// If the address is unusable for either protocol.
    pub(crate) async fn bind(address: SocketAddr) -> anyhow::Result<Self> {
        let bound = async {
            let tcp = TcpListener::bind(address).await.map_err(|it| ("tcp", it))?;
            let address = tcp.local_addr().map_err(|it| ("tcp", it))?;
            let udp = Socket::bind(address).await.map_err(|it| ("udp", it))?;
            Ok(Self { address, udp, tcp })
        };
        bound.await.map_err(|(protocol, error): (_, io::Error)| {
            let failure = format!("cannot listen on {address} (udp and tcp): {error}");
            if let Some(shortage) = Shortage::of(&error) {
                return Exit::of_shortage(shortage, failure).into();
            }
            let code = match error.kind() {
                io::ErrorKind::AddrNotAvailable => Code::Temporary,
                _ => Code::Configuration,
            };
            let message = format!(
                "{failure}: set dns.listen to a free port on an address of this host, or to \"off\""
            );
            let exit = Exit::new(code, message);
            match error.kind() {
                io::ErrorKind::AddrInUse => borrowed_port::classify(protocol, address.port(), exit),
                _ => exit.into(),
            }
        })
    }

    pub(super) fn serve(self, responder: &Arc<Responder>) -> [AbortOnDropHandle<()>; 2] {
        [
            tokio::spawn(serve_udp(self.udp, responder.clone())),
            tokio::spawn(serve_tcp(self.tcp, responder.clone())),
        ]
        .map(AbortOnDropHandle::new)
    }
}

async fn serve_udp(socket: Socket, responder: Arc<Responder>) {
    let (socket, responder) = (&socket, &*responder);
    let buffer = vec![0; DATAGRAM_BYTES_MAX.into()];
    let datagrams = stream::unfold(buffer, |mut buffer| async move {
        let received = socket.receive(&mut buffer).await;
        let datagram = received.map(|(length, path)| (buffer[..length].to_vec(), path));
        Some((datagram, buffer))
    });
    let serving = datagrams.for_each_concurrent(DATAGRAMS_MAX, |datagram| async move {
        let exchange = async {
            let (query, path) = datagram?;
            if let Some(response) = responder.respond(&query, Transport::Udp).await {
                socket.reply(&response, &path).await?;
            }
            io::Result::Ok(())
        };
        if let Err(error) = exchange.await {
            responder.metrics.dropped.inc();
            tracing::debug!(%error, "cannot receive or send a DNS datagram");
        }
    });
    serving.await;
}

async fn serve_tcp(mut listener: TcpListener, responder: Arc<Responder>) {
    let mut open = VecDeque::<AbortOnDropHandle<()>>::new();
    loop {
        let (mut stream, _) = Listener::accept(&mut listener).await;
        // A failure is ignored: without `TCP_NODELAY`, responses are only slower.
        let _ = stream.set_nodelay(true);
        open.retain(|connection| !connection.is_finished());
        if open.len() >= CONNECTIONS_MAX {
            open.pop_front();
            responder.metrics.evicted.inc();
        }
        let responder = responder.clone();
        open.push_back(AbortOnDropHandle::new(tokio::spawn(async move {
            while let Ok(Some(())) =
                timeout(EXCHANGE_TIMEOUT, exchange(&mut stream, &responder)).await
            {}
        })));
        // Lets this connection read its query before a burst of later ones can evict it.
        tokio::task::yield_now().await;
    }
}

/// Serves one query. Query and response are each preceded by their length (RFC 7766 §8). Returning
/// `None` ends the connection.
async fn exchange(stream: &mut TcpStream, responder: &Responder) -> Option<()> {
    let mut query = vec![0; stream.read_u16().await.ok()?.into()];
    stream.read_exact(&mut query).await.ok()?;
    let response = responder.respond(&query, Transport::Tcp).await?;
    let length = u16::try_from(response.len()).ok()?.to_be_bytes();
    stream
        .write_all(&[&length, &response[..]].concat())
        .await
        .ok()
}
