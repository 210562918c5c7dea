//! Serves HTTP/1.1, with or without TLS, on a bounded number of connections.
//!
//! Refusing new connections at the limit would let idle clients lock everyone out. Instead, a new
//! connection evicts the one that has been idle longest. A client that is slow to complete its
//! handshake, to send its request or to read a response counts as idle.
//!
//! A health probe must also get through when the process has no file descriptor left, whatever
//! holds them. So each listener keeps a spare descriptor. To accept a client, it closes the spare
//! or an idle connection.

use std::fs::File;
use std::os::fd::AsFd;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::{self, AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use super::access::Caller;
use super::limits::{REQUESTS_MAX, connections_max};
use super::write_timeout::WriteTimeout;
use crate::host::token::is_out_of_descriptors;
use crate::model::problem::Problem;

/// Delay before a listener tries again after an error. While the error lasts, `accept` fails at
/// once instead of waiting for a client.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);
/// Limit on the request line and headers.
const HEAD_BYTES_MAX: usize = 32 * 1024;
/// Time to complete a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of a TLS handshake (RFC 8446 §5.1).
const HANDSHAKE_RECORD: u8 = 22;
/// Time to send the headers of the next request; also the keep-alive timeout.
const HEAD_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a client may leave a response unread.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// The same for an event stream, whose reader may do slow work for each event.
const STREAM_WRITE_TIMEOUT: Duration = Duration::from_secs(600);
/// How long input is discarded after the last response.
const LINGER: Duration = Duration::from_secs(2);

/// A task that serves a listener or a connection until this handle is dropped.
pub(crate) type Server = AbortOnDropHandle<()>;

/// The open connections of one listener. Dropping it closes them.
pub(super) struct Connections {
    /// Built for the first client, because that takes a large part of an agent's start.
    router: LazyLock<Router, Box<dyn FnOnce() -> Router + Send>>,
    open: Vec<(Server, watch::Receiver<Activity>)>,
    /// A file descriptor that is held in reserve, and closed when the process runs out of descriptors.
    spare: Option<File>,
    /// Whether an `accept` error has been logged. Reset when a client is accepted without first
    /// freeing a descriptor.
    has_warned: bool,
}

/// What a connection is doing, and since when. The connection with the lowest value is evicted first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Activity {
    Idle(Instant),
    Busy(Instant),
    Streaming(Instant),
}

impl Connections {
    pub(super) fn new(router: impl FnOnce() -> Router + Send + 'static) -> Self {
        Self {
            router: LazyLock::new(Box::new(router)),
            open: Vec::new(),
            spare: None,
            has_warned: false,
        }
    }

    /// Calls `accept`, which belongs to `listener`, until it succeeds. Cancel safe.
    pub(super) async fn accept<T, F>(&mut self, listener: &impl AsFd, accept: impl Fn() -> F) -> T
    where
        F: Future<Output = io::Result<T>>,
    {
        let mut has_room = false;
        loop {
            if !has_room && self.spare.is_none() {
                self.spare = File::open("/dev/null").ok();
            }
            let error = match accept().await {
                Ok(accepted) => {
                    self.has_warned &= has_room;
                    return accepted;
                }
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => continue,
                Err(error) => error,
            };
            if !std::mem::replace(&mut self.has_warned, true) {
                tracing::warn!("cannot accept HTTP connections as usual: {error}");
            }
            // Linux reports a lack of descriptors even if no client is waiting.
            has_room = is_out_of_descriptors(&error)
                && has_client(listener)
                && self.free_descriptor().await;
            if !has_room {
                sleep(ACCEPT_RETRY).await;
            }
        }
    }

    /// Starts serving `stream` in the background.
    pub(super) async fn admit<S>(&mut self, stream: S, tls: Option<TlsAcceptor>, caller: Caller)
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        while self.is_full() {
            self.evict(|_| true);
        }
        let (activity, observer) = watch::channel(Activity::Idle(Instant::now()));
        let task = tokio::spawn(serve(stream, tls, self.router.clone(), caller, activity));
        self.open.push((Server::new(task), observer));
        // Lets this connection read its request before a burst of later ones can evict it.
        tokio::task::yield_now().await;
    }

    fn is_full(&mut self) -> bool {
        let count = self.count();
        let is_request =
            |it: &&(_, watch::Receiver<_>)| !matches!(*it.1.borrow(), Activity::Streaming(_));
        count >= connections_max()
            || (count >= REQUESTS_MAX
                && self.open.iter().filter(is_request).count() >= REQUESTS_MAX)
    }

    fn count(&mut self) -> usize {
        self.open.retain(|(task, _)| !task.is_finished());
        self.open.len()
    }

    /// Aborts the connection that is first in the order of [`Activity`], if `may_close` agrees.
    fn evict(&mut self, may_close: impl Fn(Activity) -> bool) -> Option<Server> {
        let activities = (0..self.count()).map(|index| (*self.open[index].1.borrow(), index));
        let (_, index) = activities.min().filter(|(first, _)| may_close(*first))?;
        let (task, _) = self.open.swap_remove(index);
        task.abort();
        Some(task)
    }

    /// Returns whether a descriptor was closed.
    async fn free_descriptor(&mut self) -> bool {
        if self.spare.take().is_some() {
            return true;
        }
        let Some(task) = self.evict(|activity| matches!(activity, Activity::Idle(_))) else {
            return false;
        };
        let _cancelled = task.await;
        true
    }
}

fn has_client(listener: &impl AsFd) -> bool {
    let mut listener = [PollFd::new(listener, PollFlags::IN)];
    poll(&mut listener, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}

/// Lets plain and encrypted connections share one instance of the HTTP server's code.
trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

async fn serve<S>(
    stream: S,
    tls: Option<TlsAcceptor>,
    router: Router,
    caller: Caller,
    activity: watch::Sender<Activity>,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let current = activity.subscribe();
    let mut stream = WriteTimeout::new(stream, move || match *current.borrow() {
        Activity::Idle(_) => WRITE_TIMEOUT,
        Activity::Busy(_) | Activity::Streaming(_) => STREAM_WRITE_TIMEOUT,
    });
    match tls {
        None => serve_http(&mut stream, router, caller, activity).await,
        Some(tls) => match timeout(HANDSHAKE_TIMEOUT, handshake(&mut stream, tls, router)).await {
            Ok(Ok((mut stream, router))) => {
                serve_http(&mut *stream, router, caller, activity).await;
            }
            Ok(Err(error)) => tracing::debug!(%error, "TLS handshake failed"),
            Err(_) => return tracing::debug!("TLS handshake timed out"),
        },
    }
    if stream.has_expired() {
        return tracing::warn!(
            "closed an HTTP connection, because its client stopped reading the response"
        );
    }
    // Closing with unread input sends a reset, which can destroy a 413 in transit (RFC 9112 §9.6).
    let _ = timeout(LINGER, io::copy(&mut stream, &mut io::sink())).await;
}

/// Returns the stream and the routes to serve on it. Plain HTTP gets only an explanation.
async fn handshake<'a>(
    socket: &'a mut dyn Stream,
    tls: TlsAcceptor,
    router: Router,
) -> io::Result<(Box<dyn Stream + 'a>, Router)> {
    let mut socket = BufReader::with_capacity(1, socket);
    if socket.fill_buf().await?.first() == Some(&HANDSHAKE_RECORD) {
        return Ok((Box::new(tls.accept(socket).await?), router));
    }
    let refuse = || async {
        let detail = "this port serves HTTPS: use https:// in the URL";
        let problem = Problem::new(StatusCode::BAD_REQUEST, "https-required", detail);
        ([(header::CONNECTION, "close")], problem)
    };
    Ok((Box::new(socket), Router::new().fallback(refuse)))
}

async fn serve_http(
    stream: &mut dyn Stream,
    router: Router,
    caller: Caller,
    activity: watch::Sender<Activity>,
) {
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(caller);
        let busy = Busy(activity.clone());
        let response = router.call(request.map(|body| busy.begin_after(body)));
        async move {
            let response = response.await?;
            let content_type = response.headers().get(header::CONTENT_TYPE);
            let is_stream = content_type.is_some_and(|value| value == "text/event-stream");
            let busy = is_stream.then(|| busy.streaming());
            // The body owns this closure and with it `busy`, so the connection of an event stream
            // stays busy until the stream ends.
            let hold = move |error: axum::Error| {
                let _busy = &busy;
                error
            };
            Ok::<_, !>(response.map(|body| Body::new(body.map_err(hold))))
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_header_size(HEAD_BYTES_MAX)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(&mut *stream), service);
    if let Err(error) = connection.await {
        tracing::debug!(%error, "HTTP connection closed");
    }
    let _ = stream.shutdown().await;
}

/// Marks a connection as busy until dropped.
struct Busy(watch::Sender<Activity>);

impl Busy {
    fn streaming(self) -> Self {
        self.0.send_replace(Activity::Streaming(Instant::now()));
        self
    }

    /// Marks the connection as busy as soon as the whole request body has arrived.
    fn begin_after(&self, body: Incoming) -> Body {
        let activity = self.0.clone();
        let begin = move || activity.send_replace(Activity::Busy(Instant::now()));
        if body.is_end_stream() {
            begin();
            return Body::new(body);
        }
        Body::new(body.with_trailers(async move {
            begin();
            None
        }))
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.send_replace(Activity::Idle(Instant::now()));
    }
}
