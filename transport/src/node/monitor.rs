//! Keeps a running node's addresses current, and checks that they lead to this process.
//!
//! The node keeps its address while that address is assigned to the machine, so a wrong DNS answer
//! cannot move a working node.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::{Contact, Target};

use super::bind::{Ports, Sockets};
use crate::address::{Choice, Interfaces, Policy, Source};
use crate::command::Command;
use crate::crash_hints::Listener;
use crate::error::StartError;
use crate::identity::{self, GOSSIP_ALPN};
use crate::quic::attempt::connect;
use crate::quic::input::Input;
use crate::quic::node_state::Shared;
use crate::reachability::route::RouteProblem;
use crate::runtime::timeout::within;

/// While a condition lasts, such as being behind NAT, its lookups and handshakes are repeated only
/// once every `SLOW_EVERY` checks.
const SLOW_EVERY: u64 = 15;
/// Time limit of the check for a cloned node in `is_taken`. Behind NAT, it can delay the start by
/// this much.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(750);

pub(super) struct Monitor {
    shared: Arc<Shared>,
    policy: Policy,
    choice: Choice,
    advertised: SocketAddr,
    sockets: Sockets,
    hints: Option<Listener>,
    /// The sockets from before the last move. Quinn may keep them bound, so if the node moves back to
    /// their address, it must reuse them.
    previous: Option<Sockets>,
    reported: Option<String>,
}

impl Monitor {
    /// Starts the task, unless the node is configured for loopback.
    pub(super) fn spawn(shared: &Arc<Shared>, ports: &Ports, hints: Option<Listener>) {
        if ports.choice.listen.is_loopback() {
            return;
        }
        let monitor = Self {
            shared: shared.clone(),
            policy: ports.policy.clone(),
            choice: ports.choice,
            advertised: ports.advertised,
            sockets: ports.sockets.clone(),
            hints,
            previous: None,
            reported: None,
        };
        shared.tasks.spawn(monitor.run());
    }

    async fn run(mut self) {
        let (mut missed, mut assigned) = (0, Vec::new());
        for check in 1..u64::MAX {
            self.shared.next_check().await;
            missed = if self.has_address() { 0 } else { missed + 1 };
            if missed > 0 {
                // A change in the machine's addresses restarts the frequent lookups, because DNS
                // may be updated late.
                let current = Interfaces::read().addresses();
                if std::mem::replace(&mut assigned, current) != assigned {
                    missed = 1;
                }
            }
            let is_slow_turn = check.is_multiple_of(SLOW_EVERY);
            // The default route may appear after the start.
            let may_change = missed > 0 || self.choice.source == Source::Primary;
            if (1..SLOW_EVERY).contains(&missed) || (may_change && is_slow_turn) {
                let problem = self.refresh().await.err().map(|error| error.to_string());
                self.report(problem);
            }
            if (check == 1 || is_slow_turn) && is_taken(&self.shared, self.advertised).await {
                let concede = Input::Command(Command::ConcedeName);
                self.shared.submit(concede).await;
            }
        }
    }

    fn has_address(&self) -> bool {
        let ip = match self.policy.advertise {
            Some(_) => self.choice.listen,
            None => self.choice.advertise,
        };
        !ip.is_loopback() && Interfaces::is_local(ip)
    }

    async fn refresh(&mut self) -> Result<(), StartError> {
        let choice = self.policy.choose().await?;
        // Never move to loopback, which may be the machine's only address between two DHCP leases.
        if choice.advertise.is_loopback() || choice.advertise.is_unspecified() {
            return Ok(());
        }
        if self.has_address() && !Interfaces::is_local(choice.advertise) {
            return Ok(());
        }
        if choice.listen != self.choice.listen {
            self.rebind(choice)?;
        }
        let before = std::mem::replace(&mut self.choice, choice);
        if (before.listen, before.advertise) != (choice.listen, choice.advertise) {
            self.advertised.set_ip(choice.advertise);
            tracing::info!(node = %self.shared.name(), listen = %choice.listen, advertise = %self.advertised, "address changed");
            let announce = Command::SetAddress(self.advertised);
            self.shared.submit(Input::Command(announce)).await;
        }
        Ok(())
    }

    fn rebind(&mut self, choice: Choice) -> Result<(), StartError> {
        let sockets = match &self.previous {
            Some(previous) if previous.bound.gossip.ip() == choice.listen => previous.clone(),
            _ => self
                .sockets
                .moved_to(&*self.shared.network, choice.listen)?,
        };
        if let Some(endpoints) = self.shared.endpoints() {
            // These fail only for a socket without a local address, which binding has ruled out.
            let _ = endpoints.gossip.rebind_abstract(sockets.gossip.clone());
            let _ = endpoints.rpc.rebind_abstract(sockets.rpc.clone());
        }
        self.shared.set_bound(sockets.bound);
        if let Some(hints) = &self.hints {
            hints.move_to(sockets.bound.gossip);
        }
        self.previous = Some(std::mem::replace(&mut self.sockets, sockets));
        Ok(())
    }

    fn report(&mut self, problem: Option<String>) {
        if let Some(new) = problem.as_ref().filter(|_| problem != self.reported) {
            tracing::warn!(node = %self.shared.name(), "keeping the address {}: {new}", self.advertised);
        }
        self.reported = problem;
    }
}

/// Whether another process with this node's name answers at its advertised address, as on a cloned
/// machine. Gossip cannot detect this: two processes at one address look like a restart.
pub(super) async fn is_taken(shared: &Shared, address: SocketAddr) -> bool {
    let listen = shared.bound().gossip.ip();
    if Interfaces::is_local(address.ip()) || RouteProblem::find(listen, address).is_some() {
        return false;
    }
    let name = shared.name().clone();
    let config = shared.identity.client_config(GOSSIP_ALPN);
    let Ok(connecting) = connect(
        shared,
        config,
        &Target::Node(Contact { name, address }),
        address,
    ) else {
        return false;
    };
    let Some(Ok(connection)) = within(HANDSHAKE_TIMEOUT, connecting).await else {
        return false;
    };
    !shared.identity.is_own(&connection)
        && identity::peer_name(&connection).is_ok_and(|name| name == *shared.name())
}
