//! What carries a node's datagrams: UDP, or something that misbehaves on purpose.

use std::fmt;
use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, Runtime, TokioRuntime, UdpPoller};
use socket2::SockRef;

/// Bytes of socket buffer that are asked for, each way. The system's limit may be lower; then
/// that is taken. Large enough for the burst of a join storm of some hundred nodes.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;

/// So much is read from a socket at a time while no more waits there.
const READ_CALM: usize = 4;
/// The most packets that are written at once for one connection.
const WRITTEN_MAX: usize = 2;

/// Makes sockets. Its implementations decide what happens to a datagram; QUIC copes.
pub trait Network: fmt::Debug + Send + Sync + 'static {
    /// A socket at this address; port 0 takes a free one. Called within a tokio runtime.
    ///
    /// # Errors
    /// Those of binding a UDP socket.
    fn bind(&self, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>>;

    /// Whether a knock or a reset probe (datagrams by a socket of their own, to see whether the host refuses
    /// them or the process answers) and its answer get through. Called with the gossip addresses of both ends.
    fn carries_knock(&self, _from: SocketAddr, _to: SocketAddr) -> bool {
        true
    }
}

/// Plain UDP, with segmentation offload where the system has it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Udp;

impl Network for Udp {
    fn bind(&self, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        let socket = UdpSocket::bind(address)?;
        let options = SockRef::from(&socket);
        // Best effort: a smaller buffer drops datagrams earlier, which gossip survives.
        let _ = options.set_recv_buffer_size(SOCKET_BUFFER_BYTES);
        let _ = options.set_send_buffer_size(SOCKET_BUFFER_BYTES);
        let inner = TokioRuntime.wrap_udp_socket(socket)?;
        Ok(Arc::new(Sparing {
            inner,
            crowded: AtomicBool::new(false),
        }))
    }
}

/// A socket that takes few packets at a time. quinn keeps room for as many as were ever taken at once, for
/// every node to read and for every connection to write; a node at rest needs room for one.
#[derive(Debug)]
struct Sparing {
    inner: Arc<dyn AsyncUdpSocket>,
    /// The last look may have left some behind: a crowd is read as fast as can be.
    crowded: AtomicBool,
}

impl AsyncUdpSocket for Sparing {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        self.inner.clone().create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.inner.try_send(transmit)
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let crowded = self.crowded.load(Ordering::Relaxed);
        let most = if crowded { buffers.len() } else { READ_CALM };
        let room = buffers.len().min(most);
        let read = self
            .inner
            .poll_recv(context, &mut buffers[..room], &mut metas[..room]);
        let full = matches!(read, Poll::Ready(Ok(count)) if count == room);
        if full != crowded {
            self.crowded.store(full, Ordering::Relaxed);
        }
        read
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.inner.max_transmit_segments().min(WRITTEN_MAX)
    }

    fn max_receive_segments(&self) -> usize {
        self.inner.max_receive_segments()
    }

    fn may_fragment(&self) -> bool {
        self.inner.may_fragment()
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    #[tokio::test]
    async fn few_packets_are_read_at_a_time_unless_more_wait() {
        let socket = Udp.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
        for number in 0..20 {
            let to = socket.local_addr().unwrap();
            sender.send_to(&[number; 100], to).unwrap();
        }
        let mut memory = [[0; 4096]; 32];
        let (mut read, mut counts) = (Vec::new(), Vec::new());
        while read.len() < 20 {
            let mut buffers = memory.each_mut().map(|buffer| IoSliceMut::new(buffer));
            let mut metas = [RecvMeta::default(); 32];
            let count = poll_fn(|context| socket.poll_recv(context, &mut buffers, &mut metas));
            let count = count.await.unwrap();
            read.extend(buffers[..count].iter().map(|buffer| buffer[0]));
            counts.push(count);
        }
        assert_eq!(read, Vec::from_iter(0..20));
        assert_eq!(counts, [READ_CALM, 20 - READ_CALM]);
    }
}
