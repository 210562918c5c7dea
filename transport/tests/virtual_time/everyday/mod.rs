//! Starts, restarts and stops: how long they take, and that none gets stuck.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

mod arrivals;
mod keys;
mod removal;
mod sheet;
mod starts;
mod stops;
mod tokens;

use std::time::Duration;

use convoke::elections::{ElectionName, LEASE_DEFAULT};
use convoke::engine::config::QuorumRule;
use convoke::testing::{Cluster, Host};
use convoke::{Bootstrap, Node, Phase, Uncertainty};
use tokio::time::sleep;

use crate::common::{secs, within};

/// How long an operation is awaited, so that one that misses its limit still has a time.
const PATIENCE: Duration = secs(40);

/// The settings that all nodes share. The first three hosts are the seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Setup {
    /// Nothing else.
    Seeds,
    /// `cluster.expect` is the number of seeds.
    Expect,
    /// `cluster.expect = 1`.
    ExpectOne,
    /// `cluster.founder` names the first host.
    Founder,
    /// `cluster.quorum = "none"`.
    NoRule,
    /// `cluster.quorum = "static:1"`.
    StaticOne,
}

impl Setup {
    const ALL: [Self; 6] = [
        Self::Seeds,
        Self::Expect,
        Self::ExpectOne,
        Self::Founder,
        Self::NoRule,
        Self::StaticOne,
    ];
    const AVAILABLE: [Self; 2] = [Self::NoRule, Self::StaticOne];

    /// The setups to try with this many members. A large cluster takes much CPU time, and a cluster
    /// of one needs `cluster.expect = 1`.
    fn of(size: usize) -> &'static [Self] {
        match size {
            1 => &[Self::ExpectOne],
            2..=5 => &Self::ALL,
            _ => &[Self::Founder],
        }
    }

    fn elects(self) -> bool {
        !Self::AVAILABLE.contains(&self)
    }

    /// Whether no cluster forms while the host of a seed is silent.
    fn awaits_silent_seeds(self) -> bool {
        matches!(self, Self::Seeds | Self::Expect | Self::StaticOne)
    }

    /// Hosts with this setup, on which no node runs yet.
    fn hosts(self, size: usize) -> Cluster {
        let cluster = Cluster::new(size);
        self.apply(&cluster, size.min(3));
        cluster
    }

    fn apply(self, cluster: &Cluster, seeds: usize) {
        cluster.set_seeds(0..seeds);
        let founder = cluster[0].name();
        cluster.configure(|options| match self {
            Self::Expect => options.bootstrap = Bootstrap::Expect(seeds as u32),
            Self::ExpectOne => options.bootstrap = Bootstrap::Expect(1),
            Self::Founder if options.name != founder => options.bootstrap = Bootstrap::JoinOnly,
            Self::NoRule => options.engine.quorum = QuorumRule::None,
            Self::StaticOne => options.engine.quorum = QuorumRule::Static(1),
            Self::Founder => options.engine.has_founder = true,
            Self::Seeds => {}
        });
    }

    async fn running(self, size: usize) -> Cluster {
        let cluster = self.hosts(size);
        cluster.start().await.unwrap();
        settle(&cluster).await;
        cluster
    }
}

/// Each size with each of its setups.
fn cases(sizes: &[usize]) -> impl Iterator<Item = (usize, Setup)> {
    (sizes.iter()).flat_map(|&size| Setup::of(size).iter().map(move |&setup| (size, setup)))
}

/// Waits until the running nodes are one cluster, and have stored each other's addresses.
async fn settle(cluster: &Cluster) {
    cluster.converged(PATIENCE).await.unwrap();
    sleep(secs(6)).await;
}

/// The condition of the agent's `/readyz`.
fn is_ready(node: &Node) -> bool {
    let view = node.view();
    node.lifecycle().phase == Phase::Ready
        && view.quorum()
        && view.uncertainty() != Some(Uncertainty::NotReached)
}

fn job() -> ElectionName {
    "job".parse().unwrap()
}

/// Leads once, and returns the token.
async fn token(host: &Host) -> u64 {
    let leadership = within(PATIENCE, host.node().campaign(&job(), LEASE_DEFAULT)).await;
    let token = leadership.unwrap().token();
    // Lets the release reach the voters.
    sleep(Duration::from_millis(20)).await;
    token
}

/// Starts the host's node, and kills and restarts it after each `period`. Never returns.
async fn keep_restarting(host: &Host, period: Duration) {
    loop {
        host.start().await.unwrap();
        sleep(period).await;
        host.kill().await;
    }
}
