//! The two sides of a `cluster join`, and what becomes of them.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Range;

use convoke::elections::LEASE_DEFAULT;
use convoke::engine::ClusterId;
use convoke::engine::output::Keys;
use convoke::{JoinError, Peer};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::pasts::{start_seeded, start_with_id, wait_for_vote};
use super::{Testbed, is_ready, listed_by};
use crate::common::secs;

/// The host on which the operator types the command.
pub(super) const ASKER: usize = 0;
/// The most hosts on the target's side.
const TARGET_HOSTS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asker {
    /// Its cluster was joined by hand, and has no discovery.
    Manual,
    Seed,
    /// It has seeds, and is not one of them.
    Member,
    /// The same without a vote.
    Worker,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    /// It runs with the defaults.
    Fresh,
    /// It has left the asker's cluster.
    Left,
    /// The last of two that were joined by hand.
    Last,
    /// It is its own seed, and so has the cluster ID that discovery derives.
    Solo,
    /// It waits for its seeds.
    Waiting,
    /// It has seeds, and was removed.
    Removed,
    /// One of three with their own seeds.
    Cluster,
}

/// The asker's side has a key. If the target has one, it is a later write of the same key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cast {
    pub(super) asker: Asker,
    pub(super) target: Target,
    pub(super) target_has_key: bool,
    /// Whether a random cluster ID of the target is below the asker's ID.
    pub(super) is_low: bool,
}

pub(super) struct Scene {
    pub(super) testbed: Testbed,
    /// The target's host. The hosts before it are the asker's side.
    pub(super) target: usize,
}

impl Scene {
    /// `size` is that of the asker's cluster.
    pub(super) async fn new(cast: Cast, size: usize) -> Self {
        let scene = Self {
            testbed: Testbed::new(size + TARGET_HOSTS, |_| ()),
            target: size,
        };
        scene.start_askers(cast).await;
        scene.start_target(cast).await;
        for (has_key, host, value) in [(true, ASKER, "a"), (cast.target_has_key, scene.target, "b")]
        {
            if has_key {
                let node = scene.testbed.node(host);
                node.kv().put("db", value).await.unwrap();
            }
            sleep(secs(1)).await;
        }
        scene
    }

    pub(super) fn members(&self) -> Range<usize> {
        0..self.target
    }

    async fn start_askers(&self, cast: Cast) {
        let testbed = &self.testbed;
        let hosts: Vec<_> = self.members().collect();
        match cast.asker {
            Asker::Manual => self.join_by_hand(&hosts, !cast.is_low).await,
            Asker::Seed => {
                start_seeded(testbed, &hosts, &hosts).await;
                wait_for_vote(testbed, &hosts).await;
            }
            Asker::Member | Asker::Worker => {
                let seeds = &hosts[1..];
                start_seeded(testbed, seeds, seeds).await;
                wait_for_vote(testbed, seeds).await;
                testbed[ASKER].configure(|options| options.voter = cast.asker == Asker::Member);
                start_seeded(testbed, &[ASKER], seeds).await;
            }
        }
        testbed.wait_until_one(secs(10), self.members()).await;
    }

    async fn start_target(&self, cast: Cast) {
        let (testbed, target) = (&self.testbed, self.target);
        let side: Vec<_> = (target..target + TARGET_HOSTS).collect();
        match cast.target {
            Target::Fresh => start_with_id(testbed, target, cast.is_low).await,
            Target::Left | Target::Removed => self.enter_and_exit(cast, target - 1).await,
            Target::Last => {
                self.join_by_hand(&side[..2], cast.is_low).await;
                testbed[side[1]].stop().await;
            }
            Target::Solo => {
                start_seeded(testbed, &[target], &[target]).await;
                wait_for_vote(testbed, &[target]).await;
            }
            Target::Waiting => start_seeded(testbed, &[target], &side).await,
            Target::Cluster => {
                start_seeded(testbed, &side, &side).await;
                wait_for_vote(testbed, &side).await;
                // While it is young, the asker's seeds would draw the asker back.
                sleep(secs(60)).await;
            }
        }
    }

    async fn join_by_hand(&self, hosts: &[usize], is_low: bool) {
        start_with_id(&self.testbed, hosts[0], is_low).await;
        self.testbed.start(hosts[1..].to_vec()).await;
        self.testbed.join(hosts[1..].to_vec(), hosts[0]).await;
        wait_for_vote(&self.testbed, hosts).await;
    }

    /// Takes the target into the cluster of `member` and out again, until it has drawn a suitable ID.
    async fn enter_and_exit(&self, cast: Cast, member: usize) {
        let (testbed, target) = (&self.testbed, self.target);
        if cast.target == Target::Removed {
            start_seeded(testbed, &[target], &[target + 1, target + 2]).await;
        } else {
            testbed.start([target]).await;
        }
        let node = testbed.node(target);
        let derived = ClusterId::from_name(node.view().cluster_name());
        loop {
            self.join(target, member).await.unwrap();
            sleep(secs(1)).await;
            if cast.target == Target::Removed {
                testbed
                    .node(member)
                    .remove_member(node.name())
                    .await
                    .unwrap();
            } else {
                node.leave().await.unwrap();
            }
            sleep(secs(1)).await;
            if (node.view().cluster_id() < derived) == cast.is_low {
                return;
            }
        }
    }

    pub(super) async fn join(&self, from: usize, to: usize) -> Result<Keys, JoinError> {
        let peer = Peer::Name(self.testbed[to].name());
        self.testbed.node(from).join(&peer).await
    }

    /// Runs `action` while the last member leads a job, and the others wait for it. Returns the
    /// number of terms.
    pub(super) async fn with_job(&self, action: impl Future<Output = ()>) -> usize {
        let terms = Cell::new(0);
        let campaign = async |host: usize| {
            sleep(secs(u64::from(host + 1 < self.target))).await;
            let (node, job) = (self.testbed.node(host), "job".parse().unwrap());
            while let Ok(leadership) = node.campaign(&job, LEASE_DEFAULT).await {
                terms.set(terms.get() + 1);
                leadership.lost().await;
            }
        };
        let act = async {
            sleep(secs(2)).await;
            action.await;
        };
        tokio::select! {
            _ = join_all(self.members().map(campaign)) => unreachable!("campaigns never end"),
            () = act => terms.get(),
        }
    }

    /// The clusters, as in `Aa=a aB=-`: each has its members, and their values of the key. `A` is the asker,
    /// `B` the target, and small letters are their former peers. `!` marks a cluster with an unready node.
    pub(super) async fn clusters(&self) -> String {
        let testbed = &self.testbed;
        let running = testbed.all().filter(|&n| testbed[n].running().is_some());
        let clusters: BTreeSet<_> = running.map(|n| listed_by(testbed, n)).collect();
        let words = join_all(clusters.iter().map(|hosts| self.describe(hosts))).await;
        words.join(" ")
    }

    async fn describe(&self, hosts: &[usize]) -> String {
        let mut members = String::new();
        let mut values = BTreeSet::new();
        let mut mark = "";
        for &host in hosts {
            members.push(match host {
                ASKER => 'A',
                host if host < self.target => 'a',
                host if host == self.target => 'B',
                _ => 'b',
            });
            let node = self.testbed.node(host);
            let entry = node.kv().stale().get("db").await.unwrap();
            values.insert(entry.map_or('-', |entry| entry.value()[0].into()));
            if !is_ready(&node) {
                mark = "!";
            }
        }
        format!("{members}={}{mark}", values.iter().collect::<String>())
    }
}
