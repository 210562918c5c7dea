//! Static discovery over seeds that may be bare hosts.

mod lookup;
mod moved_port;

use std::sync::{Arc, Mutex};

use convoke_core::Contact;
use convoke_discovery::{BoxFuture, DiscoverError, Seed, Strategy};
use futures_util::future::join_all;
use tokio::sync::Notify;

use crate::links::shared::command::Command;
use crate::net::peer::Peer;
use crate::node::{Node, WeakNode};
use crate::seeds::running::Running;
use crate::seeds::table::SeedTable;
use crate::seeds::{AbsentSeeds, Target, bootstrap};
use crate::services::lock;
use crate::view::View;
use crate::view::publish::Published;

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
    /// The targets of the last pass.
    looked_up: Vec<Target>,
    /// Whether the first quorum needs a majority of the targets.
    bootstraps: bool,
    /// Whether the targets have changed since the last pass.
    is_replaced: bool,
    /// Whether [`SeedList::port_advice`] has been logged.
    has_warned_of_port: bool,
    /// The member for each target. `None` unless all were running when the last pass began.
    running: Option<Vec<Contact>>,
}

impl SeedList {
    /// Creates the strategy for `node`.
    ///
    /// Set `bootstraps` if the node was started with the [`bootstrap`] condition of these targets.
    /// Every pass then updates that condition with the addresses of the hosts.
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
        (state.targets, state.bootstraps) = (targets, bootstraps);
        self.reloaded.notify_one();
    }

    /// The hosts that could not be resolved, each with the reason. Failures of seeds in the form
    /// `name@host` are instead in [`Discovery::unresolved`](crate::discovery::Discovery::unresolved).
    pub fn unresolved(&self) -> Vec<(String, String)> {
        let targets = self.targets();
        let is_listed = |seed: &Target| seed.endpoint().is_some() && targets.contains(seed);
        let select = |seed: &Target, _| is_listed(seed).then(|| seed.to_string());
        self.seeds.unresolved(select)
    }

    /// The number of distinct nodes that the seeds stand for, running or not.
    ///
    /// As for the first quorum, a host name may stand for several nodes, and a node that is listed in
    /// several forms counts once. A host does not count until a pass has looked it up.
    pub fn node_count(&self) -> usize {
        self.seeds
            .node_count(&self.targets(), &self.published.view.load())
    }

    /// The seeds that are not running members and were not removed, sorted. One that has been a member
    /// is listed by its name. Empty once the node has stopped. Cancel safe.
    pub async fn missing(&self) -> Vec<Target> {
        self.absent().await.missing.into_iter().collect()
    }

    /// Like [`SeedList::missing`], but also with the seeds that were removed.
    #[doc(hidden)]
    pub async fn absent(&self) -> AbsentSeeds {
        let Some(node) = self.node.upgrade() else {
            return AbsentSeeds::default();
        };
        let targets = self.targets();
        if self.seeds.not_running(&targets, &node.view()).is_empty() {
            return AbsentSeeds::default();
        }
        let Some(former) = node.command(Command::ListFormer).await else {
            return AbsentSeeds::default();
        };
        // The view that follows the reply is as new as the reply.
        let seeds = self.seeds.not_running(&targets, &node.view());
        self.seeds.sort_out(seeds, former)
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
        let failed = self.seeds.failures().into_iter();
        let silent = failed.filter(|it| !it.cause.is_mismatch());
        let silent: Vec<_> = silent.map(|it| it.address).collect();
        let seeds = self.seeds.expand(&self.targets(), &view);
        let seeds: Vec<_> = seeds.iter().filter_map(Target::literal).collect();
        moved_port::advice(&node.discovery_identity(), &seeds, &silent)
    }

    fn targets(&self) -> Vec<Target> {
        lock(&self.state).targets.clone()
    }

    /// The running member that a target stands for without a lookup. One that only answered at the
    /// target's address does not count, because it may have made way for another node.
    fn running_member(&self, target: &Target) -> Option<Contact> {
        let view = self.published.view.load();
        let member = Running::new(&view, &self.seeds).member(target)?;
        let is_elsewhere =
            matches!(target, Target::Peer(Peer::Address(at)) if *at != member.address);
        (!is_elsewhere).then(|| Contact {
            name: member.name.clone(),
            address: member.address,
        })
    }

    async fn peers(&self, node: &Node) -> Vec<Peer> {
        let (targets, is_replaced) = {
            // The view is read under the lock, so that `changed` cannot miss a later view.
            let mut state = lock(&self.state);
            let running = state.targets.iter().map(|it| self.running_member(it));
            state.running = running.collect();
            // Not at the reload, when a lookup of the previous pass could still record a failure.
            let targets = state.targets.clone();
            let earlier = std::mem::replace(&mut state.looked_up, targets);
            let unlisted = earlier.iter().filter(|it| !state.targets.contains(it));
            unlisted.for_each(|target| self.seeds.unlist(target));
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
            node.set_bootstrap(bootstrap(&seeds.concat())).await;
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
        Box::pin(async move {
            let node = self.node.upgrade().ok_or(DiscoverError::Ended)?;
            Ok(self.peers(&node).await)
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
                    if view.running_member(word).is_some())
                    && self.seeds.meaning(target).is_none()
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
        let state = lock(&self.state);
        !state.is_replaced
            && self
                .seeds
                .are_found(&state.targets, &self.published.view.load())
    }
}
