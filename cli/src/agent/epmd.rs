//! epmd mode: a node takes a gossip port from a range, and registers it with its host's `epmd`.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use convoke::port_map::PortFuture;
use convoke::{NodeName, PortError, PortMap};
use convoke_core::name::{OffsetError, RPC_PORT_BASE};
use convoke_discovery::epmd::{
    EpmdError, Listed, Place, Registering, Registration, Standing, look_up, names,
};
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::config::{PortMapping, Settings};
use crate::exit::{Code, Exit};
use crate::host::environment::Environment;
use crate::model::EpmdState;
use crate::model::health::Fault;

/// How long a lookup is retried. This is the same as the dial timeout. Retrying lets nodes that
/// start together find each other, even if one asks before the other has registered.
const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay between two attempts of a lookup.
const LOOK_UP_PAUSE: Duration = Duration::from_millis(100);
/// Minimum timeout of a request. With a shorter one, a busy host would time out on a responsive epmd.
const REQUEST_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// Maximum number of names in an error message.
const NAMES_SHOWN: usize = 10;

/// The port map of a node in epmd mode, and its registration.
#[derive(Debug)]
pub(crate) struct Epmd {
    place: Place,
    ports: RangeInclusive<u16>,
    embedded: bool,
    /// Held only for one read or update.
    registration: Mutex<Option<Registration>>,
}

impl Epmd {
    /// Builds the port map from the settings and Erlang's environment variables. `None` in
    /// conventional mode.
    ///
    /// # Errors
    /// If one of the variables is malformed.
    pub(crate) fn of(
        settings: &Settings,
        environment: &Environment,
    ) -> anyhow::Result<Option<Arc<Self>>> {
        let node = &settings.node;
        if node.port_mapping != PortMapping::Epmd {
            return Ok(None);
        }
        let variable = |name: &str| environment.text(name).map(str::to_owned);
        let place = Place::from_variables(variable)
            .map_err(|error| Exit::new(Code::Configuration, error.to_string()))?;
        Ok(Some(Arc::new(Self {
            place,
            ports: node.dist_listen_min..=node.dist_listen_max,
            embedded: node.epmd_embedded,
            registration: Mutex::new(None),
        })))
    }

    /// The state of the registration; `None` before it has begun.
    pub(crate) fn state(&self) -> Option<EpmdState> {
        let standing = self.registration().as_ref()?.standing();
        Some(match standing {
            Standing::Registered { at, embedded } => EpmdState {
                registered: true,
                at: Some(at),
                embedded,
                reason: None,
            },
            Standing::Unregistered(error) => EpmdState {
                registered: false,
                at: None,
                embedded: false,
                reason: Some(Fault::of_epmd(error).to_string()),
            },
        })
    }

    /// Why the node is not registered.
    pub(crate) fn fault(&self) -> Option<Fault> {
        match self.registration().as_ref()?.standing() {
            Standing::Registered { .. } => None,
            Standing::Unregistered(error) => Some(Fault::of_epmd(error)),
        }
    }

    /// Ends the registration when the node has stopped.
    pub(crate) fn end(&self) {
        self.registration().take();
    }

    fn registration(&self) -> MutexGuard<'_, Option<Registration>> {
        // Each update is a single call, so the value is consistent even after a panic.
        self.registration
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl PortMap for Epmd {
    fn gossip_ports(&self, _own: &NodeName) -> Result<RangeInclusive<u16>, OffsetError> {
        Ok(self.ports.clone())
    }

    /// The conventional RPC port, or 0 (any free port) if the name's number is too large for a port
    /// offset.
    fn rpc_port(&self, own: &NodeName) -> Result<u16, OffsetError> {
        Ok(own.port_offset().map_or(0, |offset| RPC_PORT_BASE + offset))
    }

    fn announce<'a>(&'a self, own: &'a NodeName, port: u16) -> PortFuture<'a, ()> {
        Box::pin(async move {
            let registering = Registering {
                name: own.local_part().to_owned(),
                port,
                place: self.place.clone(),
                embedded: self.embedded,
            };
            let registration = Registration::begin(registering).await;
            let registration =
                registration.map_err(|error| PortError::Service(error.to_string()))?;
            if let Standing::Unregistered(error) = registration.standing() {
                warn!("{}", Fault::of_epmd(error));
            }
            *self.registration() = Some(registration);
            Ok(())
        })
    }

    fn look_up<'a>(&'a self, name: &'a NodeName, host: IpAddr) -> PortFuture<'a, u16> {
        Box::pin(async move {
            let at = self.place.of_host(host);
            let deadline = Instant::now() + LOOK_UP_TIMEOUT;
            loop {
                let left = deadline.saturating_duration_since(Instant::now());
                match look_up(name.local_part(), at, left.max(REQUEST_TIMEOUT_MIN)).await {
                    Ok(port) => return Ok(port),
                    Err(error) if is_retryable(&error) && left > LOOK_UP_PAUSE => {
                        sleep(LOOK_UP_PAUSE).await;
                    }
                    Err(error) => return Err(not_found(&error).await),
                }
            }
        })
    }

    fn words(&self) -> String {
        format!("from epmd on TCP port {}", self.place.port)
    }

    fn is_fixed(&self) -> bool {
        false
    }
}

/// Lists the first [`NAMES_SHOWN`] names.
fn known(listed: &[Listed]) -> String {
    let names = listed.iter().take(NAMES_SHOWN);
    let names: Vec<&str> = names.map(|listed| listed.name.as_str()).collect();
    match listed.len().saturating_sub(NAMES_SHOWN) {
        _ if names.is_empty() => "none".to_owned(),
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}

/// Whether a retry may succeed, because the node or its `epmd` may still be starting.
fn is_retryable(error: &EpmdError) -> bool {
    match error {
        EpmdError::Unknown { .. } => true,
        EpmdError::Unreachable { kind, .. } => *kind == ErrorKind::ConnectionRefused,
        _ => false,
    }
}

/// The error of a failed lookup on a peer's host.
async fn not_found(error: &EpmdError) -> PortError {
    let text = match error {
        EpmdError::Unknown { at, .. } => match names(*at, REQUEST_TIMEOUT_MIN).await {
            Ok(listed) => format!("{error}. Registered names: {}", known(&listed)),
            Err(_) => error.to_string(),
        },
        EpmdError::Unreachable { at, .. } | EpmdError::Timeout { at, .. } => format!(
            "{error}: start epmd on that host (`epmd -daemon`, or node.epmd_embedded = true \
             on a node there) and open TCP port {}",
            at.port()
        ),
        other => other.to_string(),
    };
    match error {
        EpmdError::Unreachable { .. } | EpmdError::Timeout { .. } if !is_retryable(error) => {
            PortError::Silent(text)
        }
        _ => PortError::Service(text),
    }
}
