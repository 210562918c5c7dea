//! The HTTP/2 connection to one etcd server, over TCP or TLS.

use std::fmt;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use convoke_core::setting_names::Setting;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tonic::body::Body;

use super::connection::CALL_TIMEOUT;
use super::error::{ServerFault, end_fault, handshake_fault, read_fault};
use super::server::Server;
use super::tcp;
use super::tls::{self, TlsFiles};

/// Keepalive interval while a stream is open. etcd rejects pings that are less than 5 s apart.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// How long to wait for the cause of a failure, which may become known just after the failure.
const REASON_WAIT: Duration = Duration::from_millis(200);

/// A plain or TLS byte stream.
trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// An HTTP/2 connection. It does not reconnect, and its task ends when the last clone is dropped.
#[derive(Clone)]
pub(super) struct Http2 {
    send: SendRequest<Body>,
    /// Why the connection ended; `None` while it is open.
    end: watch::Receiver<Option<ServerFault>>,
    /// Closed when the byte stream is dropped. That can be later than `end` is set, because a server
    /// that has sent GOAWAY still answers earlier requests.
    open: watch::Receiver<()>,
    reads: Arc<Reads>,
}

impl Http2 {
    /// Connects, within [`CALL_TIMEOUT`].
    pub(super) async fn connect(
        server: &Server,
        files: Option<&TlsFiles>,
    ) -> Result<Self, ServerFault> {
        let late = |_| ServerFault::Timeout(CALL_TIMEOUT);
        timeout(CALL_TIMEOUT, async {
            Self::over(stream(server, files).await?).await
        })
        .await
        .map_err(late)?
    }

    async fn over(io: Box<dyn Io>) -> Result<Self, ServerFault> {
        let mut http2 = Builder::new(TokioExecutor::new());
        http2
            .timer(TokioTimer::new())
            .keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(CALL_TIMEOUT);
        let reads = Arc::new(Reads::default());
        let (open_guard, open) = watch::channel(());
        let io = ObservedIo {
            io,
            reads: reads.clone(),
            _open_guard: open_guard,
        };
        let (send, driver) = http2
            .handshake(TokioIo::new(io))
            .await
            .map_err(|error| end_fault(&error))?;
        let (ended, end) = watch::channel(None);
        let observed = reads.clone();
        tokio::spawn(async move {
            let fault = observed.fault(driver.await.err().as_ref());
            ended.send_replace(Some(fault));
        });
        Ok(Self {
            send,
            end,
            open,
            reads,
        })
    }

    /// The fault for a call that has timed out. A running server sends its HTTP/2 settings even if
    /// it cannot answer calls.
    pub(super) fn timeout_fault(&self, limit: Duration) -> ServerFault {
        if self.reads.anything.load(Ordering::Relaxed) {
            ServerFault::Stalled(limit)
        } else {
            ServerFault::Timeout(limit)
        }
    }

    /// Waits until the byte stream has ended and any last responses have been delivered. Returns
    /// the cause.
    pub(super) async fn broken(&self) -> ServerFault {
        let mut open = self.open.clone();
        while open.changed().await.is_ok() {}
        sleep(REASON_WAIT).await;
        let fault = self.fault().await;
        fault.unwrap_or_else(|| ServerFault::Lost("unexpected end of stream".into()))
    }

    /// Why the connection ended. `None` if it does not end within [`REASON_WAIT`].
    pub(super) async fn fault(&self) -> Option<ServerFault> {
        let mut end = self.end.clone();
        let broke = timeout(REASON_WAIT, end.wait_for(Option::is_some)).await;
        broke.ok()?.ok()?.clone()
    }
}

/// What the reads on a byte stream have returned.
#[derive(Default)]
struct Reads {
    /// Whether any data arrived.
    anything: AtomicBool,
    /// Whether the end of the stream was reached.
    end: AtomicBool,
    /// The first read error.
    fault: OnceLock<ServerFault>,
}

impl Reads {
    /// Why the connection ended. The results of the reads take precedence over the HTTP/2 error.
    fn fault(&self, http2: Option<&hyper::Error>) -> ServerFault {
        let closed = || ServerFault::Lost("closed by the server".into());
        let (anything, end) = (
            self.anything.load(Ordering::Relaxed),
            self.end.load(Ordering::Relaxed),
        );
        match (self.fault.get(), http2) {
            (None | Some(ServerFault::Lost(_)), _) if !anything => ServerFault::Mute,
            (Some(fault), _) => fault.clone(),
            (None, Some(error)) if !end => end_fault(error),
            (None, _) => closed(),
        }
    }
}

/// A byte stream that preserves the reason for a failure. A server that refuses a client sends a TLS
/// alert and closes. Writes to the closed connection therefore report success, so that the alert can
/// still be read. Read errors are recorded because the HTTP/2 client does not report their cause.
struct ObservedIo {
    io: Box<dyn Io>,
    reads: Arc<Reads>,
    _open_guard: watch::Sender<()>,
}

impl AsyncRead for ObservedIo {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.io).poll_read(cx, buffer);
        match &read {
            Poll::Ready(Ok(())) if buffer.filled().len() > before => {
                self.reads.anything.store(true, Ordering::Relaxed);
            }
            Poll::Ready(Ok(())) => self.reads.end.store(true, Ordering::Relaxed),
            Poll::Ready(Err(error)) => {
                // Later errors only follow from the first.
                let _ = self.reads.fault.set(read_fault(error));
            }
            Poll::Pending => {}
        }
        read
    }
}

impl AsyncWrite for ObservedIo {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match Pin::new(&mut self.io).poll_write(cx, bytes) {
            Poll::Ready(Err(error)) if is_closed(&error) => Poll::Ready(Ok(bytes.len())),
            other => other,
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.io).poll_flush(cx) {
            Poll::Ready(Err(error)) if is_closed(&error) => Poll::Ready(Ok(())),
            other => other,
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

fn is_closed(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset
    )
}

impl fmt::Debug for Http2 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Http2")
            .field("end", &*self.end.borrow())
            .finish_non_exhaustive()
    }
}

impl tower_service::Service<hyper::Request<Body>> for Http2 {
    type Response = hyper::Response<Incoming>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.send.poll_ready(cx)
    }

    fn call(&mut self, request: hyper::Request<Body>) -> Self::Future {
        Box::pin(self.send.send_request(request))
    }
}

async fn stream(server: &Server, files: Option<&TlsFiles>) -> Result<Box<dyn Io>, ServerFault> {
    let stream = tcp::connect(server.host(), server.port()).await;
    let stream = stream.map_err(|error| ServerFault::Connect(error.to_string()))?;
    // Keeps Nagle's algorithm from delaying small calls. The socket also works without it.
    let _ = stream.set_nodelay(true);
    if !server.is_tls() {
        return Ok(Box::new(stream));
    }
    let files = files.ok_or_else(|| {
        ServerFault::Tls(format!(
            "no CA to verify the server certificate: set {}",
            Setting("cluster.etcd.ssl.cacertfile")
        ))
    })?;
    let connector = tls::connector(files).await?;
    let name = tls::server_name(server.host())?;
    let secured = connector.connect(name, stream).await;
    Ok(Box::new(secured.map_err(|error| handshake_fault(&error))?))
}
