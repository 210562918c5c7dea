//! Runs the configured discovery strategy, and lets an operator enable, disable or trigger it.

mod exec;
mod name_check;
pub(super) mod other_hosts;
mod seed_states;
mod strategy;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use convoke::discovery::SeedList;
use convoke::seeds::Target;
use convoke::{Bootstrap, NoQuorum, Node, View};
use convoke_core::remedy::Step;
use convoke_discovery::{Seed, Strategy, WatchOptions};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::config::{self, Settings, pitfalls};
use crate::model::voting::SeedFailure;
use crate::model::{DiscoveryState, SeedStanding, SeedState, Trouble};
use name_check::NameCheck;
pub(crate) use strategy::etcd_tls;

const RESTING: &str = "resting, while 32 other members look for new nodes";

/// How long a stop waits for a pass in progress and the deregistration. It covers an etcd election,
/// in which a request can time out on two servers.
const STOP_WAIT: Duration = Duration::from_secs(6);

pub(crate) struct Discovery {
    node: Node,
    strategy: config::Discovery,
    implementation: Arc<dyn Strategy>,
    /// The seeds of the static strategy. `None` with any other strategy.
    list: Option<Arc<SeedList>>,
    /// The first of them that is not this node.
    other_seed: watch::Sender<Option<String>>,
    /// Whether `cluster.founder` lets every node form a cluster.
    may_any_found: AtomicBool,
    attached: convoke::discovery::Discovery,
    name_check: Arc<NameCheck>,
    /// Why the other nodes' discovery cannot find this node, with the fix.
    unfindable_name: Option<String>,
    stopping: CancellationToken,
}

impl Discovery {
    /// Starts polling the configured strategy, unless the node left its cluster earlier.
    pub(crate) fn start(node: &Node, settings: &Settings) -> Self {
        let stopping = CancellationToken::new();
        let (implementation, list) = strategy::choose(node, settings, &stopping);
        let enabled = settings.cluster.discovery != config::Discovery::Manual;
        let interval = settings.cluster.discovery_interval;
        let mut options = WatchOptions {
            interval,
            enabled,
            ..WatchOptions::default()
        };
        if settings.cluster.discovery == config::Discovery::Exec {
            // Extend the lookup timeout, so that `cluster.exec.timeout` expires first: its error
            // message is more useful.
            options.timeout += settings.cluster.exec.timeout;
        }
        let attached = node.discover_with(implementation.clone(), options);
        let name_check = Arc::new(NameCheck::new(node, implementation.clone(), settings));
        if enabled {
            let name_check = name_check.clone();
            let attached = attached.clone();
            let checking = async move { name_check.follow(attached.watch()).await };
            tokio::spawn(stopping.clone().run_until_cancelled_owned(checking));
        }
        let unfindable_name = pitfalls::unfindable_name(settings);
        if let Some(warning) = &unfindable_name {
            tracing::warn!("{warning}");
        }
        Self {
            node: node.clone(),
            strategy: settings.cluster.discovery,
            implementation,
            list,
            other_seed: watch::Sender::new(other_seed(node, settings)),
            may_any_found: settings.may_any_found().into(),
            attached,
            name_check,
            unfindable_name,
            stopping,
        }
    }

    /// The strategy, whether it is enabled, and the results of its last lookup and registration.
    pub(crate) fn state(&self) -> DiscoveryState {
        let status = self.attached.watch().status();
        let enabled = self.is_configured() && self.node.discovery_enabled();
        let last = status.last.filter(|_| self.is_configured());
        let found = last.as_ref().and_then(|pass| pass.outcome.as_ref().ok());
        let failing = last.as_ref().and_then(|pass| {
            let error = pass.outcome.as_ref().err()?;
            Some(Trouble::new(error, pass.since))
        });
        let unregistered = status.registration.and_then(|registration| {
            let error = registration.outcome.err()?;
            Some(Trouble::new(&error, registration.since))
        });
        let resting = self
            .attached
            .watch()
            .is_resting()
            .then(|| RESTING.to_owned());
        let remark = (self.implementation.remark()).or_else(|| self.founder_advice());
        let remarks = [resting, remark, self.name_check.warning()];
        let remarks: Vec<_> = remarks.into_iter().flatten().collect();
        DiscoveryState {
            strategy: self.strategy.to_string(),
            source: self.is_configured().then(|| self.implementation.source()),
            enabled,
            found: found.map(|found| found.seeds.len()),
            failing,
            unregistered,
            remark: (!remarks.is_empty()).then(|| remarks.join("; ")),
        }
    }

    /// The seeds that could not be resolved or joined. Empty while discovery is disabled.
    pub(crate) fn seed_failures(&self) -> Vec<SeedFailure> {
        if !self.node.discovery_enabled() {
            return Vec::new();
        }
        let failed = self.node.failed_seeds().into_iter().map(|failure| {
            let reason = self.name_check.explain(&failure);
            SeedFailure::new(failure.address.to_string(), reason, Some(&failure.cause))
        });
        let unresolved =
            (self.unresolved()).map(|(seed, reason)| SeedFailure::new(seed, reason, None));
        failed.chain(unresolved).collect()
    }

    /// The seeds whose failing lookup holds up a first start.
    pub(crate) fn unresolved_seeds(&self, view: &View) -> Vec<String> {
        match view.quorum_status().awaited() {
            Some(NoQuorum::Seeds(_)) => self.attached.awaited_lookups(view),
            _ => Vec::new(),
        }
    }

    fn unresolved(&self) -> impl Iterator<Item = (String, String)> {
        // The last pass of a resting node may be hours old.
        let is_current = !self.attached.watch().is_resting();
        let names = self.attached.unresolved().into_iter();
        names
            .map(|(seed, reason)| (seed.to_string(), reason))
            .chain(self.unresolved_hosts().filter(move |_| is_current))
    }

    /// The listed hosts that yield no seed, each with the reason.
    fn unresolved_hosts(&self) -> impl Iterator<Item = (String, String)> {
        let listed = self.implementation.listed_hosts().into_iter();
        listed
            .filter_map(|host| Some((format!("{}:{}", host.name, host.port), host.failure?)))
            .chain(self.list.iter().flat_map(|list| list.unresolved()))
    }

    /// Seeds that start on empty disks look like a first start to themselves, while the members that are
    /// not seeds may keep quorum.
    fn founder_advice(&self) -> Option<String> {
        let view = self.node.view();
        let has_other_members = view.quorum() && view.size() > self.seed_count()?.max(1);
        (has_other_members && self.may_any_found.load(Relaxed)).then(|| {
            "set cluster.founder = \"none\" on all nodes, so that the seeds cannot form a second \
             cluster if they are replaced together"
                .to_owned()
        })
    }

    /// A static seed other than this node.
    pub(crate) fn other_seed(&self) -> Option<String> {
        self.other_seed
            .borrow()
            .clone()
            .filter(|_| self.is_static())
    }

    /// The number of distinct nodes among the static seeds. `None` with any other strategy.
    pub(crate) fn seed_count(&self) -> Option<usize> {
        self.list.as_ref().map(|list| list.node_count())
    }

    /// The static seeds. `None` while discovery is disabled, because the node then does not learn which
    /// member answers at a seed's address.
    pub(crate) fn followed_seeds(&self) -> Option<&SeedList> {
        self.list
            .as_deref()
            .filter(|_| self.node.discovery_enabled())
    }

    /// The seeds that run, but with other credentials or another name. Empty while discovery is disabled.
    pub(crate) fn mismatched_seeds(&self) -> Vec<SocketAddr> {
        let failed = self.node.failed_seeds().into_iter();
        let mismatched =
            failed.filter(|it| it.cause.is_mismatch() && self.node.discovery_enabled());
        mismatched.map(|it| it.address).collect()
    }

    /// The mistake in the settings that explains why the seeds fail, with its fix.
    pub(crate) fn seed_mistake(&self) -> Option<String> {
        if self.mismatched_seeds().is_empty() {
            self.followed_seeds()?.port_advice()
        } else {
            self.unfindable_name.clone()
        }
    }

    /// Totals for monitoring.
    pub(crate) fn counters(&self) -> convoke_discovery::Counters {
        self.attached.watch().counters()
    }

    /// Whether the strategy is anything but manual.
    pub(crate) fn is_configured(&self) -> bool {
        self.strategy != config::Discovery::Manual
    }

    /// Resumes polling. Returns a message for the operator.
    ///
    /// # Errors
    /// If no strategy is configured.
    pub(crate) async fn enable(&self) -> Result<String, String> {
        self.configured()?;
        self.node.set_discovery(true).await;
        self.attached.watch().enable();
        Ok(format!("Discovery ({}) is enabled.", self.strategy))
    }

    /// Stops polling. Returns a message for the operator.
    ///
    /// # Errors
    /// If no strategy is configured.
    pub(crate) async fn disable(&self) -> Result<String, String> {
        self.configured()?;
        self.node.set_discovery(false).await;
        self.attached.watch().disable();
        Ok(format!("Discovery ({}) is disabled.", self.strategy))
    }

    /// Whether the strategy is static.
    pub(crate) fn is_static(&self) -> bool {
        self.list.is_some()
    }

    /// Runs one lookup now. Returns messages for the operator, and the state of each seed.
    ///
    /// # Errors
    /// If no strategy is configured, discovery is disabled, or the lookup fails.
    pub(crate) async fn run(&self) -> Result<(Vec<String>, Vec<SeedState>), String> {
        self.configured()?;
        if !self.node.discovery_enabled() {
            return Err(format!("discovery is disabled: {}", Step::EnableDiscovery));
        }
        let found = self
            .attached
            .watch()
            .run_once()
            .await
            .map_err(|error| format!("discovery failed: {error}"))?;
        let seeds: Vec<String> = found.seeds.iter().map(Seed::to_string).collect();
        let seeds = seeds.join(", ");
        let mut notes = vec![
            DiscoveryState::lookup_note(self.strategy, &seeds),
            format!("Source: {}", self.implementation.source()),
        ];
        if found.seeds.is_empty() {
            notes.extend(self.implementation.remark());
        }
        notes.extend(self.name_check.warning());
        let mut states = seed_states::of(&self.node, &self.attached, &found.seeds).await;
        states.extend(self.unresolved_hosts().map(|(seed, reason)| SeedState {
            seed,
            state: SeedStanding::Unresolvable,
            reason: Some(reason),
        }));
        Ok((notes, states))
    }

    /// Stops polling after a leave. Returns a message for the operator, if a strategy is
    /// configured. It names no command, because discovery would merge the keys that the node writes alone.
    pub(crate) fn stopped_by_leave(&self) -> Option<String> {
        self.attached.watch().disable();
        let strategy = self.strategy;
        self.is_configured()
            .then(|| format!("Discovery ({strategy}) is stopped."))
    }

    /// A note if discovery is still off after a join, as it is on a node that had left or was removed.
    pub(crate) fn left_off_by_join(&self) -> Option<String> {
        let strategy = self.strategy;
        let enable = convoke_core::remedy::Step::EnableDiscovery.sentence();
        (self.is_configured() && !self.node.discovery_enabled())
            .then(|| format!("Discovery ({strategy}) is still disabled. {enable}."))
    }

    /// Applies the static seeds and the founder of a reloaded configuration.
    pub(crate) fn reload(&self, settings: &Settings) {
        self.may_any_found.store(settings.may_any_found(), Relaxed);
        self.other_seed
            .send_replace(other_seed(&self.node, settings));
        if let Some(list) = &self.list {
            list.replace(settings.cluster.seeds.clone(), counts_seeds(settings));
        }
    }

    /// Stops polling, and deregisters this node from the source.
    pub(crate) async fn end(&self) {
        self.stopping.cancel();
        let ended = tokio::time::timeout(STOP_WAIT, self.attached.watch().shutdown());
        if ended.await.is_err() {
            tracing::warn!(
                strategy = %self.strategy,
                "the discovery source did not respond within {STOP_WAIT:?} of the stop; any registration of this node remains until it expires"
            );
        }
    }

    fn configured(&self) -> Result<(), String> {
        let hint = "no discovery strategy is configured (cluster.discovery is manual): set one and \
         restart the node";
        if self.is_configured() {
            Ok(())
        } else {
            Err(hint.into())
        }
    }
}

fn other_seed(node: &Node, settings: &Settings) -> Option<String> {
    let name = node.name();
    let address = node.view().member(name)?.address;
    let is_own = |seed: &Target| match seed {
        Target::Peer(peer) => peer.is(name, address),
        _ => seed.host() == name.host(),
    };
    let mut seeds = settings.cluster.seeds.iter();
    seeds.find(|seed| !is_own(seed)).map(Target::to_string)
}

/// Whether the first quorum needs a majority of the static seeds.
fn counts_seeds(settings: &Settings) -> bool {
    matches!(
        settings.bootstrap(),
        Bootstrap::Seeds(_) | Bootstrap::SeedsAndHosts(..)
    )
}
