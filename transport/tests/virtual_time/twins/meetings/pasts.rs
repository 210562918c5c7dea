//! What a side can have been through before it meets another.

use convoke::engine::ClusterId;
use convoke::{Bootstrap, View};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::super::settings::DEFAULT_INTERVAL;
use super::{Side, Testbed};
use crate::common::secs;

/// The most hosts that belong to one side.
pub(super) const HOSTS: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Past {
    /// It waits for its other seeds.
    New,
    /// It may only join.
    Joiner,
    /// A host that runs with the defaults.
    Fresh,
    /// The same with a key.
    Keyed,
    /// A deliberate cluster of one, which is its own seed.
    Solo,
    /// The last of three, after two graceful stops.
    Last,
    /// Three that formed through discovery, and have restarted since.
    Three,
    /// Three that have just formed, with their present seeds.
    Young,
    /// The same for two, without a key. Under `static:3` they are still forming.
    Couple,
    /// Three that were joined by hand, and given seeds later.
    Manual,
    /// Three that were joined by hand, and have no discovery.
    Unlisted,
    /// Two of three.
    Most,
    /// One of two.
    Half,
    /// One of three.
    Survivor,
    /// Two of five.
    Pair,
    /// It was removed by `force-leave`.
    Removed,
}

use Past::*;

impl Past {
    pub(super) const ALL: [Self; 16] = [
        New, Joiner, Fresh, Keyed, Solo, Last, Three, Young, Couple, Manual, Unlisted, Most, Half,
        Survivor, Pair, Removed,
    ];

    /// The number of hosts that run, and the number that belong to it.
    fn sizes(self) -> (usize, usize) {
        match self {
            Fresh | Keyed | Solo => (1, 1),
            Joiner | Half => (1, 2),
            New | Last | Survivor | Removed => (1, 3),
            Couple => (2, 2),
            Most => (2, 3),
            Pair => (2, 5),
            Three | Young | Manual | Unlisted => (3, 3),
        }
    }

    pub(super) fn running(self) -> usize {
        self.sizes().0
    }

    pub(super) fn size(self) -> usize {
        self.sizes().1
    }

    pub(super) fn has_discovery(self) -> bool {
        !matches!(self, Fresh | Keyed | Unlisted)
    }

    pub(super) fn has_random_id(self) -> bool {
        matches!(self, Fresh | Keyed | Manual | Unlisted)
    }

    pub(super) fn has_key(self) -> bool {
        !matches!(self, New | Joiner | Fresh | Couple)
    }

    pub(super) fn is_new(self) -> bool {
        matches!(self, New | Joiner)
    }

    pub(super) fn has_voted(self) -> bool {
        !matches!(self, New | Joiner | Fresh | Keyed | Solo)
    }

    /// Whether it lacks a majority of its voters.
    pub(super) fn is_stale(self) -> bool {
        matches!(self, Half | Survivor | Pair)
    }

    pub(super) fn has_lost_members(self) -> bool {
        self.is_stale() || self == Most
    }

    pub(super) fn is_founder(self) -> bool {
        matches!(self, Young | Couple)
    }

    /// Whether its seeds include another member of its cluster.
    pub(super) fn lists_own_member(self) -> bool {
        self.has_lost_members() || self.is_founder() || matches!(self, Three | Manual)
    }

    fn bootstrap(self) -> Bootstrap {
        match self {
            Joiner => Bootstrap::JoinOnly,
            Solo | Young | Couple => Bootstrap::Expect(self.size() as u32),
            _ => Bootstrap::Alone,
        }
    }
}

/// Leaves the side's past on the disks of its hosts, and powers them off.
pub(super) async fn live(testbed: &Testbed, side: &Side) {
    let (past, hosts) = (side.past, &side.hosts[..]);
    for &n in hosts {
        testbed[n].erase();
        testbed[n].configure(|it| (it.discovery, it.bootstrap) = (false, past.bootstrap()));
    }
    if past.is_new() || past.is_founder() {
        return;
    }
    if past.has_random_id() {
        start_with_id(testbed, hosts[0], side.has_low_id).await;
        testbed.start(hosts[1..].to_vec()).await;
        testbed.join(hosts[1..].to_vec(), hosts[0]).await;
    } else {
        start_seeded(testbed, hosts, hosts).await;
    }
    wait_for_vote(testbed, hosts).await;
    write_key(testbed, side, hosts).await;
    if past == Last {
        for left in [2, 1] {
            testbed[hosts[left]].stop().await;
            wait_for_vote(testbed, &hosts[..left]).await;
        }
    } else if past == Removed {
        let name = testbed[hosts[0]].name();
        testbed.node(hosts[1]).remove_member(&name).await.unwrap();
    }
    // The nodes store each other's addresses.
    sleep(secs(6)).await;
    join_all(hosts.iter().map(|&n| testbed[n].power_off())).await;
}

/// Starts the nodes that run at the meeting, and waits until they are in their state.
pub(super) async fn resume(testbed: &Testbed, side: &Side) {
    let running = side.running();
    if side.past.has_discovery() {
        start_seeded(testbed, running, &[&side.hosts[..], &side.lists].concat()).await;
    } else {
        testbed.start(running.to_vec()).await;
    }
    if side.past.is_founder() {
        wait_for_vote(testbed, running).await;
        write_key(testbed, side, running).await;
    }
    // Longer than a restarted node waits for its other members.
    sleep(secs(16)).await;
    let is_one = |_, view: &View| testbed.is_one(running.to_vec(), view);
    testbed.wait(secs(10), running.to_vec(), is_one).await;
}

pub(super) async fn start_seeded(testbed: &Testbed, hosts: &[usize], seeds: &[usize]) {
    let seeds = testbed.names(seeds.to_vec());
    let start = |&n: &usize| testbed.start_seeded(n..n + 1, &seeds, DEFAULT_INTERVAL);
    join_all(hosts.iter().map(start)).await;
}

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

async fn write_key(testbed: &Testbed, side: &Side, hosts: &[usize]) {
    if side.past.has_key() {
        let first = testbed.node(hosts[0]);
        first.kv().put(side.key, "v").await.unwrap();
        let has_key = |n, _: &View| testbed.node(n).stats().services.kv_keys == 1;
        testbed.wait(secs(10), hosts.to_vec(), has_key).await;
    }
}
