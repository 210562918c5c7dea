//! An etcd client that fails over between servers.
//!
//! All calls share one connection. When it breaks or its server is unavailable, the call moves to
//! the next server at once, so callers do not notice the loss of one server. An error inside a
//! stream has the same effect on later calls.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::debug;

use super::connection::{BidiStream, CALL_TIMEOUT, CallError, Connection, Token};
use super::error::{ErrorClass, EtcdError, ServerFault, user};
use super::login::{Credentials, Login};
use super::probe::Probe;
use super::proto::{Call, StreamingCall};
use super::server::Server;
use super::tls::{self, TlsFiles};
use super::tries::{TIMEOUTS_MAX, Tries};
use crate::backoff;

const ROUND_PAUSE: Duration = Duration::from_millis(250);

pub(super) struct Client {
    servers: Vec<Server>,
    files: Option<TlsFiles>,
    /// `None` without credentials.
    login: Option<Login>,
    probe: Probe,
    /// The cluster's key prefix, for error messages.
    key_prefix: String,
    /// Never held across an await.
    current: Mutex<Current>,
}

/// The connection in use, and the index of its server or of the next one to try.
#[derive(Default)]
struct Current {
    connection: Option<Arc<Connection>>,
    server: usize,
}

/// The server, connection and token of one attempt.
struct Route {
    server: usize,
    connection: Arc<Connection>,
    token: Token,
}

/// An open stream. Read it with [`Client::receive`] or [`Client::exchange`].
pub(super) struct Stream<M: StreamingCall> {
    route: Route,
    messages: BidiStream<M>,
}

/// Why a call failed. Callers handle some of these cases themselves.
#[derive(Debug)]
pub(super) enum Refusal {
    /// The lease does not exist.
    LeaseGone,
    /// The lease already exists.
    LeaseExists,
    /// The response exceeds the size limit.
    TooLarge,
    Error(EtcdError),
}

/// For a failure that the caller does not handle itself.
impl From<Refusal> for EtcdError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::LeaseGone => Self::LeaseGone,
            Refusal::LeaseExists => Self::Refused("the lease already exists".into()),
            Refusal::TooLarge => Self::Refused("the response is too large".into()),
            Refusal::Error(error) => error,
        }
    }
}

impl Client {
    pub(super) fn new(
        servers: Vec<Server>,
        files: Option<TlsFiles>,
        credentials: Option<Credentials>,
        key_prefix: &str,
    ) -> Self {
        // Start at a random server, to spread the nodes over all of them.
        let server = match servers.len() {
            0 => 0,
            some => fastrand::Rng::with_seed(backoff::jitter_seed()).usize(..some),
        };
        Self {
            login: credentials.map(|credentials| Login::new(credentials, servers.len())),
            servers,
            files,
            probe: Probe::new(key_prefix),
            key_prefix: key_prefix.to_owned(),
            current: Mutex::new(Current {
                connection: None,
                server,
            }),
        }
    }

    /// Makes a unary call on the first server that works.
    pub(super) async fn call<M: Call>(&self, message: M) -> Result<M::Answer, Refusal> {
        let request = |connection: Connection| {
            let message = message.clone();
            async move { connection.call(message).await }
        };
        Ok(self.retry(request).await?.1)
    }

    /// Opens a stream on the first server that answers its first request, and returns that answer.
    pub(super) async fn open_stream<M: StreamingCall>(
        &self,
        first: M,
    ) -> Result<(Stream<M>, M::Answer), Refusal> {
        let request = |connection: Connection| {
            let first = first.clone();
            async move { connection.open_stream(first).await }
        };
        let (route, (messages, answer)) = self.retry(request).await?;
        Ok((Stream { route, messages }, answer))
    }

    /// The stream's next response, or `None` if the stream has failed. Cancel safe.
    pub(super) async fn receive<M: StreamingCall>(
        &self,
        stream: &mut Stream<M>,
    ) -> Option<M::Answer> {
        let received = stream.messages.receive().await.map_err(CallError::Status);
        received
            .inspect_err(|error| self.on_stream_failure(&stream.route, error))
            .ok()
    }

    /// Sends a request on the stream. Returns its response, or `None` if the stream has failed or
    /// timed out.
    pub(super) async fn exchange<M: StreamingCall>(
        &self,
        stream: &mut Stream<M>,
        message: M,
    ) -> Option<M::Answer> {
        let Stream { route, messages } = stream;
        let received = route.connection.exchange(messages, message).await;
        received
            .inspect_err(|error| self.on_stream_failure(route, error))
            .ok()
    }

    /// Replaces the token if etcd no longer accepts it.
    pub(super) async fn verify_token(&self) {
        if self.login.is_some() {
            // The next pass reports any error.
            let _ = self.call(self.probe.request()).await;
        }
    }

    /// Ends the pauses that follow failed logins.
    pub(super) fn allow_login(&self) {
        if let Some(login) = &self.login {
            login.end_pauses();
        }
    }

    /// The configured servers.
    pub(super) fn servers(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter()
    }

    /// Repeats a request until a server answers it, or no further attempt can help.
    async fn retry<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        request: impl Fn(Connection) -> F,
    ) -> Result<(Route, T), Refusal> {
        // A call waits for a login as long as for a stalled server.
        let deadline = Instant::now() + CALL_TIMEOUT * TIMEOUTS_MAX;
        let mut tries = Tries::default();
        loop {
            let (server, connection) = self.next(&mut tries).await?;
            let mut route = Route {
                server,
                connection,
                token: Token::default(),
            };
            match self.attempt(&mut route, deadline, &request).await {
                Ok(answer) => return Ok((route, answer)),
                Err(class) => self.on_failure(&route, class, &mut tries)?,
            }
        }
    }

    /// Makes the request once, and records in `route` which token it used.
    async fn attempt<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        route: &mut Route,
        deadline: Instant,
        request: &impl Fn(Connection) -> F,
    ) -> Result<T, ErrorClass> {
        let Route {
            server,
            connection,
            token,
        } = route;
        let Some(login) = &self.login else {
            let answer = request(Connection::clone(connection)).await;
            return answer.map_err(|error| error.class());
        };
        let deadline = deadline.max(Instant::now() + CALL_TIMEOUT);
        *token = login
            .token(*server, connection, &self.probe, deadline)
            .await?;
        let call = request(connection.with_token(token));
        let answer = self.probe.explain_stall(connection, token, call).await?;
        login.on_accepted(token);
        Ok(answer)
    }

    /// The connection for the next attempt. Fails once all servers have been tried.
    async fn next(&self, tries: &mut Tries) -> Result<(usize, Arc<Connection>), Refusal> {
        loop {
            if tries.faults.len() >= self.servers.len() {
                if tries.begin_round() {
                    sleep(ROUND_PAUSE).await;
                } else if !tries.retry_stalled() {
                    let mut faults: Vec<_> = (tries.faults.drain(..))
                        .map(|(server, fault)| (self.servers[server].clone(), fault))
                        .collect();
                    self.explain_rejections(&mut faults).await;
                    return Err(Refusal::Error(EtcdError::NoServer(faults)));
                }
            }
            match self.connection(tries).await {
                Ok(used) => return Ok(used),
                Err((server, fault)) => {
                    self.fail_over(server, None);
                    tries.record(server, fault);
                }
            }
        }
    }

    /// Replaces the reason for each rejection of the client certificate with the result of a local
    /// check, because etcd sends the same TLS alert for every defect.
    async fn explain_rejections(&self, faults: &mut [(Server, ServerFault)]) {
        for (_, fault) in faults {
            if let (ServerFault::Client(reason), Some(files)) = (fault, &self.files)
                && let Some(defect) = tls::client_defect(files).await
            {
                *reason = defect;
            }
        }
    }

    /// Handles a failed attempt. Returns `Ok` if the call should be retried.
    fn on_failure(
        &self,
        route: &Route,
        class: ErrorClass,
        tries: &mut Tries,
    ) -> Result<(), Refusal> {
        // Authentication may have been enabled or disabled since the login. A call without a token
        // has the permissions of the client certificate.
        let needs_login = matches!(
            class,
            ErrorClass::Token | ErrorClass::Anonymous | ErrorClass::NoAuth
        ) || (class == ErrorClass::Permission && route.token.is_empty());
        match (class, &self.login) {
            (ErrorClass::Server(fault), _) => {
                self.fail_over(route.server, Some(&route.connection));
                tries.record(route.server, fault);
            }
            (_, Some(login)) if needs_login && !tries.renewed => {
                tries.renewed = true;
                login.discard(&route.token);
            }
            (class, _) => return Err(self.refusal(class)),
        }
        Ok(())
    }

    fn on_stream_failure(&self, route: &Route, error: &CallError) {
        debug!(server = %self.servers[route.server], ?error, "an etcd stream failed");
        // The owner opens a new stream, which reports a refusal that lasts.
        let _ = self.on_failure(route, error.class(), &mut Tries::default());
    }

    /// The current connection, or a new one to the next server. Skips the servers that have failed
    /// in this round, to which a concurrent call may have returned.
    async fn connection(
        &self,
        tries: &Tries,
    ) -> Result<(usize, Arc<Connection>), (usize, ServerFault)> {
        let server = {
            let current = self.current();
            if let Some(connection) = &current.connection
                && !tries.has_failed(current.server)
            {
                return Ok((current.server, connection.clone()));
            }
            (current.server..self.servers.len())
                .chain(0..current.server)
                .find(|&server| !tries.has_failed(server))
                .unwrap_or(current.server)
        };
        let opened = Connection::open(&self.servers[server], self.files.as_ref()).await;
        let connection = Arc::new(opened.map_err(|fault| (server, fault))?);
        let mut current = self.current();
        if current.connection.is_none() {
            *current = Current {
                connection: Some(connection.clone()),
                server,
            };
        }
        Ok((server, connection))
    }

    fn refusal(&self, class: ErrorClass) -> Refusal {
        let name = self.login.as_ref().map(Login::user);
        Refusal::Error(match class {
            ErrorClass::LeaseGone => return Refusal::LeaseGone,
            ErrorClass::LeaseExists => return Refusal::LeaseExists,
            ErrorClass::TooLarge => return Refusal::TooLarge,
            ErrorClass::Credentials => EtcdError::Credentials {
                user: name.unwrap_or_default().to_owned(),
            },
            ErrorClass::Anonymous => EtcdError::Anonymous,
            ErrorClass::Permission => EtcdError::Permission {
                user: user(name),
                key_prefix: self.key_prefix.clone(),
            },
            ErrorClass::Token => {
                EtcdError::Refused("a newly issued auth token was not accepted".into())
            }
            ErrorClass::NoAuth => EtcdError::Refused("authentication is not enabled".into()),
            ErrorClass::Server(fault) => EtcdError::Refused(fault.to_string()),
            ErrorClass::LoginPending => EtcdError::LoginPending,
        })
    }

    /// Makes the next call use the next server, unless a concurrent call has already moved on.
    fn fail_over(&self, server: usize, connection: Option<&Arc<Connection>>) {
        let mut current = self.current();
        let is_used = match (&current.connection, connection) {
            (Some(used), Some(connection)) => Arc::ptr_eq(used, connection),
            (None, _) => current.server == server,
            (Some(_), None) => false,
        };
        if is_used {
            *current = Current {
                connection: None,
                server: (server + 1) % self.servers.len(),
            };
        }
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        // Each update is a single assignment, so the value is consistent even after a panic.
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
