//! An etcd client that fails over between servers.
//!
//! All calls share one connection. When it breaks or its server is unavailable, the call moves to
//! the next server at once, so callers do not notice the loss of one server.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::sleep;

use super::connection::{BidiStream, CallError, Connection};
use super::error::{ErrorClass, EtcdError, ServerFault, classify, user};
use super::proto::{AuthenticateRequest, Call, StreamingCall};
use super::server::Server;
use super::tls::{self, TlsFiles};
use crate::backoff;

/// Maximum number of extra rounds over all servers.
const ROUNDS_MAX: u32 = 10;
const ROUND_PAUSE: Duration = Duration::from_millis(250);
/// A call returns to a stalled server until it has timed out this often, which fits in one
/// discovery pass.
const TIMEOUTS_MAX: u32 = 3;

/// How many extra rounds over all servers a call makes because of this fault.
fn extra_rounds(fault: &ServerFault) -> u32 {
    match fault {
        // This usually means a leader election, which takes a second or two.
        ServerFault::Unavailable(_) => ROUNDS_MAX,
        // The server may have restarted since the previous call, and accept a new connection.
        ServerFault::Lost(_) => 1,
        _ => 0,
    }
}

/// A user name and password for etcd authentication. They travel in clear text unless the server
/// uses HTTPS.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The user name. It needs read and write access to `<prefix>/<cluster name>/nodes/`.
    pub user: String,
    /// The user's password. Not shown by `Debug`.
    pub password: String,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials")
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

pub(super) struct Client {
    servers: Vec<Server>,
    files: Option<TlsFiles>,
    credentials: Option<Credentials>,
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
            servers,
            files,
            credentials,
            key_prefix: key_prefix.to_owned(),
            current: Mutex::new(Current {
                connection: None,
                server,
            }),
        }
    }

    /// Makes a unary call on the first server that works.
    pub(super) async fn call<M: Call>(&self, message: M) -> Result<M::Answer, Refusal> {
        let mut tries = Tries::default();
        loop {
            let (server, connection) = self.next(&mut tries).await?;
            match connection.call(message.clone()).await {
                Ok(answer) => return Ok(answer),
                Err(error) => self.on_failure(server, &connection, &error, &mut tries)?,
            }
        }
    }

    /// Opens a bidirectional stream on the first server that works.
    pub(super) async fn open_stream<M: StreamingCall>(
        &self,
        first: M,
    ) -> Result<BidiStream<M>, Refusal> {
        let mut tries = Tries::default();
        loop {
            let (server, connection) = self.next(&mut tries).await?;
            match connection.open_stream(first.clone()).await {
                Ok(stream) => return Ok(stream),
                Err(error) => self.on_failure(server, &connection, &error, &mut tries)?,
            }
        }
    }

    /// Makes the next call obtain a new token, if there are credentials.
    pub(super) fn reauthenticate(&self) {
        if self.credentials.is_some() {
            self.current().connection = None;
        }
    }

    /// The configured servers.
    pub(super) fn servers(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter()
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
                Err(Failed::Here(server, fault)) => {
                    self.fail_over(server, None);
                    tries.record(server, fault);
                }
                Err(Failed::Everywhere(error)) => return Err(Refusal::Error(error)),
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
        server: usize,
        connection: &Arc<Connection>,
        error: &CallError,
        tries: &mut Tries,
    ) -> Result<(), Refusal> {
        match classify_call(error) {
            // Authentication may have been enabled or disabled since the connection was opened.
            ErrorClass::Token
            | ErrorClass::Anonymous
            | ErrorClass::Permission
            | ErrorClass::NoAuth
                if self.credentials.is_some() && !tries.renewed =>
            {
                tries.renewed = true;
                self.forget(connection);
                Ok(())
            }
            ErrorClass::Server(fault) => {
                self.fail_over(server, Some(connection));
                tries.record(server, fault);
                Ok(())
            }
            class => Err(self.refusal(class)),
        }
    }

    /// The current connection, or a new one to the next server. Skips the servers that have failed
    /// in this round, to which a concurrent call may have returned.
    async fn connection(&self, tries: &Tries) -> Result<(usize, Arc<Connection>), Failed> {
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
        let opened = opened.map_err(|fault| Failed::Here(server, fault))?;
        let connection = Arc::new(self.authenticated(server, opened).await?);
        let mut current = self.current();
        if current.connection.is_none() {
            *current = Current {
                connection: Some(connection.clone()),
                server,
            };
        }
        Ok((server, connection))
    }

    async fn authenticated(
        &self,
        server: usize,
        connection: Connection,
    ) -> Result<Connection, Failed> {
        let Some(Credentials { user, password }) = self.credentials.clone() else {
            return Ok(connection);
        };
        let error = match connection
            .call(AuthenticateRequest {
                name: user,
                password,
            })
            .await
        {
            Ok(answer) => {
                return connection
                    .with_token(&answer.token)
                    .map_err(|fault| Failed::Here(server, fault));
            }
            Err(error) => error,
        };
        match classify_call(&error) {
            ErrorClass::NoAuth => Ok(connection),
            ErrorClass::Server(fault) => Err(Failed::Here(server, fault)),
            class => match self.refusal(class) {
                Refusal::Error(error) => Err(Failed::Everywhere(error)),
                other => Err(Failed::Everywhere(EtcdError::Refused(format!("{other:?}")))),
            },
        }
    }

    fn refusal(&self, class: ErrorClass) -> Refusal {
        let name = self
            .credentials
            .as_ref()
            .map(|credentials| credentials.user.as_str());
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
            ErrorClass::Refused(message) => EtcdError::Refused(message),
        })
    }

    /// Makes the next call reconnect to the same server.
    fn forget(&self, connection: &Arc<Connection>) {
        let mut current = self.current();
        if current
            .connection
            .as_ref()
            .is_some_and(|used| Arc::ptr_eq(used, connection))
        {
            current.connection = None;
        }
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

/// The failed attempts of one call.
#[derive(Default)]
struct Tries {
    /// The index and the fault of each server that was tried in this round.
    faults: Vec<(usize, ServerFault)>,
    /// Attempts that timed out, in all rounds.
    timeouts: u32,
    /// Completed rounds.
    rounds: u32,
    /// Whether the token was renewed.
    renewed: bool,
}

impl Tries {
    fn record(&mut self, server: usize, fault: ServerFault) {
        let timed_out = matches!(fault, ServerFault::Timeout(_) | ServerFault::Stalled(_));
        self.timeouts += u32::from(timed_out);
        self.faults.push((server, fault));
    }

    /// Begins another round, if a fault of this one calls for it.
    fn begin_round(&mut self) -> bool {
        let is_due = (self.faults.iter()).any(|(_, fault)| self.rounds < extra_rounds(fault));
        if is_due {
            self.faults.clear();
            self.rounds += 1;
        }
        is_due
    }

    /// Lets the call try one stalled server again, if time remains. During an election, etcd holds
    /// reads without an answer, and never answers a write that it forwarded to the lost leader.
    fn retry_stalled(&mut self) -> bool {
        let is_stalled = |(_, fault): &(_, _)| matches!(fault, ServerFault::Stalled(_));
        match self.faults.iter().position(is_stalled) {
            Some(first) if self.timeouts < TIMEOUTS_MAX => {
                self.faults.remove(first);
                true
            }
            _ => false,
        }
    }

    fn has_failed(&self, server: usize) -> bool {
        self.faults.iter().any(|(failed, _)| *failed == server)
    }
}

fn classify_call(error: &CallError) -> ErrorClass {
    match error {
        CallError::Server(fault) => ErrorClass::Server(fault.clone()),
        CallError::Status(status) => classify(status),
    }
}

/// Why a connection could not be opened.
enum Failed {
    /// This server failed, and the next may work.
    Here(usize, ServerFault),
    /// Every server would fail in the same way.
    Everywhere(EtcdError),
}
