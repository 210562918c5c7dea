//! Unary and streaming gRPC calls to one etcd server.

use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use super::error::{ErrorClass, ServerFault, classify, is_etcds};
use super::http2::Http2;
use super::proto::{Call, StreamingCall};
use super::server::Server;
use super::tls::TlsFiles;

/// Time limit for connecting, and for each call. It is short enough for three servers to time out
/// within one discovery pass.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_millis(2500);
/// Size limit of a response.
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// A connection to one server. It does not reconnect: once it breaks, all calls fail.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    http2: Http2,
    origin: hyper::Uri,
    token: Token,
}

/// An auth token. It is empty without credentials, and while etcd's authentication is off.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Token(Option<MetadataValue<Ascii>>);

impl Token {
    pub(super) fn parse(text: &str) -> Result<Self, ServerFault> {
        let malformed = |_| ServerFault::NoEtcd("malformed auth token".into());
        Ok(Self(Some(text.parse().map_err(malformed)?)))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Whether it is of etcd's default kind, which has two parts. A JWT has three.
    pub(super) fn is_simple(&self) -> bool {
        let text = self.0.as_ref().and_then(|value| value.to_str().ok());
        text.is_some_and(|text| text.split('.').count() == 2)
    }
}

/// An open bidirectional stream.
pub(super) struct BidiStream<M: StreamingCall> {
    /// Sends further requests. Dropping it ends the stream.
    requests: mpsc::Sender<M>,
    responses: Streaming<M::Answer>,
}

impl<M: StreamingCall> BidiStream<M> {
    /// The next response. Cancel safe.
    pub(super) async fn receive(&mut self) -> Result<M::Answer, Status> {
        let response = self.responses.message().await?;
        response.ok_or_else(|| Status::unavailable("the server ended the stream"))
    }
}

/// Why a call failed.
#[derive(Debug)]
pub(super) enum CallError {
    /// The connection failed or timed out.
    Server(ServerFault),
    /// The server returned an error status.
    Status(Status),
}

impl CallError {
    pub(super) fn class(&self) -> ErrorClass {
        match self {
            Self::Server(fault) => ErrorClass::Server(fault.clone()),
            Self::Status(status) => classify(status),
        }
    }
}

impl Connection {
    /// Connects without authentication. [`Self::with_token`] adds it.
    pub(super) async fn open(
        server: &Server,
        files: Option<&TlsFiles>,
    ) -> Result<Self, ServerFault> {
        Ok(Self {
            http2: Http2::connect(server, files).await?,
            origin: server.to_string().parse().expect("a server is a URL"),
            token: Token::default(),
        })
    }

    /// A handle to the same connection, whose calls carry `token`.
    pub(super) fn with_token(&self, token: &Token) -> Self {
        Self {
            token: token.clone(),
            ..self.clone()
        }
    }

    /// Makes a unary call, within [`CALL_TIMEOUT`].
    pub(super) async fn call<M: Call>(&self, message: M) -> Result<M::Answer, CallError> {
        self.call_within(CALL_TIMEOUT, message).await
    }

    pub(super) async fn call_within<M: Call>(
        &self,
        limit: Duration,
        message: M,
    ) -> Result<M::Answer, CallError> {
        let mut grpc = self.grpc();
        let codec = ProstCodec::<M, M::Answer>::default();
        let path = M::PATH.parse().expect("it is a path");
        let answer = async {
            ready(&mut grpc).await?;
            grpc.unary(self.request(message), path, codec).await
        };
        Ok(self.outcome(limit, answer).await?.into_inner())
    }

    /// Opens a stream with its first request, and waits for the response. Over TLS, etcd sends the
    /// headers even of a stream that it refuses.
    pub(super) async fn open_stream<M: StreamingCall>(
        &self,
        first: M,
    ) -> Result<(BidiStream<M>, M::Answer), CallError> {
        let mut grpc = self.grpc();
        let codec = ProstCodec::<M, M::Answer>::default();
        let path = M::PATH.parse().expect("it is a path");
        let (requests, queued) = mpsc::channel(1);
        let next =
            |mut queued: mpsc::Receiver<M>| async move { Some((queued.recv().await?, queued)) };
        let messages = stream::once(async { first }).chain(stream::unfold(queued, next));
        let mut request = self.request(messages);
        // This header makes a server end the stream when it loses its leader, so that the client
        // can try another server.
        request
            .metadata_mut()
            .insert("hasleader", MetadataValue::from_static("true"));
        let opened = async {
            ready(&mut grpc).await?;
            let responses = grpc.streaming(request, path, codec).await?.into_inner();
            let mut stream = BidiStream {
                requests,
                responses,
            };
            let answer = stream.receive().await?;
            Ok((stream, answer))
        };
        self.outcome(CALL_TIMEOUT, opened).await
    }

    /// Sends a further request on a stream of this connection, and waits for the response.
    pub(super) async fn exchange<M: StreamingCall>(
        &self,
        stream: &mut BidiStream<M>,
        message: M,
    ) -> Result<M::Answer, CallError> {
        let answer = async {
            // If the stream has ended, the response has the reason.
            let _ = stream.requests.send(message).await;
            stream.receive().await
        };
        self.outcome(CALL_TIMEOUT, answer).await
    }

    fn grpc(&self) -> Grpc<Http2> {
        Grpc::with_origin(self.http2.clone(), self.origin.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token.0 {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    /// Waits for a response. It also returns if the connection breaks, because a request sent at that
    /// moment may never complete. If an error status does not come from etcd and the connection has
    /// ended, the connection's fault is returned in place of the status.
    async fn outcome<T>(
        &self,
        limit: Duration,
        answer: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, CallError> {
        let answered = tokio::select! {
            biased;
            answered = timeout(limit, answer) => answered,
            fault = self.http2.broken() => return Err(CallError::Server(fault)),
        };
        match answered {
            Ok(Ok(answer)) => Ok(answer),
            Err(_) => Err(CallError::Server(self.http2.timeout_fault(limit))),
            Ok(Err(status)) if is_etcds(&status) => Err(CallError::Status(status)),
            Ok(Err(status)) => Err(match self.http2.fault().await {
                Some(fault) => CallError::Server(fault),
                None => CallError::Status(status),
            }),
        }
    }
}

async fn ready(grpc: &mut Grpc<Http2>) -> Result<(), Status> {
    grpc.ready()
        .await
        .map_err(|error| Status::from_error(Box::new(error)))
}
