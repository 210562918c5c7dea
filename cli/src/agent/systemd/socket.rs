//! The service manager's datagram socket. The `sd-notify` crate is not used, because it cannot
//! address an abstract socket.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// A path, or `@` followed by a name in the abstract namespace.
#[derive(Clone)]
pub(super) struct NotifySocket(OsString);

impl NotifySocket {
    pub(super) fn from_env() -> Option<Self> {
        let name = std::env::var_os("NOTIFY_SOCKET")?;
        (!name.is_empty()).then_some(Self(name))
    }

    /// Sends a message, waiting if the manager's queue is full. Use it for messages that are sent
    /// only once.
    pub(super) fn send(&self, message: &str) -> io::Result<()> {
        self.connect()?.send(message.as_bytes()).map(drop)
    }

    /// Fails if the manager's queue is full.
    pub(super) fn try_send(&self, message: &str) -> io::Result<()> {
        let socket = self.connect()?;
        socket.set_nonblocking(true)?;
        socket.send(message.as_bytes()).map(drop)
    }

    fn connect(&self) -> io::Result<UnixDatagram> {
        let address = match self.0.as_bytes() {
            [b'@', name @ ..] => abstract_address(name)?,
            _ => SocketAddr::from_pathname(&self.0)?,
        };
        let socket = UnixDatagram::unbound()?;
        socket.connect_addr(&address)?;
        Ok(socket)
    }
}

#[cfg(target_os = "linux")]
fn abstract_address(name: &[u8]) -> io::Result<SocketAddr> {
    use std::os::linux::net::SocketAddrExt as _;
    SocketAddr::from_abstract_name(name)
}

#[cfg(not(target_os = "linux"))]
fn abstract_address(_: &[u8]) -> io::Result<SocketAddr> {
    Err(io::ErrorKind::Unsupported.into())
}
