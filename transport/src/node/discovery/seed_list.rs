//! Static discovery over seeds that may be bare hosts.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use convoke_core::voting::{Bootstrap, Seed as BootstrapSeed};
use convoke_core::{Contact, NodeName};
use convoke_discovery::{BoxFuture, DiscoverError, Seed, Strategy};
use futures_util::future::join_all;
use tokio::sync::Notify;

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
    /// The `Target::Word`s that turned out to be a member's host name. They no longer stand for a
    /// node on 127.0.0.1.
    hosts: BTreeSet<NodeName>,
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
        let is_listed = |seed: &Target| seed.literal().is_none() && targets.contains(seed);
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

    /// What the targets stand for. A host that no pass has looked up is left out.
    fn counted(&self) -> Vec<BootstrapSeed> {
        let state = lock(&self.state);
        let seeds = |target: &Target| match target.endpoint() {
            None => vec![target.bootstrap_seed()],
            Some(_) => state.resolved.get(target).cloned().unwrap_or_default(),
        };
        state.targets.iter().flat_map(seeds).collect()
    }

    /// Keeps the previous result if the lookup has failed, so that a DNS outage changes no count.
    fn remember(&self, target: &Target, seeds: &[BootstrapSeed], is_found: bool) {
        let resolved = &mut lock(&self.state).resolved;
        if is_found || !resolved.contains_key(target) {
            resolved.insert(target.clone(), seeds.to_vec());
        }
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

    /// The peers that a target stands for at present, and how it counts towards the first quorum.
    async fn resolve(&self, node: &Node, target: &Target) -> (Vec<Peer>, Vec<BootstrapSeed>) {
        let is_host =
            matches!(target, Target::Word(word) if lock(&self.state).hosts.contains(word));
        let mut peers = Vec::from_iter(target.literal().filter(|_| !is_host));
        let mut counts_as = vec![target.bootstrap_seed()];
        propose(node, &peers).await;
        let found = match (target, running_member(node, target)) {
            (Target::Word(name), Some(_)) => {
                self.remember(target, &counts_as, true);
                return (vec![name.clone().into()], counts_as);
            }
            (Target::NameAt(..), Some(member)) => Ok(vec![member.address.into()]),
            (Target::NameAt(..), None) => match node.locate(target).await {
                Ok(peer) => Ok(vec![peer]),
                Err(error) => Err(error.to_string()),
            },
            _ => target.addresses().await.map(|addresses| {
                if let Some((seeds, has_member)) = count(node, target, &addresses) {
                    if has_member && let Target::Word(word) = target {
                        lock(&self.state).hosts.insert(word.clone());
                    }
                    counts_as = seeds;
                }
                addresses.into_iter().map(Peer::Address).collect()
            }),
        };
        self.remember(target, &counts_as, found.is_ok());
        // Two kinds of target are not recorded here: a single word need not be a host name, and the
        // watch loop reports the lookups of a node name.
        if target.literal().is_none() {
            node.record_lookup(target, found.as_ref().err());
        }
        let found = found.unwrap_or_default();
        if let Some((host, _)) = target.endpoint() {
            let address = |peer: &Peer| match peer {
                Peer::Address(address) => Some(*address),
                Peer::Name(_) => None,
            };
            let addresses: Vec<_> = found.iter().filter_map(address).collect();
            (self.seeds).set_host(&host, &addresses, node.0.started.shared.now());
        }
        propose(node, &found).await;
        peers.extend(found);
        (peers, counts_as)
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
        let one_is_gone = |view: &View| {
            let state = lock(&self.state);
            let address = |seed: &Contact| Some(view.running_member(&seed.name)?.address);
            let is_gone = |seed: &Contact| address(seed) != Some(seed.address);
            state.running.iter().flatten().any(is_gone).then_some(())
        };
        Box::pin(async move {
            tokio::select! {
                () = self.reloaded.notified() => {}
                () = self.published.wait(one_is_gone) => {}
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

/// Proposes peers before the pass ends, so that another seed's slow lookup does not delay them.
async fn propose(node: &Node, peers: &[Peer]) {
    for peer in peers {
        // The watch loop proposes the peer again, and reports a failure.
        let _ = node.propose(peer).await;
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

/// How a host counts towards the first quorum, and whether a member runs there.
///
/// A host that appears in a member's name counts as one seed. Any other host name may stand for
/// several nodes, which must not each form a cluster. Each of its addresses therefore counts as a
/// seed, but only within one address family.
fn count(
    node: &Node,
    target: &Target,
    addresses: &[SocketAddr],
) -> Option<(Vec<BootstrapSeed>, bool)> {
    let ((host, port), view) = (target.endpoint()?, node.view());
    let running = || view.members().filter(|member| member.state.is_running());
    if let Some(member) = running().find(|of| of.address.port() == port && of.name.host() == host) {
        return Some((vec![BootstrapSeed::Name(member.name.clone())], true));
    }
    let own = node.discovery_identity().address;
    let in_family = |address: &SocketAddr| address.is_ipv4() == own.is_ipv4();
    let has_family = addresses.iter().any(in_family);
    // Debian's hosts file maps the machine's own name to 127.0.1.1.
    let is_own =
        |at: &SocketAddr| at.ip().is_loopback() && !own.ip().is_loopback() && port == own.port();
    let counted = addresses.iter().filter(|at| !has_family || in_family(at));
    let counted = counted.map(|at| if is_own(at) { own } else { *at });
    let has_member = counted
        .clone()
        .any(|at| running().any(|of| of.address == at));
    Some((counted.map(BootstrapSeed::Address).collect(), has_member))
}
