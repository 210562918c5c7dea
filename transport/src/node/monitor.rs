//! Keeps a running node's addresses current, and checks that they lead to this process.
//!
//! [`Tracker`] decides when to move. This task reads the machine for it, rebinds and announces. It
//! also keeps the warning about the address current.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use convoke_core::{Contact, Target};
use tokio::sync::watch;

use super::bind::{Ports, Sockets};
use crate::error::StartError;
use crate::host::runtime::timeout::within;
use crate::identity::{self, GOSSIP_ALPN};
use crate::links::crash_hints::Listener;
use crate::links::quic::attempt::connect;
use crate::links::shared::Shared;
use crate::links::shared::command::Command;
use crate::links::shared::input::Input;
use crate::net::address::{Changes, Choice, Interfaces, Policy, SLOW_EVERY, Tracker};
use crate::net::reachability::route::RouteProblem;
use crate::setting_names::renamed;
use crate::view::publish::Published;

/// Time limit of the check for a cloned node in `is_taken`. Behind NAT, it can delay the start by
/// this much.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(750);

pub(super) struct Monitor {
    shared: Arc<Shared>,
    published: Arc<Published>,
    advertised: SocketAddr,
    sockets: Sockets,
    hints: Option<Listener>,
    /// The sockets from before the last move. Quinn may keep them bound, so if the node moves back to
    /// their address, it must reuse them.
    previous: Option<Sockets>,
    policy: Policy,
    choice: Choice,
    /// An address that the node cannot leave, and that the machine had at the start.
    fixed: Option<IpAddr>,
    /// Why the node should move, but does not.
    reported: Option<String>,
    /// Why other hosts probably cannot use `choice`.
    unreachable: Option<String>,
    warning: watch::Sender<Option<String>>,
}

impl Monitor {
    /// Starts the task, unless the node is configured for loopback. Returns the current warning about
    /// the address.
    pub(super) fn spawn(
        shared: &Arc<Shared>,
        published: &Arc<Published>,
        ports: &Ports,
        hints: Option<Listener>,
    ) -> watch::Receiver<Option<String>> {
        let unreachable = ports.policy.unreachable(ports.choice).as_ref().map(renamed);
        let (warning, current) = watch::channel(unreachable.clone());
        let tracker = || Tracker::new(ports.policy.clone(), ports.choice, ports.interfaces.clone());
        let tracker = ports.policy.may_change(ports.choice).then(tracker);
        if tracker.is_none() && ports.choice.listen.is_loopback() {
            return current;
        }
        let is_fixed =
            |ip: &IpAddr| tracker.is_none() && !ip.is_unspecified() && ports.interfaces.has(*ip);
        let own = [ports.choice.listen, ports.choice.advertise];
        let monitor = Self {
            shared: shared.clone(),
            published: published.clone(),
            advertised: ports.advertised,
            sockets: ports.sockets.clone(),
            hints,
            previous: None,
            policy: ports.policy.clone(),
            choice: ports.choice,
            fixed: own.into_iter().find(is_fixed),
            reported: None,
            unreachable,
            warning,
        };
        shared.tasks.spawn_lasting("address", monitor.run(tracker));
        current
    }

    async fn run(mut self, mut tracker: Option<Tracker>) {
        let changes = (tracker.is_some() || self.fixed.is_some()).then(Changes::subscribe);
        let log = |error: &io::Error| tracing::debug!("polling the network interfaces: {error}");
        let changes = changes.and_then(|it| it.inspect_err(log).ok());
        for check in 1..u64::MAX {
            self.shared.next_check().await;
            // The first turn also covers the time between the choice and the subscription.
            let is_slow_turn = check == 1 || check.is_multiple_of(SLOW_EVERY);
            let mut may_differ = is_slow_turn;
            if let Some(tracker) = &mut tracker {
                let is_stale = match &changes {
                    Some(changes) => changes.take() || check == 1 || tracker.is_blind(),
                    None => {
                        is_slow_turn
                            || tracker.is_unsettled()
                            || !Interfaces::is_local(tracker.address())
                    }
                };
                self.follow(tracker, is_stale).await;
                may_differ |= is_stale || tracker.choice() != self.choice;
                self.choice = tracker.choice();
            } else if let Some(ip) = self.fixed {
                let is_stale = changes.as_ref().map_or(is_slow_turn, Changes::take);
                if is_stale || check == 1 || self.reported.is_some() {
                    self.check_fixed(ip).await;
                    may_differ = true;
                }
            }
            if may_differ {
                self.unreachable = self.policy.unreachable(self.choice).as_ref().map(renamed);
            }
            let warning = self.reported.as_ref().or(self.unreachable.as_ref());
            self.warning.send_replace(warning.cloned());
            if is_slow_turn && is_taken(&self.shared, self.advertised).await {
                let concede = Input::Command(Command::ConcedeName);
                self.shared.submit(concede).await;
            }
        }
    }

    /// Runs one check of the address. Reads the machine's interfaces only if they may have changed.
    async fn follow(&mut self, tracker: &mut Tracker, is_stale: bool) {
        let snapshot = match is_stale {
            // Not on the protocol's thread, because a router's tables take long to read.
            true => self
                .shared
                .tasks
                .spawn_blocking(Interfaces::read)
                .await
                .ok(),
            false => None,
        };
        if tracker.observe(snapshot) {
            let error = self.refresh(tracker).await.err();
            let error = error.filter(|_| tracker.is_unsettled());
            self.report(error.map(|it| it.to_string()).or_else(|| tracker.problem()));
        } else if !tracker.is_unsettled() {
            self.report(tracker.problem());
        }
    }

    async fn check_fixed(&mut self, ip: IpAddr) {
        let read = move || Interfaces::read().problem_with(ip);
        // The read fails only if the runtime is shutting down.
        if let Ok(problem) = self.shared.tasks.spawn_blocking(read).await {
            self.report(problem);
        }
    }

    /// Chooses again, and moves if the tracker agrees.
    async fn refresh(&mut self, tracker: &mut Tracker) -> Result<(), StartError> {
        let fresh = tracker.choose().await;
        let decision = {
            let view = self.published.view.load();
            let others = view.members().filter(|it| it.name != *view.local());
            tracker.decide(
                fresh.as_ref().ok().copied(),
                others.map(|it| it.address.ip()),
            )
        };
        fresh?;
        let Some(choice) = decision else {
            return Ok(());
        };
        if choice.listen != tracker.choice().listen {
            self.rebind(choice)?;
        }
        tracker.moved(choice);
        self.advertised.set_ip(choice.advertise);
        tracing::info!(node = %self.shared.name(), listen = %choice.listen, advertise = %self.advertised, "address changed");
        let announce = Command::SetAddress(self.advertised);
        self.shared.submit(Input::Command(announce)).await;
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
        let explain =
            |it: String| format!("keeping the address {}: {}", self.advertised, renamed(&it));
        let problem = problem.map(explain);
        if let Some(new) = problem.as_ref().filter(|_| problem != self.reported) {
            tracing::warn!(node = %self.shared.name(), "{new}");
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
