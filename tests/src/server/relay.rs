//! A TCP relay that counts bytes, optionally as an HTTP proxy.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread::spawn;

/// Forwards loopback connections to one server, until the process ends.
#[derive(Debug)]
pub struct Relay {
    address: SocketAddr,
    bytes: Arc<AtomicUsize>,
}

impl Relay {
    /// Forwards connections unchanged.
    pub fn transparent(server: SocketAddr) -> Self {
        Self::start(server, false)
    }

    /// Answers `CONNECT` requests, for any host, with a tunnel to `server`.
    pub fn proxy(server: SocketAddr) -> Self {
        Self::start(server, true)
    }

    /// Its `http://` URL.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Bytes forwarded in both directions.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    fn start(server: SocketAddr, is_proxy: bool) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let relay = Self {
            address: listener.local_addr().expect("bound above"),
            bytes: Arc::default(),
        };
        let bytes = relay.bytes.clone();
        spawn(move || {
            for client in listener.incoming().flatten() {
                let bytes = bytes.clone();
                spawn(move || {
                    if is_proxy {
                        accept_tunnel(&client)?;
                    }
                    let server = TcpStream::connect(server)?;
                    std::thread::scope(|scope| {
                        scope.spawn(|| forward(&client, &server, &bytes));
                        forward(&server, &client, &bytes)
                    })
                });
            }
        });
        relay
    }
}

fn accept_tunnel(mut client: &TcpStream) -> io::Result<()> {
    let mut head = BufReader::new(client).lines().map_while(Result::ok);
    if head.any(|line| line.starts_with("CONNECT ")) && head.any(|line| line.is_empty()) {
        return client.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
    }
    Err(io::ErrorKind::InvalidData.into())
}

fn forward(mut from: &TcpStream, mut to: &TcpStream, bytes: &AtomicUsize) -> io::Result<()> {
    let mut buffer = [0; 16 << 10];
    to.set_nodelay(true)?;
    while let Ok(read @ 1..) = from.read(&mut buffer) {
        bytes.fetch_add(read, Relaxed);
        to.write_all(&buffer[..read])?;
    }
    to.shutdown(Shutdown::Both)
}
