//! Static discovery over seeds that may be bare hosts.

mod lookup;
mod moved_port;

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};

use convoke_core::voting::{Bootstrap, Seed as BootstrapSeed};
use convoke_core::{Contact, NodeName};
use convoke_discovery::{BoxFuture, DiscoverError, Seed, Strategy};
use futures_util::future::join_all;
use tokio::sync::Notify;

use self::lookup::Meaning;
use crate::node::{Node, WeakNode};
use crate::peer::Peer;
use crate::seeds::Target;
use crate::seeds::status::SeedTable;
use crate::services::lock;
use crate::shared::command::{AbsentSeeds, Command};
use crate::view::publish::Published;
use crate::view::{MemberView, View};

/// A strategy like [`Static`](crate::discovery::Static) that accepts every form of [`Target`].
///
/// Hosts are resolved again in every pass. Passes pause while every seed is a running member, unless a
/// seed is a domain name.
#[derive(Debug)]
pub struct SeedList {
    node: WeakNode,
    state: Mutex<State>,
    reloaded: Notify,
    published: Arc<Published>,
    seeds: Arc<SeedTable>,
}

#[derive(Debug, Default)]
struct State {
    targets: Vec<Target>,
    /// Whether the first quorum needs a majority of the targets.
    bootstraps: bool,
    /// Whether the targets have changed since the last pass.
    is_replaced: bool,
    /// Whether [`SeedList::port_advice`] has been logged.
    has_warned_of_port: bool,
    /// What each `Target::Word` has turned out to be.
    words: HashMap<NodeName, Meaning>,
    /// The member for each target. `None` unless all were running when the last pass began.
    running: Option<Vec<Contact>>,
    /// What each host stood for at its last successful lookup, or else as it is written.
    resolved: HashMap<Target, Vec<BootstrapSeed>>,
}

impl SeedList {
    /// Creates the strategy for `node`.
    ///
    /// Set `bootstraps` if the node's [`Bootstrap::Seeds`] holds the [`Target::bootstrap_seed`] of each
    /// target. Every pass then updates that bootstrap condition with the addresses of the hosts.
    pub fn new(node: &Node, targets: Vec<Target>, bootstraps: bool) -> Self {
        Self {
            node: node.downgrade(),
            state: Mutex::new(State {
                targets,
                bootstraps,
                ..State::default()
            }),
            reloaded: Notify::new(),
            published: node.0.started.published.clone(),
            seeds: node.0.started.seeds.clone(),
        }
    }

    /// Replaces the arguments of [`SeedList::new`] and starts a pass.
    pub fn replace(&self, targets: Vec<Target>, bootstraps: bool) {
        let mut state = lock(&self.state);
        state.is_replaced |= state.targets != targets;
        state.resolved.retain(|target, _| targets.contains(target));
        (state.targets, state.bootstraps) = (targets, bootstraps);
        self.reloaded.notify_one();
    }

    /// The hosts that could not be resolved, each with the reason. Failures of seeds in the form
    /// `name@host` are instead in [`Discovery::unresolved`](crate::discovery::Discovery::unresolved).
    pub fn unresolved(&self) -> Vec<(String, String)> {
        let targets = lock(&self.state).targets.clone();
        let is_listed = |seed: &Target| seed.endpoint().is_some() && targets.contains(seed);
        let select = |seed: &Target, _| is_listed(seed).then(|| seed.to_string());
        self.seeds.failures(select)
    }

    /// The number of distinct nodes that the seeds stand for, running or not.
    ///
    /// As for the first quorum, a host name may stand for several nodes, and a node that is listed in
    /// several forms counts once. A host does not count until a pass has looked it up.
    pub fn node_count(&self) -> usize {
        let view = self.published.view.load();
        let (mut nodes, mut addresses) = (BTreeSet::new(), BTreeSet::new());
        for seed in self.counted() {
            match seed {
                BootstrapSeed::Name(name) => nodes.insert(name.id()),
                BootstrapSeed::Address(address) => addresses.insert(address),
                _ => false,
            };
        }
        // Every scrape of the metrics counts the seeds, so the walk ends once all addresses are found.
        // It begins with the nodes that last answered there, which usually suffice.
        let answered = addresses.iter().filter_map(|at| self.seeds.node_at(*at));
        let likely: Vec<_> = answered.filter_map(|id| view.members.by_id(id)).collect();
        for member in likely.into_iter().chain(view.members.unordered()) {
            if addresses.is_empty() {
                break;
            }
            if member.state.is_running() && addresses.remove(&member.address) {
                nodes.insert(member.name.id());
            }
        }
        addresses.retain(|at| self.seeds.node_at(*at).map(|id| nodes.insert(id)).is_none());
        nodes.len() + addresses.len()
    }

    /// The seeds that are not running members and were not removed, sorted. One that has been a member
    /// is listed by its name. Empty once the node has stopped. Cancel safe.
    pub async fn missing(&self) -> Vec<BootstrapSeed> {
        self.absent().await.missing.into_iter().collect()
    }

    /// Like [`SeedList::missing`], but also with the seeds that were removed.
    #[doc(hidden)]
    pub async fn absent(&self) -> AbsentSeeds {
        let Some(node) = self.node.upgrade() else {
            return AbsentSeeds::default();
        };
        let view = node.view();
        let identify = |seed: BootstrapSeed| {
            let id = match &seed {
                BootstrapSeed::Name(name) => Some(name.id()),
                BootstrapSeed::Address(address) => self.seeds.node_at(*address),
                _ => None,
            };
            let member = id.and_then(|id| view.members.by_id(id));
            let is_here = |it: &MemberView| {
                it.state.is_running() && seed == BootstrapSeed::Address(it.address)
            };
            let runs = member.is_some_and(|it| it.state.is_running())
                || view.members.unordered().any(is_here);
            (!runs).then_some((seed, id))
        };
        let seeds = Vec::from_iter(self.counted().into_iter().filter_map(identify));
        if seeds.is_empty() {
            return AbsentSeeds::default();
        }
        let missing = node.command(|reply| Command::ListMissing(seeds, reply));
        missing.await.unwrap_or_default()
    }

    /// The cause and the fix, if the node finds no cluster, and the number in its name seems to have
    /// moved its port away from that of its own seed.
    #[doc(hidden)]
    pub fn port_advice(&self) -> Option<String> {
        let node = self.node.upgrade()?;
        let view = node.view();
        if view.size() > 1 && view.quorum_status().epoch().is_some() {
            return None;
        }
        let failed = node.seed_failures().into_iter().map(|(address, _)| address);
        let silent: Vec<_> = failed.filter(|at| !self.seeds.is_mismatch(*at)).collect();
        moved_port::advice(&node.discovery_identity(), &self.counted(), &silent)
    }

    /// What the targets stand for. A host that no pass has looked up is left out.
    fn counted(&self) -> Vec<BootstrapSeed> {
        let view = self.published.view.load();
        let state = lock(&self.state);
        let seeds = |target: &Target| {
            // A pass may still be waiting for the lookup of such a word.
            let is_local =
                matches!(target, Target::Word(word) if view.running_member(word).is_some());
            if is_local || target.endpoint().is_none() {
                return vec![target.bootstrap_seed()];
            }
            state.resolved.get(target).cloned().unwrap_or_default()
        };
        state.targets.iter().flat_map(seeds).collect()
    }

    async fn peers(&self, node: &Node) -> Vec<Peer> {
        let (targets, is_replaced) = {
            // The view is read under the lock, so that `changed` cannot miss a later view.
            let mut state = lock(&self.state);
            let running = state.targets.iter().map(|it| running_member(node, it));
            state.running = running.collect();
            (
                state.targets.clone(),
                std::mem::take(&mut state.is_replaced),
            )
        };
        if let Some(advice) = self.port_advice()
            && !std::mem::replace(&mut lock(&self.state).has_warned_of_port, true)
        {
            tracing::warn!(node = %node.name(), "{advice}");
        }
        if is_replaced {
            // The command fails only if the node has stopped, which is harmless here.
            let _ = node.command(Command::SeedsReplaced).await;
        }
        if targets.iter().all(|target| target.endpoint().is_none()) {
            return targets.iter().filter_map(Target::literal).collect();
        }
        let resolved = join_all(targets.iter().map(|target| self.resolve(node, target))).await;
        let (peers, seeds): (Vec<_>, Vec<_>) = resolved.into_iter().unzip();
        let is_current = |state: &State| state.bootstraps && state.targets == targets;
        if is_current(&lock(&self.state)) {
            node.set_bootstrap(Bootstrap::Seeds(seeds.concat())).await;
        }
        peers.concat()
    }
}

impl Strategy for SeedList {
    fn name(&self) -> &'static str {
        "static"
    }

    fn source(&self) -> String {
        "the configured seeds".to_owned()
    }

    fn remark(&self) -> Option<String> {
        let mut reasons = self.unresolved().into_iter().map(|(_, reason)| reason);
        match (reasons.next()?, reasons.len()) {
            (only, 0) => Some(only),
            (first, more) => Some(format!("{first} (and {more} more in the log)")),
        }
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        let seed = |peer| match peer {
            Peer::Name(name) => Seed::Name(name),
            Peer::Address(address) => Seed::Address(address),
        };
        Box::pin(async move {
            let node = self.node.upgrade().ok_or(DiscoverError::Ended)?;
            Ok(self.peers(&node).await.into_iter().map(seed).collect())
        })
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        let has_changed = |view: &View| {
            let state = lock(&self.state);
            let address = |seed: &Contact| Some(view.running_member(&seed.name)?.address);
            let is_gone = |seed: &Contact| address(seed) != Some(seed.address);
            // Such a seed has counted as a host until now.
            let is_new_local = |target: &Target| {
                target.endpoint().is_some()
                    && matches!(target, Target::Word(word)
                    if !state.words.contains_key(word) && view.running_member(word).is_some())
            };
            (state.running.iter().flatten().any(is_gone) || state.targets.iter().any(is_new_local))
                .then_some(())
        };
        Box::pin(async move {
            tokio::select! {
                () = self.reloaded.notified() => {}
                () = self.published.wait(has_changed) => {}
            }
        })
    }

    fn is_settled(&self) -> bool {
        lock(&self.state).running.is_some()
    }

    /// A host is looked up until its nodes run, so that [`SeedList::missing`] follows a new address.
    fn may_rest(&self) -> bool {
        let (state, view) = (lock(&self.state), self.published.view.load());
        let runs = |seed: &BootstrapSeed| match seed {
            BootstrapSeed::Name(name) => view.running_member(name).is_some(),
            BootstrapSeed::Address(address) => {
                let member = self
                    .seeds
                    .node_at(*address)
                    .and_then(|id| view.members.by_id(id));
                let is_here = |it: &MemberView| it.state.is_running() && it.address == *address;
                member.is_some_and(|it| it.state.is_running())
                    || view.members.unordered().any(is_here)
            }
            _ => false,
        };
        let is_found = |target| {
            state
                .resolved
                .get(target)
                .is_some_and(|it| it.iter().all(runs))
        };
        !state.is_replaced
            && (state.targets.iter()).all(|it| it.endpoint().is_none() || is_found(it))
    }
}

/// The running member that a target stands for without a lookup.
fn running_member(node: &Node, target: &Target) -> Option<Contact> {
    let view = node.view();
    let member = match target {
        Target::Peer(Peer::Address(address)) => view
            .members()
            .find(|member| member.address == *address && member.state.is_running()),
        Target::Peer(Peer::Name(name)) | Target::NameAt(name, _) | Target::Word(name) => {
            view.running_member(name)
        }
        Target::Domain(..) => None,
    };
    member.map(|member| Contact {
        name: member.name.clone(),
        address: member.address,
    })
}
