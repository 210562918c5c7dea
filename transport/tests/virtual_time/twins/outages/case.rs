//! One outage: a cluster with a key stops entirely, loses some disks, and boots again.

use std::time::Duration;

use convoke::discovery::Seed;
use convoke::{Bootstrap, View};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::super::settings::DEFAULT_INTERVAL;
use super::super::testbed::Testbed;
use super::oracle::{KEY, Outcome, judge};
use crate::common::{ms, secs};

const BETWEEN_STOPS: Duration = secs(2);
const BETWEEN_BOOTS: Duration = secs(20);
/// The right outcome is final once it has lasted for this long, which covers a discovery pass.
const STABLE: Duration = secs(7);
/// Any other outcome is final after this time, which exceeds every wait of formation.
const WATCH_MAX: Duration = secs(90);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Discovery {
    /// The nodes were joined by hand.
    Manual,
    /// Host 0 is the only static seed.
    OneSeed,
    AllSeeds,
    /// A source such as etcd lists the running nodes, and `expect` is the size of the cluster.
    Running,
}

#[derive(Clone, Debug)]
pub(super) enum Stop {
    InTurn(Vec<usize>),
    Together,
    PowerCut,
}

#[derive(Clone, Debug)]
pub(super) enum Boot {
    InTurn(Vec<usize>),
    Together,
}

#[derive(Clone, Debug)]
pub(super) struct Outage {
    size: usize,
    discovery: Discovery,
    stop: Stop,
    erased: Vec<usize>,
}

impl Boot {
    pub(super) fn all(size: usize) -> Vec<Self> {
        let in_turn = orders(size).into_iter().map(Self::InTurn);
        in_turn
            .chain((size > 1).then_some(Self::Together))
            .collect()
    }

    pub(super) fn label(&self) -> String {
        match self {
            Self::InTurn(order) => digits(order),
            Self::Together => "all".into(),
        }
    }
}

impl Outage {
    pub(super) fn all(size: usize) -> Vec<Self> {
        use Discovery::*;
        let mut kinds = vec![Manual, OneSeed, AllSeeds, Running];
        kinds.retain(|&kind| size > 1 || kind != AllSeeds);
        let mut stops: Vec<_> = orders(size).into_iter().map(Stop::InTurn).collect();
        stops.extend((size > 1).then_some(Stop::Together));
        stops.push(Stop::PowerCut);
        let mut all = Vec::new();
        for discovery in kinds {
            for stop in &stops {
                all.extend((0..1 << size).map(|disks| Self {
                    size,
                    discovery,
                    stop: stop.clone(),
                    erased: (0..size).filter(|n| disks >> n & 1 == 1).collect(),
                }));
            }
        }
        all
    }

    pub(super) fn label(&self) -> String {
        let stop = match &self.stop {
            Stop::InTurn(order) => format!("stop-{}", digits(order)),
            Stop::Together => "stop-all".into(),
            Stop::PowerCut => "power-cut".into(),
        };
        let disks = match &self.erased[..] {
            [] => "intact".into(),
            erased => format!("erase-{}", digits(erased)),
        };
        format!("{:?}/{stop}/{disks}", self.discovery).to_lowercase()
    }

    /// Whether an outcome meets the oracle.
    pub(super) fn accepts(&self, outcome: Outcome) -> bool {
        outcome == Outcome::Right
            || (outcome == Outcome::Waiting && self.discovery == Discovery::Manual)
    }

    pub(super) async fn play(&self, boot: &Boot) -> Outcome {
        let testbed = self.form().await;
        self.stop(&testbed).await;
        self.erased.iter().for_each(|&n| testbed[n].erase());
        sleep(BETWEEN_BOOTS).await;
        match boot {
            Boot::Together => self.start_all(&testbed).await,
            Boot::InTurn(order) => {
                for &n in order {
                    sleep(BETWEEN_BOOTS * u32::from(n != order[0])).await;
                    self.start(&testbed, n).await;
                }
            }
        }
        self.watch(&testbed).await
    }

    async fn form(&self) -> Testbed {
        let testbed = Testbed::new(self.size, |options| {
            if self.discovery == Discovery::Running {
                options.discovery = true;
                options.bootstrap = Bootstrap::Expect(self.size as u32);
            }
        });
        self.start_all(&testbed).await;
        if self.discovery == Discovery::Manual {
            testbed.join(1..self.size, 0).await;
        }
        testbed.converged(secs(30)).await.unwrap();
        testbed.node(0).kv().put(KEY, "v").await.unwrap();
        let has_key = |n, _: &View| testbed.node(n).stats().services.kv_keys == 1;
        testbed.wait(secs(10), testbed.all(), has_key).await;
        // The nodes store each other's addresses.
        sleep(secs(6)).await;
        testbed
    }

    async fn start_all(&self, testbed: &Testbed) {
        join_all(testbed.all().map(|n| self.start(testbed, n))).await;
    }

    async fn start(&self, testbed: &Testbed, n: usize) {
        let seeds = match self.discovery {
            Discovery::Manual => return testbed.start([n]).await,
            Discovery::OneSeed => testbed.names([0]),
            Discovery::AllSeeds => testbed.names(testbed.all()),
            Discovery::Running => {
                list_running(testbed, Some(n));
                testbed[n].start().await.unwrap();
                return list_running(testbed, None);
            }
        };
        testbed
            .start_seeded(n..n + 1, &seeds, DEFAULT_INTERVAL)
            .await;
    }

    async fn stop(&self, testbed: &Testbed) {
        match &self.stop {
            Stop::InTurn(order) => {
                for &n in order {
                    testbed[n].stop().await;
                    list_running(testbed, None);
                    sleep(BETWEEN_STOPS).await;
                }
            }
            Stop::Together => testbed.stop().await,
            Stop::PowerCut => {
                join_all(testbed.hosts().iter().map(|host| host.power_off())).await;
            }
        }
    }

    async fn watch(&self, testbed: &Testbed) -> Outcome {
        let has_discovery = self.discovery != Discovery::Manual;
        let (began, mut last_wrong) = (Instant::now(), Instant::now());
        loop {
            sleep(ms(500)).await;
            let outcome = judge(testbed, has_discovery, &self.erased).await;
            if outcome != Outcome::Right {
                last_wrong = Instant::now();
            }
            if last_wrong.elapsed() >= STABLE || began.elapsed() >= WATCH_MAX {
                return outcome;
            }
        }
    }
}

/// Updates the source of [`Discovery::Running`].
fn list_running(testbed: &Testbed, starting: Option<usize>) {
    let is_listed = |&n: &usize| testbed[n].running().is_some() || starting == Some(n);
    let names = testbed.names(testbed.all().filter(is_listed));
    for host in testbed.hosts() {
        host.set_seeds(names.iter().cloned().map(Seed::Name).collect());
    }
}

/// All permutations of the hosts.
fn orders(size: usize) -> Vec<Vec<usize>> {
    let extend = |order: &Vec<usize>| -> Vec<Vec<usize>> {
        let unused = (0..size).filter(|n| !order.contains(n));
        unused.map(|n| [&order[..], &[n]].concat()).collect()
    };
    (0..size).fold(vec![vec![]], |orders, _| {
        orders.iter().flat_map(extend).collect()
    })
}

fn digits(hosts: &[usize]) -> String {
    hosts.iter().map(usize::to_string).collect()
}
