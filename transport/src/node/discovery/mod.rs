//! Attaches a discovery strategy to a node.
//!
//! The engine decides whether discovery is on: a leave turns it off, even across restarts. The loop that runs
//! the strategy is enabled and disabled to match, and is told when the node's address changes or it may rest.
//!
//! If every member asked the source, its load would grow with the cluster. A member therefore rests
//! once it is in its cluster, its last pass has succeeded, and it sees 32 alive members with lower IDs.
//! Each side of a partition has its own 32.

pub(crate) mod seed_list;

use std::collections::BTreeSet;
use std::fmt;
use std::mem::DropGuard;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use convoke_core::voting::Bootstrap;
use convoke_core::{DiscoveryStep, Host, Uncertainty};
use convoke_discovery::{Me, Seed, Strategy, Watch, WatchOptions, watch};
use tokio::time::sleep;

use super::{Node, WeakNode};
use crate::error::StartError;
use crate::host::runtime::tasks::Failure;
use crate::links::shared::Shared;
use crate::links::shared::command::Command;
use crate::links::shared::input::Input;
use crate::net::address::serves_both_families;
use crate::net::peer::{Peer, ResolveError};
use crate::options::Options;
use crate::seeds::probes::can_probe;
use crate::seeds::running::Running;
use crate::seeds::table::SeedTable;
use crate::seeds::{Target, TargetError};
use crate::services::lock;
use crate::view::View;
use crate::view::publish::Published;

/// The time between the extra passes of a node that has not reached its cluster, while seeds do not
/// resolve. Containers that start together get their names within moments.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of such passes. Later ones run at the usual interval.
const LOOKUPS_MAX: u32 = 24;
/// The number of members that keep running their strategy. The others rest.
const LOOKOUTS: usize = 32;

/// A strategy that runs on a node until the node stops. Dropping this handle does not stop it.
#[derive(Clone)]
pub struct Discovery {
    node: WeakNode,
    strategy: Arc<dyn Strategy>,
    watch: Arc<Watch>,
    seeds: Arc<SeedTable>,
}

impl Node {
    /// Starts a node that finds its cluster with a discovery strategy. Most programs start this way.
    ///
    /// ```no_run
    /// use convoke::discovery::Static;
    /// use convoke::{Bootstrap, Node};
    ///
    /// # async fn example(options: convoke::Options) -> Result<(), Box<dyn std::error::Error>> {
    /// let seeds = vec!["app@10.0.0.1".parse()?, "app@10.0.0.2".parse()?, "app@10.0.0.3".parse()?];
    /// let node = Node::start_discovering(options, Bootstrap::Expect(3), |_| Static::new(seeds)).await?;
    /// if !node.ready().await {
    ///     return Err("the node stopped before it was ready".into());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// A new node joins the cluster of its seeds. If they have none, it forms one with them once
    /// `bootstrap` is met, and has no quorum until then. Pass [`Bootstrap::Expect`] with the number of
    /// nodes that you start initially, or [`Bootstrap::JoinOnly`] on a node that is added later. This
    /// call sets [`Options::bootstrap`] and [`Options::discovery`], and does not wait for other nodes.
    ///
    /// No cluster forms while the strategy has never succeeded, or a seed is silent or does not resolve,
    /// because a cluster may be running there. Under `Bootstrap::Expect(1)` that wait ends by itself.
    ///
    /// `strategy` is given the new node, because some strategies need its
    /// [identity](Node::discovery_identity). The strategy runs until the node stops. After the node leaves
    /// or is removed, it pauses until [`Node::set_discovery`] enables it again.
    ///
    /// Dropping the future leaves no node running, but the data directory may have been created.
    ///
    /// # Errors
    /// The same as for [`Node::start`]. A strategy that fails is logged and retried.
    ///
    /// # Panics
    /// Outside a Tokio runtime with I/O and timers enabled.
    pub async fn start_discovering<S: Strategy>(
        options: Options,
        bootstrap: Bootstrap,
        strategy: impl FnOnce(&Self) -> S,
    ) -> Result<Self, StartError> {
        let options = Options {
            discovery: true,
            bootstrap,
            ..options
        };
        let node = Self::start(options).await?;
        node.discover(strategy(&node));
        Ok(node)
    }

    /// Adds a discovery strategy to a running node. Prefer [`Node::start_discovering`], unless you
    /// need a second strategy or the returned handle.
    ///
    /// For its first strategy, a new node waits only if it was started with [`Options::discovery`],
    /// and only for 5 s. Otherwise, under the default [`Options::bootstrap`], it has already formed a
    /// cluster of its own. It still joins the nodes that it finds, but this call logs a warning.
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    pub fn discover(&self, strategy: impl Strategy) -> Discovery {
        self.discover_with(Arc::new(strategy), WatchOptions::default())
    }

    /// Like [`Node::discover`], with chosen intervals; prefer [`Node::start_discovering`] if the
    /// defaults do. If `options.enabled` is false, this call does not change [whether discovery is
    /// enabled](Node::set_discovery).
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    pub fn discover_with(
        &self,
        strategy: Arc<dyn Strategy>,
        mut options: WatchOptions,
    ) -> Discovery {
        let started = &self.0.started;
        let turn_on =
            options.enabled && started.may_enable_discovery.swap(false, Ordering::Relaxed);
        options.enabled = self.discovery_enabled();
        let (address, interval) = (self.discovery_identity().address, options.interval);
        strategy.set_local_address(address);
        if serves_both_families(self.gossip_address().ip()) {
            strategy.set_dual_stack();
        }
        let number = started.seeds.on_strategy(interval);
        if (turn_on || options.enabled) && lock(&self.0.watches).is_empty() {
            self.warn_if_founded();
        }
        let proposer = (self.downgrade(), strategy.clone());
        let mut watches = lock(&self.0.watches);
        let watch = Arc::new(watch(strategy.clone(), options, move |seed| {
            let (node, strategy) = proposer.clone();
            Box::pin(async move {
                if let Some(node) = node.upgrade() {
                    let outcome = node.propose_seed(&*strategy, &seed).await;
                    if let Seed::Name(name) = seed {
                        let failure = outcome.as_ref().err().map(TargetError::of_peer);
                        node.record_lookup(&Target::Peer(name.into()), failure.as_ref());
                    }
                }
            })
        }));
        watches.push(Arc::downgrade(&watch));
        drop(watches);
        let discovery = Discovery {
            node: self.downgrade(),
            strategy,
            watch,
            seeds: started.seeds.clone(),
        };
        started
            .shared
            .tasks
            .spawn(discovery.clone().follow(address, turn_on));
        let (shared, published) = (started.shared.clone(), started.published.clone());
        let progress = discovery
            .clone()
            .report(shared, published, number, interval);
        started.shared.tasks.spawn(progress);
        discovery
    }

    /// This node's name, advertised address and cluster name, for strategies that register the
    /// node.
    pub fn discovery_identity(&self) -> Me {
        let view = self.view();
        Me {
            name: self.name().clone(),
            address: own_address(&view).unwrap_or(self.gossip_address()),
            cluster: view.cluster_name().to_owned(),
        }
    }

    /// Enables or disables discovery. While it is disabled, attached strategies pause and
    /// [proposed](Node::propose) peers are ignored. If a strategy is configured, the setting is
    /// stored in the data directory and survives a restart.
    ///
    /// Does nothing on a stopped node. Dropping the future does not undo the change.
    pub async fn set_discovery(&self, on: bool) {
        // No answer means that the node has ended, and discovery with it.
        let _ = self.command(|reply| Command::SetDiscovery(on, reply)).await;
    }

    /// Whether discovery is enabled. It becomes false when the node leaves or is removed; see
    /// [`Node::set_discovery`].
    pub fn discovery_enabled(&self) -> bool {
        self.0.started.published.discovery.load(Ordering::Relaxed)
    }

    /// Offers a peer as a seed, once; prefer a [strategy](Node::start_discovering), which retries. If
    /// the peer is in another cluster with the same name, one of the two nodes joins the other's cluster.
    ///
    /// Returns without waiting for the outcome; see [`Node::seed_failures`]. The peer is ignored if
    /// it is a running member, if discovery is disabled, or during a join or leave. Cancel safe.
    ///
    /// # Errors
    /// If the peer's host or port cannot be resolved.
    #[doc(hidden)]
    pub async fn propose(&self, peer: &Peer) -> Result<(), ResolveError> {
        let (target, shared) = (self.resolve(peer).await?, &self.0.started.shared);
        let propose = Command::Propose(target);
        shared.submit(Input::Command(propose)).await;
        if lock(&self.0.watches).is_empty() {
            let step = Command::Discovery(DiscoveryStep::Proposed);
            shared.submit(Input::Command(step)).await;
        }
        Ok(())
    }

    /// The [proposed](Node::propose) seeds that could not be joined, sorted by address, each with
    /// the latest reason. The reason includes the address.
    pub fn seed_failures(&self) -> Vec<(SocketAddr, String)> {
        let failures = self.failed_seeds().into_iter();
        failures.map(|it| (it.address, it.to_string())).collect()
    }

    /// Like [`Node::seed_failures`], with the causes.
    #[doc(hidden)]
    pub fn failed_seeds(&self) -> Vec<crate::net::failure::Failure> {
        self.0.started.seeds.failures()
    }

    /// Warns if the first strategy comes too late to keep the node from forming its own cluster.
    fn warn_if_founded(&self) {
        let view = self.view();
        let status = view.quorum_status();
        let is_alone =
            view.unordered_members().nth(1).is_none() && status.voters().nth(1).is_none();
        let has_founded = is_alone && view.quorum() && status.awaited().is_none();
        if has_founded && !self.0.started.resumed_discovery {
            tracing::warn!(
                node = %self.name(),
                "this node formed a cluster of its own before discovery began, so it may have quorum beside another cluster: start it with Node::start_discovering"
            );
        }
    }

    /// Stops every strategy and withdraws its registration.
    pub(super) async fn end_discovery(&self) {
        let watches = std::mem::take(&mut *lock(&self.0.watches));
        for watch in watches.iter().filter_map(std::sync::Weak::upgrade) {
            watch.shutdown().await;
        }
    }

    pub(super) fn record_lookup(&self, seed: &Target, failure: Option<&TargetError>) {
        let started = &self.0.started;
        started.seeds.resolved(seed, failure, started.shared.now());
    }

    async fn propose_seed(&self, strategy: &dyn Strategy, seed: &Seed) -> Result<(), ResolveError> {
        for peer in self.peers_of(strategy, seed).await? {
            self.propose(&peer).await?;
        }
        Ok(())
    }

    async fn peers_of(
        &self,
        strategy: &dyn Strategy,
        seed: &Seed,
    ) -> Result<Vec<Peer>, ResolveError> {
        let name = match seed {
            Seed::Address(address) => return Ok(vec![Peer::Address(*address)]),
            Seed::Name(name) => name,
        };
        let listed = strategy.addresses_of(name);
        if listed.is_empty() || matches!(name.host(), Host::Ip(_)) {
            return Ok(vec![Peer::Name(name.clone())]);
        }
        // Skip a running member by name, because it may advertise an address other than the listed one.
        if self.view().running_member(name).is_some() {
            return Ok(Vec::new());
        }
        let (mut peers, mut failure) = (Vec::new(), None);
        for ip in listed {
            match self.0.started.port_map.look_up(name, ip).await {
                Ok(port) => peers.push(Peer::Address(SocketAddr::new(ip, port))),
                Err(error) => failure = Some(error),
            }
        }
        match failure {
            Some(error) if peers.is_empty() => Err(error.into()),
            _ => Ok(peers),
        }
    }
}

impl Discovery {
    /// The loop that runs the strategy: use it to read the status and counters, or to run a pass
    /// now. To enable or disable it, use [`Node::set_discovery`].
    pub fn watch(&self) -> &Watch {
        &self.watch
    }

    /// The seeds that could not be resolved, each with the reason.
    pub fn unresolved(&self) -> Vec<(Seed, String)> {
        let found = self.watch.status().last.and_then(|pass| pass.outcome.ok());
        // The last pass of a resting node may be hours old, so its failures expire.
        let found = found.filter(|_| !self.watch.is_resting());
        let listed: Option<BTreeSet<_>> = found.as_ref().map(|it| it.seeds.iter().collect());
        self.seeds.unresolved(|seed, is_unlisted| match seed {
            Target::Peer(Peer::Name(name)) => Some(Seed::Name(name.clone()))
                .filter(|seed| listed.as_ref().map_or(!is_unlisted, |it| it.contains(seed))),
            _ => None,
        })
    }

    /// The seeds whose failing lookup holds up a first start, sorted.
    #[doc(hidden)]
    pub fn awaited_lookups(&self, view: &View) -> Vec<String> {
        let failed = self.failed_lookups(view).into_iter();
        let mut seeds: Vec<_> = failed.map(|(seed, _)| seed.to_string()).collect();
        seeds.sort();
        seeds
    }

    /// The peers that a seed stands for. Addresses that the source lists take precedence over DNS.
    /// Cancel safe.
    ///
    /// # Errors
    /// If the source lists addresses for the seed, and the port lookup fails for all of them.
    pub async fn peers(&self, seed: &Seed) -> Result<Vec<Peer>, ResolveError> {
        match self.node.upgrade() {
            Some(node) => node.peers_of(&*self.strategy, seed).await,
            None => Ok(Vec::new()),
        }
    }

    /// Tells the engine of the strategy's successful passes. `number` is from [`SeedTable::on_strategy`].
    async fn report(
        self,
        shared: Arc<Shared>,
        published: Arc<Published>,
        number: usize,
        interval: Duration,
    ) {
        let report = |step| shared.submit(Input::Command(Command::Discovery(step)));
        let has_reached = || published.view.load().uncertainty != Some(Uncertainty::NotReached);
        report(DiscoveryStep::Asking(interval)).await;
        let mut passes = 0;
        let mut lookups = 0;
        loop {
            self.watch.proposed(passes + 1).await;
            passes = self.watch.counters().proposed;
            let hosts = self.strategy.listed_hosts();
            // A pass of a strategy that resolves its hosts itself costs queries for each of them.
            let may_repeat = hosts.is_empty() && lookups < LOOKUPS_MAX;
            for host in hosts {
                let failure = host.failure.map(TargetError::of_host);
                let seed = Target::Domain(host.name, host.port);
                self.seeds.resolved(&seed, failure.as_ref(), shared.now());
            }
            let is_settled = self.strategy.is_settled();
            if !self.seeds.on_pass(number, is_settled, shared.now()) {
                continue;
            }
            let step = self.step(&published.view.load());
            report(step).await;
            if step != DiscoveryStep::Answered(0) && may_repeat && !has_reached() {
                lookups += 1;
                sleep(LOOKUP_INTERVAL).await;
                if !has_reached() {
                    // The watch loop logs a failure.
                    let _ = self.watch.run_once().await;
                }
            }
        }
    }

    /// As [`SeedTable::failed_lookups`]. A member has answered, whatever its lookup says.
    fn failed_lookups(&self, view: &View) -> Vec<(Target, bool)> {
        let running = Running::new(view, &self.seeds);
        let mut failed = self.seeds.failed_lookups();
        failed.retain(|(seed, _)| running.member(seed).is_none() && !running.has_host_of(seed));
        failed
    }

    /// The result of the last pass.
    fn step(&self, view: &View) -> DiscoveryStep {
        let failed = self.failed_lookups(view);
        if failed.iter().any(|&(_, may_run)| may_run) {
            DiscoveryStep::Incomplete(failed.len())
        } else {
            DiscoveryStep::Answered(failed.len())
        }
    }

    async fn follow(self, mut registered: SocketAddr, turn_on: bool) {
        let Some(node) = self.node.upgrade() else {
            return;
        };
        if turn_on {
            node.set_discovery(true).await;
        }
        let published = node.0.started.published.clone();
        let tasks = node.0.started.shared.tasks.clone();
        drop(node);
        // The loop ends with the node, even if the application still holds its handle.
        let _stop = DropGuard::new(&self.watch, |watch| watch.disable());
        loop {
            let changed = published.changed.notified();
            let address = own_address(&published.view.load()).unwrap_or(registered);
            if std::mem::replace(&mut registered, address) != address {
                self.watch.set_local_address(address).await;
            }
            self.watch
                .set_resting(size_if_spare(&published.view.load()));
            self.watch
                .set_settled(settled_size(&published.view.load()).unwrap_or(0));
            let wanted = published.discovery.load(Ordering::Relaxed);
            match (wanted, self.watch.status().enabled) {
                (true, false) => self.watch.enable(),
                (false, true) => self.watch.disable(),
                _ => {}
            }
            tokio::select! {
                biased;
                () = changed => {}
                () = self.watch.panicked() => {
                    return tasks.fail(Failure { task: "discovery", has_panicked: true });
                }
            }
        }
    }
}

impl fmt::Debug for Discovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Discovery")
            .field("strategy", &self.strategy.name())
            .finish_non_exhaustive()
    }
}

/// The size of the cluster, if the node is in it and enough other members look out for new nodes. Each
/// side of a partition has its own. Quorum does not matter, or overload would wake all members at once.
fn size_if_spare(view: &View) -> Option<usize> {
    let lower = view
        .members
        .unordered()
        .filter(|it| it.name.id() < view.local().id());
    let has_lookouts = || lower.filter(|it| can_probe(it)).nth(LOOKOUTS - 1).is_some();
    settled_size(view).filter(|&size| size > LOOKOUTS && has_lookouts())
}

fn settled_size(view: &View) -> Option<usize> {
    let is_settled = view.uncertainty().is_none() && view.quorum_status().epoch().is_some();
    is_settled.then(|| view.size())
}

fn own_address(view: &View) -> Option<SocketAddr> {
    view.member(view.local()).map(|member| member.address)
}
