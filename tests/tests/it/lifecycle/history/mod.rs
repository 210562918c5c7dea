//! Seeded histories: clients write, delete, and send events and queries on three real nodes that are
//! stopped, killed, replaced on empty disks, cut off, slowed down and joined by new ones, under each
//! quorum rule.
//!
//! Only one node is down at a time, and the next step waits until that node is ready again. The
//! checks are:
//!
//! 1. No acknowledged write or deletion is lost, and none that a draining node refused takes effect.
//! 2. An event that a gracefully stopped process acknowledged is delivered once, or reported as
//!    missed, on each member that listened from before it was sent until after that stop.
//! 3. No process holds more memory than the Kubernetes manifest allows, even with the full state that
//!    every fifth seed has. The default run has none of those seeds.
//! 4. No query runs twice on a member.
//! 5. A node that has not reached the cluster is not ready and names no owner, a ready one has the
//!    keys, and no node meets a second cluster.
//!
//! A write cannot survive the loss of its node's disk if the node was killed before it replicated
//! the write, or stopped while cut off from every member. So the test waits for replication before
//! a kill that also loses the disk, and a stopping node can always reach one member.
//!
//! `HISTORY_SEEDS` is the number of seeds, and `HISTORY_FIRST_SEED` the first. A seed fixes the steps
//! but not their timing, so a failure may need several runs to repeat.

mod client;
mod schedule;

use std::collections::BTreeSet;
use std::fs;
use std::panic::catch_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use convoke_tests::{Cut, Disk, Feed, Network, Node, eventually, long, rounds};

use self::client::{Client, PREFIX};
use self::schedule::{ADDED_MAX, NODES, Restart, Schedule, Step};
use super::{
    Keys, Stop, delivered_or_missed, fill, form, holds, launch, list, none_of, wait_until_ready,
    wait_until_settled, wipe,
};

const MANIFEST: &str = include_str!("../../../../../cli/deploy/kubernetes.yaml");
const MEMORY_MIB_MAX: u64 = 256;
/// Number of histories that run concurrently. They mostly wait for timers.
const WORKERS: usize = 4;
const QUERY_INTERVAL: Duration = Duration::from_millis(1500);

#[test]
fn seeded_histories_lose_nothing() {
    assert!(MANIFEST.contains(&format!("memory: {MEMORY_MIB_MAX}Mi")));
    let number = |name| {
        std::env::var(name)
            .ok()
            .map(|text| text.parse().expect(name))
    };
    // Seed 0 has a full state, which is slow to fill and to compare.
    let first = number("HISTORY_FIRST_SEED").unwrap_or(u64::from(!long()));
    let end = first + number("HISTORY_SEEDS").unwrap_or(rounds(3, 12) as u64);
    let (next, failed) = (AtomicU64::new(first), Mutex::new(Vec::new()));
    let work = || {
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        for seed in seeds.take_while(|seed| *seed < end) {
            if catch_unwind(|| run(seed)).is_err() {
                lock(&failed).push(seed);
            }
        }
    };
    thread::scope(|scope| (0..WORKERS).for_each(|_| drop(scope.spawn(work))));
    let failed = failed.into_inner().unwrap();
    assert!(
        failed.is_empty(),
        "seeds {failed:?} failed; repeat one with HISTORY_SEEDS=1 HISTORY_FIRST_SEED=N"
    );
}

fn run(seed: u64) {
    let schedule = Schedule::new(seed);
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    let runs = folder.path().join("runs");
    let script = r#"read -r id; echo "$id on $CONVOKE_NODE_NAME" >>"$0""#;
    let handler = format!("query:task=sh -c '{script}' {}", runs.display());
    let network = Network::new((NODES + ADDED_MAX) as u8);
    let disks = [(); NODES].map(|()| Disk::new());
    let nodes = form(&network, NODES as u8, |n, launch| {
        let disk = &disks[usize::from(n) - 1];
        let launch = launch.env("CONVOKE_CLUSTER_QUORUM", schedule.quorum);
        launch.on_disk(disk).args(&["--handler", &handler])
    });
    // 3,800 such entries are 96% of the default limit, and the clients add to them.
    let filled = fill(&nodes[0], if schedule.is_full { 3800 } else { 100 }, 4096);
    let client = |n: usize| Mutex::new(Client::new(n, nodes[n].api(), seed));
    let clients = &std::array::from_fn(client);
    let mut history = History {
        seed,
        quorum: schedule.quorum,
        began: Instant::now(),
        listeners: nodes.iter().map(Listener::new).collect(),
        nodes,
        network,
        disks,
        clients,
        filled,
        events_checked: 0,
        memory_peak: 0,
    };

    // The requests take much of the test's CPU time.
    let request_interval = Duration::from_millis(rounds(100, 50) as u64);
    thread::scope(|scope| {
        let mut working = Vec::new();
        for (n, client) in clients.iter().enumerate() {
            working.push(repeat(scope, request_interval, || lock(client).act()));
            let (api, mut sent) = (history.nodes[n].api(), 0);
            let query = move || {
                sent += 1;
                // Any outcome is allowed. The timeout spans the restart of a member.
                let _ = api.send("POST /v1/queries/task?timeout=8s", &format!("{n}-{sent}"));
            };
            working.push(repeat(scope, QUERY_INTERVAL, query));
        }
        schedule.steps.iter().for_each(|step| history.apply(*step));
    });
    history.finish(&fs::read_to_string(runs).expect("queries ran"));
}

/// Repeats `act` on a thread until the returned sender is dropped, so the thread also ends if the
/// caller panics.
fn repeat<'scope>(
    scope: &'scope thread::Scope<'scope, '_>,
    interval: Duration,
    mut act: impl FnMut() + Send + 'scope,
) -> mpsc::Sender<()> {
    let (guard, ended) = mpsc::channel();
    scope.spawn(move || {
        while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
            act();
        }
    });
    guard
}

struct History<'a> {
    seed: u64,
    quorum: &'static str,
    began: Instant,
    nodes: Vec<Node>,
    network: Network,
    disks: [Disk; NODES],
    listeners: Vec<Listener>,
    clients: &'a [Mutex<Client>; NODES],
    filled: Keys,
    events_checked: usize,
    memory_peak: u64,
}

/// The user events that one process delivers.
struct Listener {
    feed: Feed,
    since: Instant,
    /// For each sender, the length of the feed when the events of its previous process were checked.
    checked: [usize; NODES],
}

impl Listener {
    fn new(node: &Node) -> Self {
        Self {
            feed: node.api().follow("/v1/events?filter=user"),
            since: Instant::now(),
            checked: [0; NODES],
        }
    }
}

impl History<'_> {
    fn apply(&mut self, step: Step) {
        self.log(&format!("{step:?}"));
        match step {
            Step::Wait(span) => thread::sleep(span),
            Step::Slow { node, link, flush } => {
                self.network.narrow(host(node), link);
                self.disks[node].slow(flush);
            }
            Step::Isolate { node, lasting } => {
                self.cut(node, 1..=NODES as u8);
                thread::sleep(lasting);
                self.network.mend();
                wait_until_settled(&self.nodes);
            }
            Step::Restart(restart) => self.restart(restart),
            Step::ScaleOut { count, late } => self.scale_out(count, late),
        }
    }

    fn scale_out(&mut self, count: usize, late: Duration) {
        let hosts = host(NODES)..=host(NODES + count - 1);
        self.network.cut(&Cut::between(&hosts, &(1..=NODES as u8)));
        let launch = |n| {
            launch(&self.network, n, *hosts.end())
                .env("CONVOKE_CLUSTER_QUORUM", self.quorum)
                .env("CONVOKE_CLUSTER_EXPECT", NODES.to_string())
                // Allow for a long cut: on a busy machine, starting the nodes prolongs it.
                .env("CONVOKE_DETECTOR_SUSPICION_MAX", "1m")
        };
        let added = Node::start_all(hosts.clone().map(launch));
        self.nodes.extend(added);
        self.check_unreached(NODES..NODES + count, late);
        for n in NODES..NODES + count {
            wait_until_ready(&self.nodes[n]);
            self.check_fill_is_readable(n);
        }
        wait_until_settled(&self.nodes);
        for mut node in self.nodes.split_off(NODES) {
            self.check_identity(&node);
            Stop::Sigterm.apply(&mut node);
        }
        wait_until_settled(&self.nodes);
    }

    /// Leaves these newly started nodes partitioned for `lasting`, checks that they are not ready
    /// and name no owner, and then heals the partition.
    fn check_unreached(&self, nodes: std::ops::Range<usize>, lasting: Duration) {
        thread::sleep(lasting);
        for node in &self.nodes[nodes] {
            let answered = ["/readyz", "/v1/owners/shard"].into_iter();
            let answered = answered.filter(|path| node.api().get(path).is_ok());
            let answered = answered.map(|path| format!("{path} on {}", node.name));
            self.expect(
                "a partitioned new node is not ready and names no owner",
                none_of("answers", answered),
            );
        }
        self.network.mend();
    }

    fn check_identity(&self, node: &Node) {
        let [first, own] = [&self.nodes[0], node].map(|it| it.view().cluster.identity);
        let is_shared = own.is_some() && own == first;
        let differs = (!is_shared).then(|| format!("{own:?} instead of {first:?}"));
        self.expect(
            "there is one identity",
            none_of("nodes", differs.into_iter()),
        );
    }

    fn restart(&mut self, restart: Restart) {
        let Restart {
            node: n,
            stop,
            loses_disk,
            cut_from,
            late,
        } = restart;
        let is_unprotected = stop == Stop::Kill && loses_disk;
        if stop == Stop::Kill {
            // Quorum survives a crash only if the voter set has caught up with the last step.
            wait_until_settled(&self.nodes);
        }
        if is_unprotected {
            lock(&self.clients[n]).is_open = false;
            self.wait_for_writes();
        }
        if let Some(peer) = cut_from {
            self.cut(n, host(peer)..=host(peer));
            thread::sleep(Duration::from_secs(1));
        }
        let epoch = self.nodes[n].view().cluster.voting.epoch;
        let peak = stop.apply(&mut self.nodes[n]);
        self.check_memory(peak);
        self.check_no_event_repeats(n);
        let mut client = lock(&self.clients[n]);
        client.is_open = false;
        let events = std::mem::take(&mut client.events);
        drop(client);

        self.network.mend();
        if loses_disk {
            wipe(&self.nodes[n]);
        }
        if !late.is_zero() {
            self.cut(n, 1..=NODES as u8);
        }
        self.nodes[n].restart();
        if !late.is_zero() {
            self.check_unreached(n..n + 1, late);
        }
        wait_until_ready(&self.nodes[n]);
        self.check_fill_is_readable(n);
        self.check_events(n, if stop == Stop::Kill { &[] } else { &events });
        self.listeners[n] = Listener::new(&self.nodes[n]);
        lock(&self.clients[n]).is_open = true;
        if is_unprotected {
            self.wait_for("a vote replaces the voter that lost its disk", || {
                let now = self.nodes[n].status()?.cluster.voting.epoch;
                (now > epoch).ok_or(format!("epoch {now:?}"))
            });
        }
    }

    fn finish(mut self, runs: &str) {
        self.wait_for_writes();
        for n in 0..NODES {
            let node = &self.nodes[n];
            self.expect(
                "the first keys are intact",
                holds(node, "fill/", &self.filled),
            );
            self.check_memory(node.resident_peak().expect("the node is running"));
            self.check_no_event_repeats(n);
            self.check_identity(&self.nodes[n]);
        }
        self.expect("no query runs twice", no_repeats(runs.lines()));
        let writes = self.clients.iter().map(|it| lock(it).writes_acknowledged);
        let writes: usize = writes.sum();
        assert!(writes > 0, "seed {}: no write was acknowledged", self.seed);
        self.log(&format!(
            "passed with {writes} writes, {} event deliveries, {} query runs and at most {} MiB",
            self.events_checked,
            runs.lines().count(),
            self.memory_peak >> 20
        ));
    }

    /// Pauses the clients until every node has everything that they wrote.
    fn wait_for_writes(&self) {
        let clients = self.clients.each_ref().map(lock);
        self.wait_for("every node has the acknowledged writes", || {
            self.nodes.iter().try_for_each(|node| {
                let found = list(node, PREFIX)?;
                let checked = clients.iter().try_for_each(|client| client.check(&found));
                checked.map_err(|error| format!("{}: {error}", node.name))
            })
        });
    }

    fn check_fill_is_readable(&self, n: usize) {
        let api = self.nodes[n].api();
        let sample = self.filled.iter().step_by(self.filled.len() / 10);
        let unreadable =
            sample.filter_map(
                |(key, value)| match api.send(&format!("GET /v1/kv/{key}"), "") {
                    Ok(reply) if reply.body == *value => None,
                    other => Some(format!("{key}: {:?}", other.map(|reply| reply.status))),
                },
            );
        self.expect(
            "a ready node has the keys",
            none_of("failed reads", unreadable),
        );
    }

    fn check_events(&mut self, sender: usize, events: &[(String, Instant)]) {
        for n in (0..NODES).filter(|n| *n != sender) {
            let listener = &self.listeners[n];
            let owed = events.iter().filter(|(_, sent)| *sent > listener.since);
            let owed = Vec::from_iter(owed.map(|(payload, _)| payload.as_str()));
            let what = format!("{} gets or misses every event", self.nodes[n].name);
            let length = self.wait_for(&what, || {
                let feed = listener.feed.events();
                let unchecked = &feed[listener.checked[sender]..];
                delivered_or_missed(unchecked, &self.nodes[sender].name, &owed)?;
                Ok(feed.len())
            });
            self.events_checked += owed.len();
            self.listeners[n].checked[sender] = length;
        }
    }

    fn check_no_event_repeats(&self, n: usize) {
        let feed = self.listeners[n].feed.events();
        let payloads = feed.iter().filter_map(|event| event["payload"].as_str());
        self.expect("no event is delivered twice", no_repeats(payloads));
    }

    fn check_memory(&mut self, peak: u64) {
        self.memory_peak = self.memory_peak.max(peak);
        let mib = peak >> 20;
        assert!(
            mib < MEMORY_MIB_MAX,
            "seed {}: a node held {mib} MiB",
            self.seed
        );
    }

    fn cut(&self, node: usize, from: convoke_tests::Hosts) {
        let hosts = host(node)..=host(node);
        self.network.cut(&Cut::between(&hosts, &from));
    }

    fn wait_for<T>(&self, what: &str, probe: impl FnMut() -> Result<T, String>) -> T {
        eventually(&format!("seed {}: {what}", self.seed), probe)
    }

    #[track_caller]
    fn expect(&self, what: &str, outcome: Result<(), String>) {
        if let Err(error) = outcome {
            panic!("seed {}: violated: {what}: {error}", self.seed);
        }
    }

    #[expect(
        clippy::print_stdout,
        reason = "the test runner shows it after a failure"
    )]
    fn log(&self, text: &str) {
        println!("seed {} at {:.1?}: {text}", self.seed, self.began.elapsed());
    }
}

fn no_repeats<'a>(items: impl Iterator<Item = &'a str>) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    none_of(
        "repeats",
        items.filter(|item| !seen.insert(*item)).map(Into::into),
    )
}

fn host(node: usize) -> u8 {
    node as u8 + 1
}

/// Ignores poisoning: a failed check poisons the locks that it holds, and the client threads must
/// still end.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}
