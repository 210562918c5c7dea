//! The machines of a history: their hosts, their disks, and nodes that are configured as an agent would.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;

use convoke::discovery::{Seed, SeedList, WatchOptions};
use convoke::seeds::{self, Target};
use convoke::testing::{Cluster, Host};
use convoke::{Bootstrap, HeldTags, Node, NodeName, Options, QuorumRule, StartError};
use fastrand::Rng;
use tempfile::TempDir;
use tokio::task::JoinHandle;

use super::clients::Client;
use super::facts::{Machine, Shared};
use super::findings::Promise;
use super::history::{Discovery, History, Machines, Rule, SPARES, Setup, Step, on};
use crate::common::{ms, name, secs};

const RPC_PORT: u16 = 5370;

pub(super) struct Fleet {
    pub(super) setup: Setup,
    pub(super) cluster: Cluster,
    pub(super) facts: Shared,
    pub(super) discovery: DiscoveryFaults,
    /// Whether `cluster.founder` is `"none"`.
    pub(super) is_closed: bool,
    pub(super) processes: BTreeMap<usize, Process>,
    /// The names of nodes that will never run again, until they are removed.
    pub(super) departed: BTreeSet<NodeName>,
    /// The operator's commands that may still run.
    pub(super) commands: Vec<JoinHandle<()>>,
    pub(super) next_host: usize,
    pub(super) rng: Rng,
    disks: TempDir,
}

/// What ends with a machine's process.
#[derive(Default)]
pub(super) struct Process {
    seeds: Option<Arc<SeedList>>,
    pub(super) stop: Option<JoinHandle<()>>,
    /// The port of a service, and whether its check passes.
    pub(super) service: Option<(HeldTags, bool)>,
}

#[derive(Default)]
pub(super) struct DiscoveryFaults {
    pub(super) delays_ms: BTreeMap<usize, u64>,
    pub(super) failing: Machines,
    pub(super) empty: Machines,
    pub(super) unresolved: Machines,
}

impl Fleet {
    pub(super) fn new(History { seed, setup, steps }: &History) -> Self {
        let count = setup.size() + SPARES;
        let moves = steps.iter().filter(|it| matches!(it, Step::Move(_)));
        let cluster = Cluster::new(count + moves.map(|it| it.machines().len()).sum::<usize>());
        let machine = |n| Machine::new(node_name(setup, n, &cluster[n]), n, n < setup.size());
        let fleet = Self {
            setup: *setup,
            facts: Shared::new(*setup, (0..count).map(machine).collect()),
            cluster,
            discovery: DiscoveryFaults::default(),
            is_closed: false,
            processes: BTreeMap::new(),
            departed: BTreeSet::new(),
            commands: Vec::new(),
            next_host: count,
            rng: Rng::with_seed(*seed),
            disks: tempfile::tempdir().unwrap(),
        };
        fleet.apply_network_faults();
        fleet.publish_seeds();
        fleet
    }

    pub(super) fn all(&self) -> Machines {
        on(0..self.setup.size() + SPARES)
    }

    pub(super) fn host(&self, n: usize) -> &Host {
        &self.cluster[self.facts.lock().machines[n].host]
    }

    pub(super) fn name(&self, n: usize) -> NodeName {
        self.facts.lock().machines[n].name.clone()
    }

    pub(super) fn node(&self, n: usize) -> Option<Node> {
        self.facts.lock().machines[n].node.clone()
    }

    /// The machine's disk, with a data directory for each name that its node has had.
    pub(super) fn volume(&self, n: usize) -> PathBuf {
        self.disks.path().join(n.to_string())
    }

    pub(super) fn data_dir(&self, n: usize) -> PathBuf {
        self.volume(n).join(self.name(n).as_str())
    }

    /// Starts the node with its clients. A stop in progress ends first.
    pub(super) async fn start(&mut self, n: usize) {
        if let Some(stop) = self.processes.remove(&n).and_then(|it| it.stop) {
            self.host(n).resume();
            stop.await.unwrap();
        }
        self.end(n).await;
        let client = Client::new(n, self.facts.clone(), self.rng.fork());
        let before = client.read_others().await;
        let mut process = Process::default();
        let start = async |options| {
            let node = Node::start(self.configure(n, options)).await?;
            process.seeds = self.discover(n, &node);
            Ok::<_, StartError>(node)
        };
        match self.host(n).start_with(start).await {
            Ok(node) => {
                self.facts.lock().machines[n].node = Some(node.clone());
                self.processes.insert(n, process);
                client.spawn(self.host(n), &node, before);
            }
            Err(error) => self
                .facts
                .lock()
                .find(Promise::Runs, format_args!("{n}: {error}")),
        }
    }

    /// Starts a node that is expected to do no more than disturb the others.
    pub(super) async fn run_misconfigured(&self, n: usize, mistake: impl FnOnce(&mut Options)) {
        let start = async |options| {
            let mut options = self.configure(n, options);
            mistake(&mut options);
            let has_discovery = options.discovery;
            let node = Node::start(options).await?;
            if has_discovery {
                self.discover(n, &node);
            }
            Ok::<_, StartError>(node)
        };
        self.host(n).start_with(start).await.unwrap();
    }

    /// Kills the process, if there is one.
    pub(super) async fn end(&mut self, n: usize) {
        {
            let facts = &mut *self.facts.lock();
            facts.machines[n].observe();
            facts.machines[n].node = None;
            facts.machines[n].is_paused = false;
            facts.machines[n].joins = 0;
            facts.ledger.on_ended(n);
        }
        self.host(n).kill().await;
        self.processes.remove(&n);
    }

    fn configure(&self, n: usize, mut options: Options) -> Options {
        options.name = self.name(n);
        options.data_dir = Some(self.data_dir(n));
        options.listen_ip = Some(self.host(n).address().ip());
        options.voter = !self.setup.is_worker(n);
        options.discovery = self.setup.discovery != Discovery::Manual;
        options.bootstrap = self.bootstrap(n);
        options.engine.has_founder = self.setup.has_founder && !self.is_closed;
        options.engine.intended_voters = self.intended_voters();
        options.engine.autoclean = Some(secs(self.setup.autoclean_s));
        options.engine.quorum = match self.setup.rule {
            Rule::Majority => QuorumRule::Majority,
            Rule::Always => QuorumRule::None,
            Rule::StaticOne => QuorumRule::Static(1),
        };
        options
    }

    fn bootstrap(&self, n: usize) -> Bootstrap {
        let founder = self.facts.lock().wanted_voters().iter().next();
        if self.is_closed || (self.setup.has_founder && Some(n) != founder) {
            return Bootstrap::JoinOnly;
        }
        match (self.setup.expect, self.setup.discovery) {
            (Some(nodes), _) => Bootstrap::Expect(nodes),
            (None, Discovery::Static(_)) => seeds::bootstrap(&self.targets()),
            (None, _) if self.setup.has_founder => Bootstrap::Founder,
            (None, Discovery::Manual) => Bootstrap::Alone,
            (None, Discovery::Dynamic) => Bootstrap::Expect(2),
        }
    }

    fn intended_voters(&self) -> u32 {
        match (self.setup.expect, self.setup.discovery) {
            (Some(nodes), _) => nodes,
            (None, Discovery::Static(_)) => self.targets().len() as u32,
            (None, _) => 0,
        }
    }

    /// Starts the node's strategy, and returns it if it is the static one.
    fn discover(&self, n: usize, node: &Node) -> Option<Arc<SeedList>> {
        match self.setup.discovery {
            Discovery::Manual => None,
            Discovery::Dynamic => {
                node.discover(self.host(n).discovery());
                None
            }
            Discovery::Static(_) => {
                let list = Arc::new(SeedList::new(node, self.targets(), self.counts_seeds(n)));
                node.discover_with(list.clone(), WatchOptions::default());
                Some(list)
            }
        }
    }

    fn counts_seeds(&self, n: usize) -> bool {
        !self.setup.is_worker(n) && self.bootstrap(n) == seeds::bootstrap(&self.targets())
    }

    /// The static seeds, as bare hosts.
    fn targets(&self) -> Vec<Target> {
        let seeds = self.facts.lock().seeds();
        let host = |n| self.name(n).host().to_string().parse().unwrap();
        seeds.iter().map(host).collect()
    }

    /// Brings the name server, the dynamic source and the static lists up to date, with the present faults.
    pub(super) fn publish_seeds(&self) {
        let faults = &self.discovery;
        let seeds = self.facts.lock().seeds();
        for n in self.all().iter() {
            let host = self.facts.lock().machines[n].host;
            let record = (!faults.unresolved.has(n)).then_some(host);
            self.cluster.set_host_name(&host_name(n), record);

            let host = self.host(n);
            let listed = seeds.iter().filter(|_| !faults.empty.has(n));
            host.set_seeds(listed.map(|it| Seed::Name(self.name(it))).collect());
            let delay = ms(faults.delays_ms.get(&n).copied().unwrap_or(0));
            host.set_discovery_delay(delay);
            host.set_lookup_delay(delay);
            host.set_discovery_failing(faults.failing.has(n));
            host.set_lookups_failing(faults.failing.has(n));
        }
    }

    /// Reloads the static seeds of the running nodes, after the fleet has changed.
    pub(super) fn reload_seeds(&self) {
        self.publish_seeds();
        for (&n, process) in &self.processes {
            if let Some(list) = &process.seeds {
                list.replace(self.targets(), self.counts_seeds(n));
                if let Some(node) = self.node(n) {
                    let bootstrap = self.bootstrap(n);
                    let voters = self.intended_voters();
                    self.host(n).spawn(async move {
                        node.set_bootstrap(bootstrap).await;
                        node.set_intended_voters(voters).await;
                    });
                }
            }
        }
    }

    pub(super) fn apply_network_faults(&self) {
        let faults = self.facts.lock().network.clone();
        let network = self.cluster.faults();
        let address = |n| self.host(n).address();
        self.cluster.heal();
        network.set_delay(ms(self.setup.latency_ms));
        network.set_loss(f64::from(faults.loss_percent) / 100.0);
        let sides = [faults.cut, self.all().without(faults.cut)];
        network.cut(&sides.map(|side| side.iter().map(address).collect()));
        for from in self.all().iter() {
            for to in self.all().without(on([from])).iter() {
                if faults.mute.has(from) || faults.deaf.has(to) {
                    network.cut_one_way(address(from), address(to));
                }
            }
        }
        for n in faults.without_rpc.iter() {
            network.silence((address(n).ip(), RPC_PORT).into());
        }
        for (n, bandwidth) in faults.narrow {
            self.host(n)
                .limit_bandwidth(NonZeroU32::new(bandwidth).unwrap());
        }
    }
}

fn host_name(machine: usize) -> String {
    format!("host{machine}.test")
}

pub(super) fn node_name(setup: &Setup, machine: usize, host: &Host) -> NodeName {
    if setup.has_host_names {
        name(&format!("{}@{}", setup.app, host_name(machine)))
    } else {
        name(&format!("{}@{}", setup.app, host.address().ip()))
    }
}
