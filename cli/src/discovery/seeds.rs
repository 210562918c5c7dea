//! Static discovery over the configured seeds. Hosts are resolved again in every pass.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use convoke::{Bootstrap, BootstrapSeed, Node, Peer};
use convoke_core::NodeName;
use convoke_discovery::{BoxFuture, DiscoverError, Seed, Strategy};
use futures_util::future::join_all;
use tracing::warn;

use crate::config::Settings;
use crate::target::Target;

pub(super) struct Seeds {
    node: Node,
    /// Shared by discovery passes, reloads and status requests. The protocol task never takes this lock.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    targets: Vec<Target>,
    /// Whether the first quorum needs a majority of the targets.
    bootstraps: bool,
    /// Why targets could not be resolved in the last pass.
    failures: Vec<String>,
    /// Words that turned out to be the host of a member, and so no longer name a local node.
    hosts: BTreeSet<NodeName>,
}

/// What one target stands for at present.
struct Resolved {
    peers: Vec<Peer>,
    /// How the target counts towards the first quorum.
    counts_as: Vec<BootstrapSeed>,
    failure: Option<String>,
}

impl Seeds {
    pub(super) fn new(node: &Node, settings: &Settings) -> Self {
        let seeds = Self {
            node: node.clone(),
            state: Mutex::default(),
        };
        seeds.reload(settings);
        seeds
    }

    /// Takes effect in the next pass.
    pub(super) fn reload(&self, settings: &Settings) {
        let mut state = self.state();
        state.targets.clone_from(&settings.cluster.seeds);
        state.bootstraps = matches!(settings.bootstrap(), Bootstrap::Seeds(_));
    }

    async fn peers(&self) -> Vec<Peer> {
        let targets = self.state().targets.clone();
        let literal: Vec<_> = targets.iter().filter_map(Target::literal).collect();
        if targets.iter().all(|target| target.endpoint().is_none()) {
            self.report(Vec::new());
            return literal;
        }
        let resolved = join_all(targets.iter().map(|target| self.resolve(target))).await;
        self.report(
            resolved
                .iter()
                .filter_map(|of| of.failure.clone())
                .collect(),
        );
        let is_current = |state: &State| state.bootstraps && state.targets == targets;
        if is_current(&self.state()) {
            let seeds = resolved
                .iter()
                .flat_map(|of| of.counts_as.clone())
                .collect();
            self.node.set_bootstrap(Bootstrap::Seeds(seeds)).await;
        }
        resolved.into_iter().flat_map(|of| of.peers).collect()
    }

    async fn resolve(&self, target: &Target) -> Resolved {
        let mut resolved = Resolved {
            peers: target.literal().into_iter().collect(),
            counts_as: vec![target.bootstrap_seed()],
            failure: None,
        };
        if let Target::Word(name) | Target::NameAt(name, _) = target
            && let Some(address) = self.running_at(name)
        {
            resolved.peers = vec![target.literal().unwrap_or(address.into())];
            return resolved;
        }
        if matches!(target, Target::Word(word) if self.state().hosts.contains(word)) {
            resolved.peers.clear();
        }
        self.propose(&resolved.peers).await;
        let found = match target {
            Target::NameAt(..) => target.locate(&self.node).await.map(|peer| vec![peer]),
            _ => target.addresses().await.map(|addresses| {
                let seeds = self.count(target, &addresses);
                let is_member = |seed: &BootstrapSeed| matches!(seed, BootstrapSeed::Name(_));
                if let Target::Word(word) = target
                    && seeds.iter().any(is_member)
                {
                    self.state().hosts.insert(word.clone());
                }
                if !seeds.is_empty() {
                    resolved.counts_as = seeds;
                }
                addresses.into_iter().map(Peer::Address).collect()
            }),
        };
        match found {
            Ok(peers) => {
                self.propose(&peers).await;
                resolved.peers.extend(peers);
            }
            // A word need not be a host.
            Err(_) if matches!(target, Target::Word(_)) => {}
            Err(reason) => resolved.failure = Some(reason),
        }
        resolved
    }

    /// Dials at once, so that a slow lookup does not delay the other seeds.
    async fn propose(&self, peers: &[Peer]) {
        for peer in peers {
            // The watch loop proposes the peer again, and reports a failure.
            let _ = self.node.propose(peer).await;
        }
    }

    fn running_at(&self, name: &NodeName) -> Option<SocketAddr> {
        let view = self.node.view();
        let running = view.running().find(|running| *running == name)?;
        view.member(running).map(|member| member.address)
    }

    /// A host that a member is named after is one seed. Any other name may stand for several nodes,
    /// which must not each form a cluster, so every address counts, in one address family.
    fn count(&self, target: &Target, addresses: &[SocketAddr]) -> Vec<BootstrapSeed> {
        let Some((host, port)) = target.endpoint() else {
            return Vec::new();
        };
        let view = self.node.view();
        let running = || view.members().filter(|member| member.state.is_running());
        let named = running().find(|of| of.address.port() == port && of.name.host() == host);
        if let Some(member) = named {
            return vec![BootstrapSeed::Name(member.name.clone())];
        }
        let own = view.member(self.node.name()).map(|own| own.address);
        let own = own.unwrap_or(self.node.gossip_address());
        let in_family = |address: &SocketAddr| address.is_ipv4() == own.is_ipv4();
        let has_family = addresses.iter().any(in_family);
        let seed = |address: &SocketAddr| {
            // Debian's hosts file maps the machine's own name to 127.0.1.1.
            let is_own =
                address.ip().is_loopback() && !own.ip().is_loopback() && port == own.port();
            let address = if is_own { own } else { *address };
            running()
                .find(|member| member.address == address)
                .map_or(BootstrapSeed::Address(address), |member| {
                    BootstrapSeed::Name(member.name.clone())
                })
        };
        let counted = addresses.iter().filter(|at| !has_family || in_family(at));
        counted.map(seed).collect()
    }

    fn report(&self, failures: Vec<String>) {
        let mut state = self.state();
        for failure in failures.iter().filter(|new| !state.failures.contains(new)) {
            warn!("skipping a seed for now: {failure}");
        }
        state.failures = failures;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Strategy for Seeds {
    fn name(&self) -> &'static str {
        "static"
    }

    fn source(&self) -> String {
        "the configured seeds".to_owned()
    }

    fn remark(&self) -> Option<String> {
        match self.state().failures.as_slice() {
            [] => None,
            [only] => Some(only.clone()),
            [first, rest @ ..] => Some(format!("{first} (and {} more in the log)", rest.len())),
        }
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        let seed = |peer| match peer {
            Peer::Name(name) => Seed::Name(name),
            Peer::Address(address) => Seed::Address(address),
        };
        Box::pin(async move { Ok(self.peers().await.into_iter().map(seed).collect()) })
    }
}
