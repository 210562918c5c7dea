//! Runs port checks and reset probes for a node.
//!
//! They bypass the node's sockets, so each first asks the [`Network`](crate::Network) whether it may be sent.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::Contact;
use tokio::sync::Semaphore;

use crate::links::shared::Shared;
use crate::links::shared::input::Input;
use crate::net::reachability::port_check::is_refused;
use crate::net::reachability::reset_probe::ResetProbe;
use crate::net::reachability::socket::ProbeSocket;

/// Maximum number of concurrent port checks. Further checks are dropped and counted, so the failure of
/// their targets is detected only by timeouts.
const SOCKETS_MAX: usize = 128;

/// Checks peers from the gossip socket's IP address.
#[derive(Debug)]
pub(crate) struct PeerChecker {
    shared: Arc<Shared>,
    sockets: Arc<Semaphore>,
}

impl PeerChecker {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            sockets: Arc::new(Semaphore::new(SOCKETS_MAX)),
        }
    }

    /// Starts a port check. A closed port is reported as [`Input::PortClosed`].
    pub(crate) fn check_port(&self, at: Contact) {
        let local = self.shared.bound().gossip;
        if !self.shared.network.carries_port_check(local, at.address) {
            return;
        }
        let Ok(socket) = self.sockets.clone().try_acquire_owned() else {
            return self.shared.counters.port_checks_dropped.add();
        };
        let (shared, local) = (self.shared.clone(), local.ip());
        self.shared.tasks.spawn(async move {
            if is_refused(&*shared.network, local, at.address).await {
                shared.submit(Input::PortClosed(at)).await;
            }
            drop(socket);
        });
    }

    /// Whether the node answers a reset probe before the timeout.
    pub(crate) async fn answers_reset_probe(&self, at: &Contact, timeout: Duration) -> bool {
        let local = self.shared.bound().gossip;
        if !self.shared.network.carries_port_check(local, at.address) {
            tokio::time::sleep(timeout).await;
            return false;
        }
        let probe = ResetProbe::new(&self.shared.identity, &at.name);
        match ProbeSocket::connect(&*self.shared.network, local.ip(), at.address).await {
            Ok(socket) => probe.is_answered(&socket, timeout).await,
            Err(_) => false,
        }
    }
}
