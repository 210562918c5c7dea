//! Keeps a node registered: holds a connection to the local `epmd`, and reconnects when it ends.

use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::client::{connect, read_until, send, within};
use super::codec::{self, Entry, Request};
use super::error::EpmdError;
use super::place::Place;
use super::server::Server;

/// Time limit of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay after the first failed attempt. Each further failure doubles it.
const RETRY_MIN: Duration = Duration::from_millis(50);
/// Maximum delay. It is short, so that nodes register again soon after `epmd` restarts.
const RETRY_MAX: Duration = Duration::from_secs(2);
/// A registration that ends sooner counts as a failed attempt.
const REGISTERED_MIN: Duration = Duration::from_secs(1);
/// How long a starting node retries while its name is taken. Its previous process may have only
/// just exited.
const TAKEN_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings of a [`Registration`].
#[derive(Clone, Debug)]
pub struct Registering {
    /// The part of the node's name before the `@`.
    pub name: String,
    /// The node's gossip port.
    pub port: u16,
    /// The port of `epmd`, and the listen addresses of an embedded server.
    pub place: Place,
    /// Whether to start an embedded [`Server`] whenever no `epmd` listens on this host.
    pub embedded: bool,
}

/// The state of a [`Registration`].
#[doc(alias("state", "status"))]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The node is registered.
    Registered {
        /// The server's address.
        at: SocketAddr,
        /// Whether the server is embedded in this process.
        embedded: bool,
    },
    /// The last attempt failed with this error. Attempts continue, at most 2 s apart.
    Unregistered(EpmdError),
}

/// Keeps a node registered with the local `epmd`, and registers again if the server restarts.
///
/// Dropping it ends the registration, and stops the embedded server if it started one.
#[derive(Debug)]
pub struct Registration {
    standing: watch::Receiver<Standing>,
    task: JoinHandle<()>,
}

impl Registration {
    /// Registers a node, and spawns a Tokio task that keeps it registered.
    ///
    /// An unreachable server is not an error: the task keeps trying, and [`Registration::standing`]
    /// gives the reason. Each attempt times out after 1 s. If the future is dropped, nothing stays
    /// registered.
    ///
    /// # Errors
    /// [`EpmdError::Taken`] if the name is still in use after about 2 s of retries.
    pub async fn begin(registering: Registering) -> Result<Self, EpmdError> {
        let mut registrar = Registrar {
            registering,
            server: None,
            failures: 0,
            rng: fastrand::Rng::with_seed(RandomState::new().hash_one(0)),
        };
        let deadline = Instant::now() + TAKEN_TIMEOUT;
        let first = loop {
            match registrar.register().await {
                Err(error @ EpmdError::Taken { .. }) if Instant::now() >= deadline => {
                    return Err(error);
                }
                Err(EpmdError::Taken { .. }) => registrar.pause().await,
                outcome => break outcome,
            }
        };
        let (sender, standing) = watch::channel(registrar.standing(&first));
        let task = tokio::spawn(registrar.keep(first, sender));
        Ok(Self { standing, task })
    }

    /// The current state.
    pub fn standing(&self) -> Standing {
        self.standing.borrow().clone()
    }

    /// Waits until the state has changed since this method last returned, and returns the new state.
    /// The first call waits for a change from the initial state. Cancel safe.
    pub async fn changed(&mut self) -> Standing {
        // The task ends only with the runtime, so the state will not change again.
        if self.standing.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        self.standing.borrow_and_update().clone()
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.task.abort();
    }
}

type Outcome = Result<(TcpStream, SocketAddr), EpmdError>;

struct Registrar {
    registering: Registering,
    server: Option<Server>,
    failures: u32,
    rng: fastrand::Rng,
}

impl Registrar {
    async fn keep(mut self, first: Outcome, standing: watch::Sender<Standing>) {
        let mut outcome = first;
        loop {
            self.show(&outcome, &standing);
            match outcome {
                Ok((stream, _)) => {
                    let began = Instant::now();
                    until_it_ends(stream).await;
                    // Back off if the server drops the registration at once, to avoid a busy loop.
                    match began.elapsed() < REGISTERED_MIN {
                        true => self.pause().await,
                        false => self.failures = 0,
                    }
                }
                Err(_) => self.pause().await,
            }
            outcome = self.register().await;
        }
    }

    /// One attempt. If no server listens and `embedded` is set, it starts one and tries again.
    async fn register(&mut self) -> Outcome {
        let outcome = self.ask().await;
        let serve = self.registering.embedded && outcome.as_ref().is_err_and(is_not_listening);
        if !serve {
            return outcome;
        }
        // An existing embedded server that refuses connections is replaced.
        self.server = None;
        match Server::start(&self.registering.place) {
            Ok(server) => self.server = Some(server),
            // Another process started a server first.
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {}
            Err(error) => {
                if self.failures == 0 {
                    warn!(%error, "cannot start the embedded epmd");
                }
                return outcome;
            }
        }
        self.ask().await
    }

    async fn ask(&self) -> Outcome {
        let [first, second] = self.registering.place.own();
        match self.ask_at(first).await {
            Err(error) if is_not_listening(&error) => {
                let other = self.ask_at(second).await;
                other.map_err(|other| {
                    if is_not_listening(&other) {
                        error
                    } else {
                        other
                    }
                })
            }
            outcome => outcome,
        }
    }

    async fn ask_at(&self, at: SocketAddr) -> Outcome {
        let Registering { name, port, .. } = &self.registering;
        within(at, ATTEMPT_TIMEOUT, async {
            let mut stream = connect(at).await?;
            let request = Request::Register(Entry::of(name, *port));
            send(&mut stream, at, &request).await?;
            let decode = codec::Registered::decode;
            let answer = read_until(&mut stream, at, codec::FOUND_BYTES_MAX, decode).await?;
            if answer.taken_in {
                return Ok((stream, at));
            }
            let name = name.clone();
            Err(EpmdError::Taken { at, name })
        })
        .await
    }

    fn standing(&self, outcome: &Outcome) -> Standing {
        match outcome {
            Ok((_, at)) => Standing::Registered {
                at: *at,
                embedded: self.server.is_some(),
            },
            Err(error) => Standing::Unregistered(error.clone()),
        }
    }

    /// Publishes the state. Only changes are logged, not every attempt.
    fn show(&self, outcome: &Outcome, standing: &watch::Sender<Standing>) {
        let Registering { name, port, .. } = &self.registering;
        let (now, before) = (self.standing(outcome), standing.borrow().clone());
        let registered = |standing: &Standing| matches!(standing, Standing::Registered { .. });
        match (&now, registered(&before)) {
            (Standing::Registered { at, .. }, false) => {
                info!(%name, port, %at, "registered with epmd");
            }
            (Standing::Unregistered(error), true) => {
                warn!(%name, %error, "epmd registration lost; retrying");
            }
            (Standing::Unregistered(error), false) if is_taken(&now) && !is_taken(&before) => {
                warn!(%name, %error, "epmd is reachable again, but registration failed");
            }
            _ => {}
        }
        standing.send_if_modified(|standing| {
            let changed = *standing != now;
            *standing = now;
            changed
        });
    }

    async fn pause(&mut self) {
        let doublings = self.failures.min(16);
        self.failures = self.failures.saturating_add(1);
        let wait = RETRY_MIN.saturating_mul(1 << doublings).min(RETRY_MAX);
        sleep(wait.mul_f64(0.5 + 0.5 * self.rng.f64())).await;
    }
}

/// Whether the error means that no server listens at the address.
fn is_not_listening(error: &EpmdError) -> bool {
    use std::io::ErrorKind;
    let kinds = [
        ErrorKind::ConnectionRefused,
        ErrorKind::AddrNotAvailable,
        ErrorKind::NetworkUnreachable,
        ErrorKind::Unsupported,
    ];
    matches!(error, EpmdError::Unreachable { kind, .. } if kinds.contains(kind))
}

/// Waits for the registration to end. An `epmd` sends nothing to a registered node, so any data
/// ends it too.
async fn until_it_ends(mut stream: TcpStream) {
    let _ = stream.read(&mut [0; 1]).await;
}

fn is_taken(standing: &Standing) -> bool {
    matches!(standing, Standing::Unregistered(EpmdError::Taken { .. }))
}
