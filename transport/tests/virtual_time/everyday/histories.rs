//! Random histories of whole nodes, under random settings and beside a faulty node.
//!
//! 1. Enough correctly configured nodes that can reach each other are ready within [`READY_WITHIN`]. A
//!    node that has its data never waits for formation.
//! 2. A ready node answers. Under `none` and `static:1`, a node that has its data is ready by itself.
//! 3. A removed node is unready, and says how to rejoin, even if all of its peers were
//!    once removed themselves.
//! 4. Whoever arrives, the running nodes keep their cluster ID, quorum, keys and leader, and no arrival
//!    is ready without the keys.

#![expect(clippy::print_stdout, reason = "a failed history shows its steps")]

use std::collections::BTreeMap;
use std::time::Duration;

use convoke::testing::{Cluster, Host};
use convoke::{Bootstrap, NoQuorum, Node, Secret};
use fastrand::Rng;
use futures_util::future::{join_all, pending};
use tokio::time::{Instant, sleep};

use super::arrivals::{Way, run_with_defaults, undisturbed};
use super::removal::{assert_shut_out, remove_and_readmit};
use super::{Setup, is_ready, keep_restarting};
use crate::common::{history_seeds, ms, secs};

const HISTORIES: u64 = 24;
const STEPS: usize = 3;
/// The longest wait of a new node for its seeds, and time for the vote.
const READY_WITHIN: Duration = secs(15);

/// What is wrong with one of the hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// It is off. If the first cluster would wait for it, its ports are closed until that has formed.
    Absent,
    OtherSecret,
    RestartsEvery(Duration),
}

struct History {
    cluster: Cluster,
    setup: Setup,
    faulty: Option<(usize, Fault)>,
    /// How many of the first hosts are seeds.
    seeds: usize,
    /// The host that may not vote.
    worker: Option<usize>,
    /// The hosts without a fault.
    sound: Vec<usize>,
}

impl History {
    fn draw(rng: &mut Rng) -> Self {
        let (size, setup) = (rng.usize(1..=6), rng.choice(Setup::ALL).unwrap());
        let restarts = Fault::RestartsEvery(ms(rng.u64(1_000..9_000)));
        let fault = rng.choice([Fault::Absent, Fault::OtherSecret, restarts]);
        // The founder is sound, and so is a majority of the seeds.
        let faulty = (size >= 3 && rng.u8(..4) > 0).then(|| (rng.usize(1..size), fault.unwrap()));
        let seeds = rng.usize(if faulty.is_some() { 3 } else { 1 }..=size);
        println!("{size} hosts, {seeds} seeds, {setup:?}, faulty: {faulty:?}");
        let cluster = Cluster::new(size);
        setup.apply(&cluster, seeds);
        let worker =
            (faulty.is_none() && seeds < size && size >= 4 && rng.bool()).then(|| size - 1);
        if let Some(worker) = worker {
            println!("{:?} may not vote", cluster[worker]);
            cluster[worker].configure(|options| options.voter = false);
        }
        let sound = (0..size).filter(|&n| faulty.is_none_or(|(faulty, _)| faulty != n));
        Self {
            cluster,
            setup,
            faulty,
            seeds,
            worker,
            sound: sound.collect(),
        }
    }

    fn hosts(&self) -> impl Iterator<Item = &Host> {
        self.sound.iter().map(|&n| &self.cluster[n])
    }

    fn has_voter_beside_seeds(&self) -> bool {
        (self.sound.iter()).any(|&n| n >= self.seeds && Some(n) != self.worker)
    }

    /// Never returns.
    async fn run_faulty_host(&self) {
        match self.faulty {
            Some((n, Fault::Absent)) => {
                let has_formed = |node: &Node| node.view().identity().is_some();
                while self.setup.awaits_silent_seeds() && !self.nodes().iter().any(has_formed) {
                    sleep(ms(50)).await;
                }
                self.cluster[n].power_off().await;
            }
            Some((n, Fault::OtherSecret)) => {
                self.cluster[n].configure(|options| options.secret = Secret::generate());
                self.cluster[n].start().await.unwrap();
            }
            Some((n, Fault::RestartsEvery(time))) => keep_restarting(&self.cluster[n], time).await,
            None => {}
        }
        pending::<()>().await;
    }

    /// Never returns.
    async fn check_that_ready_nodes_answer(&self) {
        loop {
            for node in self.cluster.nodes().iter().filter(|node| is_ready(node)) {
                let view = node.view();
                let owners = view.try_owners("k", 1, &BTreeMap::new());
                assert!(owners.is_ok(), "{node:?} is ready, but {owners:?}");
            }
            sleep(ms(50)).await;
        }
    }

    async fn play(&self, rng: &mut Rng) {
        for host in self.hosts().filter(|_| rng.u8(..4) == 0) {
            println!("{host:?} first runs with the defaults");
            run_with_defaults(host, ms(100)).await;
        }
        for host in self.hosts() {
            host.start().await.unwrap();
            sleep(ms(rng.choice([0, 0, 30, 700]).unwrap())).await;
        }
        self.expect_ready(false).await;
        if rng.u8(..3) == 0 {
            println!("from now on, no node may found a cluster");
            self.cluster
                .configure(|options| options.bootstrap = Bootstrap::JoinOnly);
        }
        for _ in 0..STEPS {
            // The nodes store each other's addresses.
            sleep(ms(rng.u64(6_000..9_000))).await;
            let one = &self.cluster[rng.choice(self.sound.clone()).unwrap()];
            let is_calm = self.is_calm();
            match rng.u8(..8) {
                5 | 6 if is_calm && self.has_voter_beside_seeds() => {
                    self.replace_seeds(rng).await;
                }
                6 | 7 if is_calm && self.sound.len() > 1 => self.remove_and_bring_back(rng).await,
                0 => self.restart(one, true).await,
                1 => self.restart(one, false).await,
                2 => self.restart_all(true).await,
                3 => self.restart_all(false).await,
                _ => self.survive_alone(one).await,
            }
            for host in self.hosts().filter(|host| host.running().is_none()) {
                host.start().await.unwrap();
            }
            self.expect_ready(true).await;
        }
        if self.sound.len() >= 3 {
            let while_running = rng.bool();
            if self.is_calm() {
                self.readmit_in_turn(rng).await;
            }
            self.remove(while_running).await;
        }
    }

    /// A voter that keeps crashing would itself take the quorum of a few nodes.
    fn is_calm(&self) -> bool {
        !matches!(self.faulty, Some((_, Fault::RestartsEvery(_))))
    }

    /// In up to two rounds, each node but the last is removed and joined again by some other node.
    async fn readmit_in_turn(&self, rng: &mut Rng) {
        // A node that has just replaced another takes a removal for that of its predecessor.
        sleep(secs(3)).await;
        let nodes = self.nodes();
        for _ in 0..rng.choice([0, 0, 1, 2]).unwrap() {
            for (n, node) in nodes[..nodes.len() - 1].iter().enumerate() {
                let by = &nodes[(n + rng.usize(1..nodes.len())) % nodes.len()];
                println!("{node:?} is removed and readmitted by {by:?}");
                remove_and_readmit(node, by).await;
                self.expect_ready(false).await;
            }
        }
    }

    async fn restart(&self, host: &Host, is_graceful: bool) {
        println!("{host:?} restarts; graceful: {is_graceful}");
        match is_graceful {
            true => host.stop().await,
            false => host.kill().await,
        }
    }

    async fn restart_all(&self, is_graceful: bool) {
        join_all(self.hosts().map(|host| self.restart(host, is_graceful))).await;
    }

    /// The other sound hosts lose power, and then the survivor restarts.
    async fn survive_alone(&self, survivor: &Host) {
        println!("{survivor:?} survives alone");
        let others = self.hosts().filter(|it| it.name() != survivor.name());
        join_all(others.map(Host::power_off)).await;
        sleep(secs(15)).await;
        survivor.kill().await;
        survivor.start().await.unwrap();
        if Setup::AVAILABLE.contains(&self.setup) {
            self.expect_ready(true).await;
        }
    }

    /// The nodes of the sound hosts that run.
    fn nodes(&self) -> Vec<Node> {
        self.hosts().filter_map(Host::running).collect()
    }

    /// All seeds stop, and start together on empty disks.
    async fn replace_seeds(&self, rng: &mut Rng) {
        let seeds = self.sound.iter().filter(|&&n| n < self.seeds);
        let seeds = Vec::from_iter(seeds.map(|&n| &self.cluster[n]));
        let lose_power = seeds.len() * 2 < self.sound.len() && rng.bool();
        let (pause, run_defaults) = (
            ms(rng.choice([0, 2_000, 9_000]).unwrap() + rng.u64(..3_000)),
            rng.u8(..4) == 0,
        );
        println!(
            "the seeds are replaced after {pause:?}; power lost: {lose_power}; defaults: {run_defaults}"
        );
        for host in &seeds {
            match lose_power {
                true => host.power_off().await,
                false => host.stop().await,
            }
            host.erase();
        }
        // `join` has left discovery off, and one of the three members that probe must have it.
        let (nodes, is_off) = (self.nodes(), |node: &&Node| !node.discovery_enabled());
        if nodes.iter().filter(is_off).count() >= nodes.len().min(3) {
            join_all(nodes.iter().map(|node| node.set_discovery(true))).await;
        }
        let arrival = async {
            sleep(pause).await;
            let hosts = seeds.iter().filter(|_| run_defaults);
            join_all(hosts.map(|host| run_with_defaults(host, secs(2)))).await;
            for started in join_all(seeds.iter().map(|host| host.start())).await {
                started.unwrap();
            }
            self.expect_ready(false).await;
        };
        undisturbed(&self.cluster, &self.nodes(), self.setup, arrival).await;
    }

    /// The last hosts lose power and are removed, and then each comes back in its own way.
    async fn remove_and_bring_back(&self, rng: &mut Rng) {
        let kept = if rng.bool() {
            1
        } else {
            rng.usize(1..self.sound.len())
        };
        let lost = self
            .hosts()
            .skip(kept)
            .map(|host| (host, rng.choice(Way::ALL).unwrap()));
        let lost = Vec::from_iter(lost);
        println!("removed and brought back: {lost:?}");
        join_all(lost.iter().map(|(host, _)| host.power_off())).await;
        sleep(secs(15)).await;
        let survivor = self.cluster[0].node();
        for (host, _) in &lost {
            survivor
                .remove_member_without_quorum(&host.name())
                .await
                .unwrap();
        }
        self.expect_ready(true).await;
        sleep(secs(6)).await;
        let arrival = async {
            join_all(lost.iter().map(|(host, way)| way.prepare(host))).await;
            join_all(
                lost.iter()
                    .map(|(host, way)| way.bring_back(host, &survivor)),
            )
            .await;
            self.expect_ready(false).await;
        };
        undisturbed(&self.cluster, &self.nodes(), self.setup, arrival).await;
    }

    async fn remove(&self, while_running: bool) {
        let removed = self.hosts().last().unwrap();
        println!("{removed:?} is removed; running: {while_running}");
        sleep(secs(6)).await;
        if !while_running {
            removed.power_off().await;
        }
        let name = removed.name();
        self.cluster[0].node().remove_member(&name).await.unwrap();
        sleep(secs(1)).await;
        removed.kill().await;
        let node = removed.start().await.unwrap();
        sleep(READY_WITHIN).await;
        assert_shut_out(&node);
    }

    /// Waits until the sound nodes that run are one ready cluster.
    async fn expect_ready(&self, have_data: bool) {
        let (began, nodes) = (Instant::now(), self.nodes());
        let serves = |node: &Node| {
            let view = node.view();
            let awaited = view.quorum_status().awaited();
            let has_set = matches!(
                awaited,
                None | Some(NoQuorum::VotersUnreachable(_) | NoQuorum::Unconfirmed(_))
            );
            assert!(has_set || !have_data, "{node:?} waits: {awaited:?}");
            let is_listed = |it: &Node| {
                view.member(it.name())
                    .is_some_and(|it| it.state.is_running())
            };
            let lists_all = nodes.iter().all(is_listed);
            let serves = is_ready(node) && lists_all;
            assert!(
                serves || began.elapsed() < READY_WITHIN,
                "{node:?} is not ready: {:?}, {awaited:?}, lists {:?}",
                node.lifecycle(),
                view.running().collect::<Vec<_>>()
            );
            serves
        };
        while nodes.iter().filter(|node| serves(node)).count() < nodes.len() {
            sleep(ms(50)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn random_histories_keep_the_invariants() {
    for seed in history_seeds(HISTORIES) {
        println!("-- history {seed}");
        let mut rng = Rng::with_seed(seed);
        let history = History::draw(&mut rng);
        tokio::select! {
            () = history.run_faulty_host() => {}
            () = history.check_that_ready_nodes_answer() => {}
            () = history.play(&mut rng) => {}
        }
    }
}
