//! A cluster whose nodes start as the agent's do, and waits for conditions on their views.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::{Deref, Range};
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

use convoke::discovery::{SeedList, WatchOptions};
use convoke::seeds::Target;
use convoke::testing::Cluster;
use convoke::{Bootstrap, MemberState, Node, NodeName, Options, Peer, Subscription, View};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::events::Events;
use super::views::{describe, serves};
use crate::common::{hosts, ms, secs, within};

/// A range of host numbers.
pub(super) type Hosts = Range<usize>;

/// The size of the cluster in the network tests.
pub(super) const HOSTS: usize = 12;
/// The limit for a merge. A node tries to reach a lost member at least every 7.5 s.
pub(super) const MERGE: Duration = secs(12);
/// The limit for a restarted node to find its side when most stored members are unreachable.
pub(super) const REJOIN: Duration = secs(2);
const POLL: Duration = ms(20);

/// A [`Cluster`] that records the events of its nodes.
pub(super) struct Testbed {
    cluster: Cluster,
    /// The host and the subscription of every node that has started.
    subscriptions: RefCell<Vec<(usize, Subscription)>>,
}

impl Deref for Testbed {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Testbed {
    /// Hosts on which no node runs yet.
    pub(super) fn new(size: usize, change: impl Fn(&mut Options)) -> Self {
        let cluster = hosts(size);
        cluster.configure(change);
        Self {
            cluster,
            subscriptions: RefCell::default(),
        }
    }

    /// A cluster of voters on all hosts.
    pub(super) async fn formed(size: usize, change: impl Fn(&mut Options)) -> Self {
        let testbed = Self::new(size, change);
        testbed.form(0..size).await;
        testbed
    }

    pub(super) fn all(&self) -> Hosts {
        0..self.hosts().len()
    }

    pub(super) fn node(&self, n: usize) -> Node {
        self[n].node()
    }

    pub(super) fn names(&self, hosts: impl IntoIterator<Item = usize>) -> BTreeSet<NodeName> {
        hosts.into_iter().map(|n| self[n].name()).collect()
    }

    /// The names of all nodes that are not on `side`.
    pub(super) fn others(&self, side: &Hosts) -> BTreeSet<NodeName> {
        self.names(self.all().filter(|n| !side.contains(n)))
    }

    /// Starts nodes without discovery, all at once.
    pub(super) async fn start(&self, hosts: impl IntoIterator<Item = usize>) {
        join_all(hosts.into_iter().map(|n| self.start_node(n))).await;
    }

    /// Starts nodes with static discovery, all at once. Unless a node has another bootstrap condition,
    /// it waits for a majority of the seeds.
    pub(super) async fn start_seeded(
        &self,
        hosts: Hosts,
        seeds: &BTreeSet<NodeName>,
        interval: Duration,
    ) {
        let target = |seed: &NodeName| seed.as_str().parse::<Target>().unwrap();
        let targets = &Vec::from_iter(seeds.iter().map(target));
        let start = async |n: usize| {
            let bootstrap = self[n].options().bootstrap;
            let counts_seeds = matches!(
                bootstrap,
                Bootstrap::Alone | Bootstrap::Seeds(_) | Bootstrap::SeedsAndHosts(..)
            );
            self[n].configure(|options| {
                options.discovery = true;
                if counts_seeds {
                    options.bootstrap = convoke::seeds::bootstrap(targets);
                }
            });
            let node = self.start_node(n).await;
            let list = SeedList::new(&node, targets.clone(), counts_seeds);
            let options = WatchOptions {
                interval,
                ..WatchOptions::default()
            };
            node.discover_with(Arc::new(list), options);
        };
        join_all(hosts.map(start)).await;
    }

    /// Starts nodes so that each is older than the next.
    pub(super) async fn start_in_turn(&self, hosts: impl IntoIterator<Item = usize>) {
        for n in hosts {
            self.start_node(n).await;
            sleep(ms(50)).await;
        }
    }

    async fn start_node(&self, n: usize) -> Node {
        let start = async |options| {
            let (node, subscription) = Node::start_subscribed(options).await?;
            self.subscriptions.borrow_mut().push((n, subscription));
            Ok::<_, convoke::StartError>(node)
        };
        self[n].start_with(start).await.unwrap()
    }

    pub(super) async fn kill(&self, hosts: Hosts) {
        join_all(hosts.map(|n| self[n].kill())).await;
    }

    /// Joins these nodes to the node of host `to`, one after another.
    pub(super) async fn join(&self, hosts: impl IntoIterator<Item = usize>, to: usize) {
        let peer = Peer::Name(self[to].name());
        for n in hosts {
            within(secs(2), self.node(n).join(&peer)).await.unwrap();
        }
    }

    /// Starts nodes, joins them to the first, and discards the events so far.
    pub(super) async fn form(&self, hosts: Hosts) {
        self.start(hosts.clone()).await;
        self.join(hosts.clone().skip(1), hosts.start).await;
        self.wait_until_settled(secs(2), hosts).await;
        self.take_events();
    }

    /// Partitions the network into these sides. Replaces any earlier partition.
    pub(super) fn cut(&self, sides: &[Hosts]) {
        let addresses = |side: &Hosts| side.clone().map(|n| self[n].address()).collect();
        self.faults()
            .cut(&Vec::from_iter(sides.iter().map(addresses)));
    }

    /// Drops the packets from `from` to `to`. Adds to earlier cuts.
    pub(super) fn cut_one_way(&self, from: Hosts, to: &Hosts) {
        for from in from {
            for to in to.clone() {
                let (from, to) = (self[from].address(), self[to].address());
                self.faults().cut_one_way(from, to);
            }
        }
    }

    /// The events since the previous call.
    pub(super) fn take_events(&self) -> Events {
        let names = self.all().map(|n| self[n].name()).collect();
        Events::take(names, &mut self.subscriptions.borrow_mut())
    }

    /// Waits until `holds` is true for the number and the view of all these hosts at once.
    #[track_caller]
    pub(super) fn wait(
        &self,
        limit: Duration,
        hosts: impl IntoIterator<Item = usize>,
        holds: impl Fn(usize, &View) -> bool,
    ) -> impl Future<Output = ()> {
        let (caller, hosts) = (Location::caller(), Vec::from_iter(hosts));
        async move {
            let began = Instant::now();
            while let Some(view) = self.find_unmet(&hosts, &holds) {
                assert!(
                    began.elapsed() < limit,
                    "{caller}: not within {limit:?}: {}",
                    describe(&view)
                );
                sleep(POLL).await;
            }
        }
    }

    /// Asserts that `holds` stays true on these hosts for `span`.
    #[track_caller]
    pub(super) fn keep(
        &self,
        span: Duration,
        hosts: impl IntoIterator<Item = usize>,
        holds: impl Fn(usize, &View) -> bool,
    ) -> impl Future<Output = ()> {
        let (caller, hosts) = (Location::caller(), Vec::from_iter(hosts));
        async move {
            let began = Instant::now();
            loop {
                let held = began.elapsed();
                if let Some(view) = self.find_unmet(&hosts, &holds) {
                    panic!("{caller}: only for {held:?}: {}", describe(&view));
                }
                if held >= span {
                    return;
                }
                sleep(POLL).await;
            }
        }
    }

    fn find_unmet(
        &self,
        hosts: &[usize],
        holds: impl Fn(usize, &View) -> bool,
    ) -> Option<Arc<View>> {
        hosts.iter().find_map(|&n| {
            let view = self.node(n).view();
            (!holds(n, &view)).then_some(view)
        })
    }

    /// Whether exactly the nodes of `hosts` are running in this view, none is suspected, and the view
    /// agrees with that of the first.
    pub(super) fn is_one(&self, hosts: impl IntoIterator<Item = usize>, view: &View) -> bool {
        let hosts = Vec::from_iter(hosts);
        let first = self.node(hosts[0]).view();
        let is_alive = |&n: &usize| {
            let member = view.member(&self[n].name());
            member.is_some_and(|member| member.state == MemberState::Alive)
        };
        view.size() == hosts.len()
            && view.fingerprint() == first.fingerprint()
            && view.cluster_id() == first.cluster_id()
            && hosts.iter().all(is_alive)
    }

    /// Waits until these nodes are one cluster.
    #[track_caller]
    pub(super) fn wait_until_one(&self, limit: Duration, hosts: Hosts) -> impl Future<Output = ()> {
        self.wait(limit, hosts.clone(), move |_, view| {
            self.is_one(hosts.clone(), view)
        })
    }

    /// Waits until exactly these nodes are the members and the voters, and all of them serve.
    #[track_caller]
    pub(super) fn wait_until_settled(
        &self,
        limit: Duration,
        hosts: Hosts,
    ) -> impl Future<Output = ()> {
        self.wait(limit, hosts.clone(), move |_, view| {
            self.is_settled(&hosts, view)
        })
    }

    /// The same after the others have failed and were reaped. Those keep their seats down to three.
    #[track_caller]
    pub(super) fn wait_until_only(
        &self,
        limit: Duration,
        hosts: Hosts,
    ) -> impl Future<Output = ()> {
        self.wait(limit, hosts.clone(), move |_, view| {
            serves(view)
                && view.stopped().next().is_none()
                && view.quorum_status().voters().count() == hosts.len().max(3)
                && self.is_one(hosts.clone(), view)
        })
    }

    /// Waits until these nodes have settled, and report no partition.
    #[track_caller]
    pub(super) fn wait_until_whole(
        &self,
        limit: Duration,
        hosts: Hosts,
    ) -> impl Future<Output = ()> {
        self.wait(limit, hosts.clone(), move |_, view| {
            self.is_settled(&hosts, view) && view.partition().is_none()
        })
    }

    fn is_settled(&self, hosts: &Hosts, view: &View) -> bool {
        let status = view.quorum_status();
        serves(view)
            && view.stopped().next().is_none()
            && status.voters().count() == hosts.len()
            && status.unreachable().is_empty()
            && self.is_one(hosts.clone(), view)
    }
}
