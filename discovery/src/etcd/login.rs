//! Obtains the auth token that all calls of a node share.
//!
//! Checking a password costs etcd about 0.1 s of CPU, and it finishes a check that the client has
//! abandoned. Impatient clients can thus keep it so busy that no login ends in time. A node therefore
//! keeps its token across connections, and a login outlives the calls that wait for it. It logs in only at
//! a server that answers a [`Probe`], and backs off until a token works. Each server has one login at a
//! time. A slow one may have been lost with its server or with the leader, so calls move on to the next
//! server, and log in there too unless it is busy.
//!
//! A login may take a minute, while lookups, starts and stops keep their own, shorter time limits.
//! Calls move on after 2.5 s, and the next server counts as busy if it takes 0.5 s to answer the probe.
//! Under load, a node can therefore log in once at each server.
//!
//! The probe reads one key without a token, which etcd's metrics count as a refused request. If a proxy
//! reports an outage, or the server is a learner, no login is tried, and no pause follows.
//!
//! After a failed login, the pause before the next one at that server doubles from 1 s to 4 minutes, or
//! to one minute for a wrong password. Jitter takes off up to half. `convoke cluster discovery run`
//! ends the pause.
//!
//! The token is valid at every server, until etcd refuses it. Since 3.4.42, 3.5.28 and 3.6.9, etcd
//! checks it at each renewal of a lease, so every node logs in once in the lifetime of a JWT.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};

use super::connection::{CALL_TIMEOUT, Connection, Token};
use super::error::{ErrorClass, ServerFault};
use super::probe::Probe;
use super::proto::AuthenticateRequest;
use crate::backoff;

/// Time limit of a login. HTTP/2 pings detect a dead server sooner.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);
/// While a login is in progress, another server gets one only if it answers a probe within this time.
const IDLE_PROBE_MAX: Duration = Duration::from_millis(500);
/// Longest pause between logins that a server does not complete.
const PAUSE_MAX: Duration = Duration::from_secs(240);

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

pub(super) struct Login {
    credentials: Credentials,
    /// Whether several servers are configured.
    can_fail_over: bool,
    /// Never held across an await.
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// `None` if a login is needed.
    token: Option<Token>,
    /// By server index: the latest login's task, and a channel that closes when it ends.
    tasks: BTreeMap<usize, (AbortHandle, watch::Receiver<()>)>,
    /// By server index, so that one server's fault does not delay a login at the next.
    pauses: BTreeMap<usize, Pause>,
}

/// The time for which a server gets no further login.
struct Pause {
    /// Logins at this server since etcd last accepted a token.
    logins: u32,
    until: Instant,
    cause: ErrorClass,
}

/// What a call does next to get a token.
enum Step {
    Use(Token),
    Wait(watch::Receiver<()>),
    Fail(ErrorClass),
    LogIn,
}

impl Login {
    pub(super) fn new(credentials: Credentials, servers: usize) -> Self {
        Self {
            credentials,
            can_fail_over: servers > 1,
            state: Arc::default(),
        }
    }

    pub(super) fn user(&self) -> &str {
        &self.credentials.user
    }

    /// The current token. If there is none, waits until `deadline` for a login at `server`, which
    /// may be in progress already. Cancel safe: the login continues.
    pub(super) async fn token(
        &self,
        server: usize,
        connection: &Connection,
        probe: &Probe,
        deadline: Instant,
    ) -> Result<Token, ErrorClass> {
        let mut limit = self.limit_at_one_server(deadline);
        loop {
            let now = Instant::now();
            let step = lock(&self.state).step(server, now);
            match step {
                Step::Use(token) => return Ok(token),
                Step::Fail(class) => return Err(class),
                _ if now >= deadline => return Err(ErrorClass::LoginPending),
                _ if now >= limit => {
                    return Err(ErrorClass::Server(ServerFault::Stalled(CALL_TIMEOUT)));
                }
                Step::Wait(mut ended) => {
                    let _ = timeout_at(limit, ended.changed()).await;
                }
                Step::LogIn => {
                    probe.send(connection).await.map_err(ErrorClass::Server)?;
                    if now.elapsed() < IDLE_PROBE_MAX || !lock(&self.state).is_logging_in() {
                        self.start(server, connection.clone());
                        limit = self.limit_at_one_server(deadline);
                    }
                }
            }
        }
    }

    fn limit_at_one_server(&self, deadline: Instant) -> Instant {
        if self.can_fail_over {
            deadline.min(Instant::now() + CALL_TIMEOUT)
        } else {
            deadline
        }
    }

    /// Resets the backoff, if etcd has answered a call with the current token.
    pub(super) fn on_accepted(&self, token: &Token) {
        let mut state = lock(&self.state);
        if state.token.as_ref() == Some(token) {
            state.pauses.clear();
        }
    }

    /// Drops a token that etcd has refused, unless a login has already replaced it.
    pub(super) fn discard(&self, token: &Token) {
        lock(&self.state).token.take_if(|current| current == token);
    }

    /// Allows one login at once, without resetting the backoff.
    pub(super) fn end_pauses(&self) {
        for pause in lock(&self.state).pauses.values_mut() {
            pause.until = Instant::now();
        }
    }

    /// Starts a login, unless a concurrent call has done so.
    fn start(&self, server: usize, connection: Connection) {
        let mut state = lock(&self.state);
        if !matches!(state.step(server, Instant::now()), Step::LogIn) {
            return;
        }
        let (credentials, shared) = (self.credentials.clone(), self.state.clone());
        let (running, ended) = watch::channel(());
        let task = tokio::spawn(async move {
            let outcome = authenticate(&connection, credentials).await;
            let mut rng = fastrand::Rng::with_seed(backoff::jitter_seed());
            lock(&shared).record(server, outcome, Instant::now(), &mut rng);
            drop(running);
        });
        state.tasks.insert(server, (task.abort_handle(), ended));
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        for (task, _) in lock(&self.state).tasks.values() {
            task.abort();
        }
    }
}

impl State {
    fn is_logging_in(&self) -> bool {
        self.tasks
            .values()
            .any(|(_, ended)| ended.has_changed().is_ok())
    }

    fn step(&self, server: usize, now: Instant) -> Step {
        if let Some(token) = &self.token {
            return Step::Use(token.clone());
        }
        if let Some((_, ended)) = self.tasks.get(&server)
            && ended.has_changed().is_ok()
        {
            return Step::Wait(ended.clone());
        }
        match self.pauses.get(&server) {
            Some(pause) if now < pause.until => Step::Fail(pause.error(now)),
            _ => Step::LogIn,
        }
    }

    /// Even a successful login begins a pause, in case etcd refuses the token.
    fn record(
        &mut self,
        server: usize,
        outcome: Result<Token, ErrorClass>,
        now: Instant,
        rng: &mut fastrand::Rng,
    ) {
        if let Ok(token) = &outcome {
            self.token = Some(token.clone());
        }
        let cause = outcome.err().unwrap_or(ErrorClass::Token);
        let max = if matches!(cause, ErrorClass::Server(_)) {
            PAUSE_MAX
        } else {
            backoff::RETRY_MAX
        };
        let earlier = self.pauses.get(&server).map_or(0, |pause| pause.logins);
        let logins = earlier.saturating_add(1);
        let until = now + backoff::after_failure_up_to(max, logins, rng);
        self.pauses.insert(
            server,
            Pause {
                logins,
                until,
                cause,
            },
        );
    }
}

impl Pause {
    fn error(&self, now: Instant) -> ErrorClass {
        let cause = match &self.cause {
            ErrorClass::Server(fault) => fault.to_string(),
            ErrorClass::Token => "etcd did not accept the new token".into(),
            refusal => return refusal.clone(),
        };
        let remaining = self.until - now;
        ErrorClass::Server(ServerFault::LoginPaused { cause, remaining })
    }
}

async fn authenticate(
    connection: &Connection,
    credentials: Credentials,
) -> Result<Token, ErrorClass> {
    let request = AuthenticateRequest {
        name: credentials.user,
        password: credentials.password,
    };
    let answer = connection.call_within(LOGIN_TIMEOUT, request).await;
    match answer.map_err(|error| error.class()) {
        Ok(answer) => Token::parse(&answer.token).map_err(ErrorClass::Server),
        Err(ErrorClass::NoAuth) => Ok(Token::default()),
        Err(class) => Err(class),
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    // The fields are independent, so the value is consistent even after a panic.
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_failure_keeps_the_token_from_another_server() {
        let (mut state, now) = (State::default(), Instant::now());
        let mut rng = fastrand::Rng::with_seed(1);
        let stalled = ErrorClass::Server(ServerFault::Stalled(LOGIN_TIMEOUT));
        state.record(1, Ok(Token::default()), now, &mut rng);
        state.record(0, Err(stalled), now, &mut rng);
        assert!(matches!(state.step(1, now), Step::Use(_)));
    }

    #[test]
    fn logins_without_a_usable_token_back_off_at_their_own_server() {
        let stalled = ErrorClass::Server(ServerFault::Stalled(LOGIN_TIMEOUT));
        let mut rng = fastrand::Rng::with_seed(1);
        for (outcome, seconds_max) in [
            (Err(stalled), 240),
            (Err(ErrorClass::Credentials), 60),
            (Ok(Token::default()), 60),
        ] {
            let (mut state, now) = (State::default(), Instant::now());
            for doublings in 0..12 {
                state.record(0, outcome.clone(), now, &mut rng);
                state.token = None;
                let pause = Duration::from_secs(u64::min(1 << doublings, seconds_max));
                assert!(matches!(state.step(0, now + pause / 2), Step::Fail(_)));
                assert!(matches!(state.step(0, now + pause), Step::LogIn));
                assert!(matches!(state.step(1, now), Step::LogIn));
            }
        }
    }
}
