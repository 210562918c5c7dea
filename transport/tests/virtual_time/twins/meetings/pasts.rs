//! What a side can have been through before it meets another.
//!
//! Each side lives through its [`Past`] behind a cut. A side with keys has one under its own name, and
//! has written its name to the key `db`.

use convoke::engine::{ClusterId, Identity};
use convoke::{Bootstrap, View};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::super::settings::DEFAULT_INTERVAL;
use super::{Testbed, is_ready, keys, listed_by};
use crate::common::secs;

/// The most hosts that belong to one side.
pub(super) const HOSTS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Past {
    /// It waits for its other seeds.
    New,
    /// A singleton that is its own seed. Its keys are later writes than those of any other past.
    Solo,
    /// A singleton without discovery.
    Fresh,
    /// The same with keys.
    Keyed,
    /// Two without keys that have just formed.
    Young,
    /// The same after more than a minute.
    Aged,
    /// Two with keys and discovery.
    Seeded,
    /// Two with keys that were joined by hand, and have no discovery.
    Manual,
    /// One of three, with keys.
    Stale,
    /// It has left a cluster with keys, and has restarted with discovery.
    Left,
    /// The same after a removal.
    Removed,
}

use Past::*;

/// A group of hosts with one past.
#[derive(Clone, Debug)]
pub(super) struct Side {
    pub(super) name: &'static str,
    pub(super) past: Past,
    /// Its other hosts follow this one.
    pub(super) first: usize,
    /// The hosts of other sides that are among its seeds.
    pub(super) lists: Vec<usize>,
}

/// Where a node stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Standing {
    pub(super) identity: Option<Identity>,
    pub(super) members: Vec<usize>,
    pub(super) keys: String,
    pub(super) is_ready: bool,
}

impl Past {
    pub(super) const ALL: [Self; 11] = [
        New, Solo, Fresh, Keyed, Young, Aged, Seeded, Manual, Stale, Left, Removed,
    ];

    /// The number of hosts that run, and the number that belong to it.
    fn sizes(self) -> (usize, usize) {
        match self {
            Solo | Fresh | Keyed => (1, 1),
            Left | Removed => (1, 2),
            New | Stale => (1, 3),
            Young | Aged | Seeded | Manual => (2, 2),
        }
    }

    pub(super) fn has_discovery(self) -> bool {
        !matches!(self, Fresh | Keyed | Manual)
    }

    pub(super) fn has_keys(self) -> bool {
        !matches!(self, New | Fresh | Young | Aged)
    }

    pub(super) fn is_bound(self) -> bool {
        matches!(self, Aged | Seeded | Manual | Stale)
    }

    pub(super) fn is_out(self) -> bool {
        matches!(self, Left | Removed)
    }
}

impl Side {
    pub(super) fn running(&self) -> Vec<usize> {
        (self.first..).take(self.past.sizes().0).collect()
    }

    fn hosts(&self) -> Vec<usize> {
        (self.first..).take(self.past.sizes().1).collect()
    }

    pub(super) async fn standings(&self, testbed: &Testbed) -> Vec<Standing> {
        let standing = async |host| {
            let node = testbed.node(host);
            Standing {
                identity: node.view().identity(),
                members: listed_by(testbed, host),
                keys: keys(&node).await,
                is_ready: is_ready(&node),
            }
        };
        join_all(self.running().into_iter().map(standing)).await
    }

    /// Leaves the side's past on the disks of its hosts, and powers them off.
    async fn live(&self, testbed: &Testbed) {
        let hosts = self.hosts();
        let bootstrap = match self.past {
            Solo => Bootstrap::Expect(1),
            Young | Aged => Bootstrap::Expect(2),
            _ => Bootstrap::Alone,
        };
        for &n in &hosts {
            testbed[n].erase();
            testbed[n].configure(|options| {
                options.discovery = false;
                options.bootstrap = bootstrap.clone();
            });
        }
        match self.past {
            New | Solo | Young => return,
            Fresh | Keyed | Manual => {
                testbed.start(hosts.clone()).await;
                testbed.join(hosts[1..].to_vec(), self.first).await;
            }
            Aged | Seeded | Stale | Left | Removed => start_seeded(testbed, &hosts, &hosts).await,
        }
        wait_for_vote(testbed, &hosts).await;
        self.write_keys(testbed, &hosts).await;
        let first = testbed.node(self.first);
        if self.past == Left {
            first.leave().await.unwrap();
        } else if self.past == Removed {
            let peer = testbed.node(hosts[1]);
            peer.remove_member(first.name()).await.unwrap();
        }
        // The nodes store each other's addresses.
        sleep(secs(if self.past == Aged { 60 } else { 6 })).await;
        join_all(hosts.iter().map(|&n| testbed[n].power_off())).await;
    }

    /// Starts the nodes that run at the meeting, and waits until they are in their state.
    async fn resume(&self, testbed: &Testbed) {
        let running = self.running();
        if self.past.has_discovery() {
            start_seeded(
                testbed,
                &running,
                &[self.hosts(), self.lists.clone()].concat(),
            )
            .await;
        } else {
            testbed.start(running.clone()).await;
        }
        if self.past == Solo {
            wait_for_vote(testbed, &running).await;
            self.write_keys(testbed, &running).await;
        }
        // Longer than a restarted node waits for its other members.
        sleep(secs(16)).await;
        let is_one = |_, view: &View| testbed.is_one(running.clone(), view);
        testbed.wait(secs(10), running.clone(), is_one).await;
    }

    async fn write_keys(&self, testbed: &Testbed, hosts: &[usize]) {
        if self.past.has_keys() {
            for key in [self.name, "db"] {
                let first = testbed.node(self.first);
                first.kv().put(key, self.name).await.unwrap();
            }
            let has_keys = |n, _: &View| testbed.node(n).stats().services.kv_keys == 2;
            testbed.wait(secs(10), hosts.to_vec(), has_keys).await;
        }
    }
}

/// Brings the sides into their states, and leaves them cut off from each other. A side may use the lost
/// hosts of an earlier one.
pub(super) async fn prepare(testbed: &Testbed, sides: &[Side]) {
    for host in testbed.hosts() {
        host.power_off().await;
    }
    for side in sides {
        side.live(testbed).await;
    }
    let addresses = |side: &Side| {
        side.running()
            .iter()
            .map(|&n| testbed[n].address())
            .collect()
    };
    let groups: Vec<_> = sides.iter().map(addresses).collect();
    testbed.faults().cut(&groups);
    // A cluster does not form while a listed host is silent, so it gets its further seeds afterwards.
    let form = async |side: &Side| {
        let hosts = side.hosts();
        start_seeded(testbed, &hosts, &hosts).await;
        wait_for_vote(testbed, &hosts).await;
        sleep(secs(2)).await;
        join_all(hosts.iter().map(|&n| testbed[n].power_off())).await;
    };
    join_all(sides.iter().filter(|side| side.past == Young).map(form)).await;
    join_all(sides.iter().map(|side| side.resume(testbed))).await;
}

pub(super) async fn start_seeded(testbed: &Testbed, hosts: &[usize], seeds: &[usize]) {
    let seeds = testbed.names(seeds.to_vec());
    let start = |&n: &usize| testbed.start_seeded(n..n + 1, &seeds, DEFAULT_INTERVAL);
    join_all(hosts.iter().map(start)).await;
}

/// Starts a node whose random cluster ID is below or above the one that discovery derives.
pub(super) async fn start_with_id(testbed: &Testbed, host: usize, is_low: bool) {
    let derived = ClusterId::from_name(&testbed[host].options().cluster_name);
    loop {
        testbed.start([host]).await;
        if (testbed.node(host).view().cluster_id() < derived) == is_low {
            return;
        }
        testbed[host].kill().await;
        testbed[host].erase();
    }
}

pub(super) async fn wait_for_vote(testbed: &Testbed, hosts: &[usize]) {
    let has_voted = |_, view: &View| view.quorum_status().voters().count() == hosts.len();
    testbed.wait(secs(20), hosts.to_vec(), has_voted).await;
}
