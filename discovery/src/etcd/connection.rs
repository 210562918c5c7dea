//! Unary and streaming gRPC calls to one etcd server.

use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;

use super::error::{ServerFault, is_etcds};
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
    token: Option<MetadataValue<Ascii>>,
}

/// An open bidirectional stream.
pub(super) struct BidiStream<M: StreamingCall> {
    /// Sends further requests. Dropping it ends the stream.
    pub(super) requests: mpsc::Sender<M>,
    pub(super) responses: Streaming<M::Answer>,
}

/// Why a call failed.
#[derive(Debug)]
pub(super) enum CallError {
    /// The connection failed or timed out.
    Server(ServerFault),
    /// The server returned an error status.
    Status(Status),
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
            token: None,
        })
    }

    /// Attaches an auth token to all further calls.
    pub(super) fn with_token(self, token: &str) -> Result<Self, ServerFault> {
        let token = token
            .parse()
            .map_err(|_| ServerFault::NoEtcd("malformed auth token".into()))?;
        Ok(Self {
            token: Some(token),
            ..self
        })
    }

    /// Makes a unary call.
    pub(super) async fn call<M: Call>(&self, message: M) -> Result<M::Answer, CallError> {
        let mut grpc = self.grpc();
        let codec = ProstCodec::<M, M::Answer>::default();
        let path = M::PATH.parse().expect("it is a path");
        let answer = async {
            ready(&mut grpc).await?;
            grpc.unary(self.request(message), path, codec).await
        };
        self.outcome(answer).await
    }

    /// Opens a stream with its first request.
    pub(super) async fn open_stream<M: StreamingCall>(
        &self,
        first: M,
    ) -> Result<BidiStream<M>, CallError> {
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
            grpc.streaming(request, path, codec).await
        };
        let responses = self.outcome(opened).await?;
        Ok(BidiStream {
            requests,
            responses,
        })
    }

    fn grpc(&self) -> Grpc<Http2> {
        Grpc::with_origin(self.http2.clone(), self.origin.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    /// Waits for a response. It also returns if the connection breaks, because a request sent at that
    /// moment may never complete. If an error status does not come from etcd and the connection has
    /// ended, the connection's fault is returned in place of the status.
    async fn outcome<T>(
        &self,
        answer: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, CallError> {
        let answered = tokio::select! {
            biased;
            answered = timeout(CALL_TIMEOUT, answer) => answered,
            fault = self.http2.broken() => return Err(CallError::Server(fault)),
        };
        match answered {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Err(_) => Err(CallError::Server(self.http2.timeout_fault())),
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
