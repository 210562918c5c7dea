//! Static discovery over the configured seeds. Hosts are resolved again in every pass. While every
//! seed is a running member and needs no lookup, there are no passes.

use std::collections::BTreeSet;
use std::future::pending;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use convoke::{Bootstrap, BootstrapSeed, Node, Peer, View};
use convoke_core::{Contact, NodeName};
use convoke_discovery::{BoxFuture, DiscoverError, Seed, Strategy};
use futures_util::future::join_all;
use tokio::sync::{Notify, watch};
use tracing::warn;

use crate::config::Settings;
use crate::target::Target;

pub(super) struct Seeds {
    node: Node,
    /// Shared by discovery passes, reloads and status requests. The protocol task never takes this lock.
    state: Mutex<State>,
    reloaded: Notify,
    /// The member for each target, if all were running when the last pass began.
    running: watch::Sender<Option<Vec<Contact>>>,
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
            reloaded: Notify::new(),
            running: watch::Sender::new(None),
        };
        seeds.set(settings);
        seeds
    }

    /// Starts a pass with the new seeds.
    pub(super) fn reload(&self, settings: &Settings) {
        self.set(settings);
        self.reloaded.notify_one();
    }

    fn set(&self, settings: &Settings) {
        let mut state = self.state();
        state.targets.clone_from(&settings.cluster.seeds);
        state.bootstraps = matches!(settings.bootstrap(), Bootstrap::Seeds(_));
    }

    async fn peers(&self) -> Vec<Peer> {
        let targets = self.state().targets.clone();
        let running = targets.iter().map(|target| self.running_member(target));
        self.running.send_replace(running.collect());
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
        if let Target::Word(_) | Target::NameAt(..) = target
            && let Some(Contact { address, .. }) = self.running_member(target)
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

    /// The running member that a target stands for without a lookup.
    fn running_member(&self, target: &Target) -> Option<Contact> {
        let view = self.node.view();
        let member = match target {
            Target::Peer(Peer::Address(address)) => view
                .members()
                .find(|member| member.address == *address && member.state.is_running()),
            Target::Peer(Peer::Name(name)) | Target::NameAt(name, _) | Target::Word(name) => {
                view.member(name).filter(|member| member.state.is_running())
            }
            Target::Domain(..) => None,
        };
        member.map(|member| Contact {
            name: member.name.clone(),
            address: member.address,
        })
    }

    /// Returns when one of these members has stopped or moved. `None` waits forever.
    async fn one_is_gone(&self, members: Option<Vec<Contact>>) {
        let Some(members) = members else {
            return pending().await;
        };
        let is_gone = |view: &View, seed: &Contact| {
            let member = view.member(&seed.name);
            member.is_none_or(|it| !it.state.is_running() || it.address != seed.address)
        };
        let one_is_gone = |view: &View| members.iter().any(|seed| is_gone(view, seed));
        if self.node.wait_for(one_is_gone).await.is_none() {
            pending::<()>().await;
        }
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

    fn changed(&self) -> BoxFuture<'_, ()> {
        let mut running = self.running.subscribe();
        Box::pin(async move {
            loop {
                let members = running.borrow_and_update().clone();
                tokio::select! {
                    () = self.reloaded.notified() => return,
                    () = self.one_is_gone(members) => return,
                    _ = running.changed() => {}
                }
            }
        })
    }

    fn is_settled(&self) -> bool {
        self.running.borrow().is_some()
    }
}
