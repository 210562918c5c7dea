//! The hosts of one intended cluster, with their applications.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use convoke_core::output::Keys;
use convoke_core::release::{AnnouncedState, Version};
use convoke_core::voting::Seed;
use convoke_core::{
    ClusterId, Config, Departure, DiscoveryStep, Engine, Identity, Incarnation, Instant,
    Membership, Signal,
};

use super::super::{World, ms, s, seeded};
use super::discovery::{Passes, SourceFault};
use super::history::{Act, Plan};
use super::verdict::Record;

const STEP: Duration = ms(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Graceful,
    GracefulAndOff,
    Kill,
    PowerOff,
}

impl Stop {
    pub(super) const ALL: [Self; 4] = [
        Self::Graceful,
        Self::GracefulAndOff,
        Self::Kill,
        Self::PowerOff,
    ];
}

#[derive(Debug, Default)]
pub(super) struct Host {
    role: usize,
    /// Whether it runs its node, or reports the port as closed.
    pub(super) is_on: bool,
    starts: Option<Instant>,
    /// When its process started.
    pub(super) started: Instant,
    network_comes: Option<Instant>,
    pub(super) fault: SourceFault,
    pub(super) fault_ends: Instant,
    pub(super) passes: Passes,
    pub(super) disk: Disk,
    /// How many of its signals have been read.
    signals: usize,
    /// What the log last said of it.
    state: String,
}

#[derive(Debug, Default)]
pub(super) struct Disk {
    pub(super) has_keys: bool,
    pub(super) has_led: bool,
    has_served: bool,
    /// The cluster that it was last in.
    pub(super) cluster: Option<Cluster>,
}

/// Tells the sides of a split apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cluster {
    Voted(Identity),
    /// This host runs alone, without a vote.
    Singleton(usize),
}

pub(super) struct Fleet {
    pub(super) seed: u64,
    pub(super) plan: Plan,
    pub(super) world: World,
    pub(super) rng: fastrand::Rng,
    /// By their numbers in the world.
    pub(super) hosts: Vec<Host>,
    /// The host of each role. The voters come first.
    pub(super) current: Vec<usize>,
    /// A listed host that never returns.
    pub(super) lost: Option<usize>,
    /// That host, once the operator has taken it off the list.
    pub(super) unlisted: Option<usize>,
    pub(super) record: Record,
    /// Whether the log has every change of a node's state.
    pub(super) is_traced: bool,
    log: Vec<String>,
}

/// What happens to the hosts.
impl Fleet {
    pub(super) fn new(seed: u64, plan: Plan, rng: fastrand::Rng) -> Self {
        let mut fleet = Self {
            seed,
            plan,
            world: seeded::empty(seed, Config::lan()),
            rng,
            hosts: Vec::new(),
            current: Vec::new(),
            lost: None,
            unlisted: None,
            record: Record::default(),
            is_traced: false,
            log: vec![format!("{plan:?}")],
        };
        for role in 0..plan.voters + plan.workers {
            let host = fleet.world.add_down();
            fleet.current.push(host);
            fleet.install(host, role);
        }
        fleet
    }

    fn install(&mut self, host: usize, role: usize) {
        self.hosts.push(Host {
            role,
            ..Host::default()
        });
        self.world.nodes[host].voter = role < self.plan.voters;
        self.erase(host);
    }

    pub(super) fn erase(&mut self, host: usize) {
        self.log(format!("n{host} has an empty disk"));
        let has_discovery = self.plan.has_discovery(self.hosts[host].role);
        let cluster = if has_discovery {
            ClusterId::from_name("convoke")
        } else {
            ClusterId(self.rng.u128(..))
        };
        self.world.forget(host, cluster);
        self.world.nodes[host].memory.membership =
            Membership::founding(cluster, Incarnation(0), has_discovery);
        self.hosts[host].disk = Disk::default();
    }

    /// Gives a role a host at another address. A static seed keeps its name.
    pub(super) fn replace(&mut self, role: usize) {
        let host = if self.plan.is_dynamic() {
            self.world.add_down()
        } else {
            let name = self.world.nodes[self.current[role]].name.clone();
            let address = ([10, 9, 9, self.hosts.len() as u8], 4370).into();
            let host = self.world.add_named(name, address);
            self.world.crash(host);
            host
        };
        self.log(format!("n{host} replaces n{}", self.current[role]));
        self.current[role] = host;
        self.install(host, role);
    }

    /// Powers on a host with an empty disk, without its node.
    pub(super) fn close_port(&mut self, host: usize) {
        self.world.start(host);
        self.world.kill(host);
        self.erase(host);
        self.hosts[host].is_on = true;
    }

    pub(super) fn schedule(
        &mut self,
        host: usize,
        starts: Instant,
        network_comes: Instant,
        fault: SourceFault,
        fault_ends: Instant,
    ) {
        let state = &mut self.hosts[host];
        state.starts = Some(starts);
        state.network_comes = Some(network_comes).filter(|&at| at > starts);
        state.fault_ends = match fault {
            SourceFault::None => starts,
            _ => fault_ends,
        };
        state.fault = fault;
        self.record.is_quiet = false;
    }

    fn start(&mut self, host: usize) {
        let state = &mut self.hosts[host];
        let faults = format!(
            "network at {:?}, {:?} until {:?}",
            state.network_comes.map(|at| at - Instant::ORIGIN),
            state.fault,
            state.fault_ends - Instant::ORIGIN
        );
        state.is_on = true;
        state.started = self.world.now;
        state.passes = Passes::default();
        let role = state.role;
        self.log(format!("n{host} starts: {faults}"));
        self.connect();
        let name = |host: usize| Seed::Name(self.world.nodes[host].name.clone());
        let seeds = self.listed().into_iter().map(name).collect();
        self.world.nodes[host].bootstrap = self.plan.bootstrap(role, seeds);
        self.world.start(host);
        self.announce(host);
        let steps = if self.plan.has_discovery(role) {
            vec![
                DiscoveryStep::Configured,
                DiscoveryStep::Asking(self.plan.interval),
            ]
        } else {
            vec![DiscoveryStep::Unconfigured]
        };
        for step in steps {
            (self.world).tell(host, |engine, now| engine.handle_discovery(now, step));
        }
    }

    pub(super) fn stop(&mut self, hosts: &[usize], how: Stop) {
        self.log(format!("{hosts:?} stop: {how:?}"));
        if matches!(how, Stop::Graceful | Stop::GracefulAndOff) {
            let apart = self.rng.choice([1, 1, 1000]).unwrap();
            for &host in hosts {
                let shutdown = Departure::Shutdown;
                _ = (self.world).tell(host, |engine, now| engine.leave(now, shutdown));
                self.world.run_for(ms(apart));
            }
            self.world.run_for(s(1));
        }
        for &host in hosts {
            self.hosts[host].is_on = matches!(how, Stop::Graceful | Stop::Kill);
            if self.hosts[host].is_on {
                self.world.kill(host);
            } else {
                self.world.crash(host);
            }
        }
    }

    /// Unplugs the hosts that have started without their network.
    fn connect(&mut self) {
        self.world.network.mend();
        for host in 0..self.hosts.len() {
            if !self.has_path(host, host) {
                self.world.network.unplug(host);
            }
        }
    }
}

/// The applications.
impl Fleet {
    pub(super) fn write(&mut self, host: usize) {
        if !std::mem::replace(&mut self.hosts[host].disk.has_keys, true) {
            self.announce(host);
        }
    }

    fn announce(&mut self, host: usize) {
        let state = AnnouncedState {
            is_worker: self.hosts[host].role >= self.plan.voters,
            holds_keys: self.hosts[host].disk.has_keys,
            ..AnnouncedState::default()
        };
        (self.world).tell(host, |engine, now| {
            engine.set_version(now, Version::local(state));
        });
    }

    fn run_application(&mut self, host: usize) {
        let signals = &self.world.nodes[host].signals;
        let read = std::mem::replace(&mut self.hosts[host].signals, signals.len());
        let entry = |(_, signal): &(Instant, Signal)| match signal {
            Signal::Entered(keys) => Some(*keys),
            _ => None,
        };
        if let Some(keys) = signals[read..].iter().filter_map(entry).max() {
            self.note_move(host, keys);
            if keys == Keys::Replaced {
                self.hosts[host].disk.has_keys = false;
                self.hosts[host].disk.has_led = false;
                self.announce(host);
            }
        }
        let is_serving = self.is_ready(host) && !self.is_preparing(host);
        if is_serving && !std::mem::replace(&mut self.hosts[host].disk.has_served, true) {
            match self.plan.first_act {
                Some(Act::Write) => self.write(host),
                Some(Act::Lead) => {
                    let job = format!("job-{}", self.rng.u64(..)).parse().unwrap();
                    self.hosts[host].disk.has_led = self.world.campaign(host, &job, s(60)).is_ok();
                }
                None => {}
            }
        }
        let is_holder = |other: usize| {
            self.hosts[other].disk.has_keys && self.lists(host, other) && self.lists(other, host)
        };
        if !self.hosts[host].disk.has_keys && self.running().into_iter().any(is_holder) {
            self.write(host);
        }
    }
}

/// Time.
impl Fleet {
    pub(super) fn run_for(&mut self, time: Duration) {
        let end = self.world.now + time;
        while self.world.now < end {
            self.step();
        }
    }

    /// Runs until every host has started, and every fault has ended.
    pub(super) fn run_until_quiet(&mut self) {
        let is_faulty = |it: &Host, now| {
            it.starts.is_some() || it.network_comes.is_some() || now < it.fault_ends
        };
        while self.hosts.iter().any(|it| is_faulty(it, self.world.now)) {
            self.step();
        }
    }

    pub(super) fn step(&mut self) {
        let now = self.world.now;
        for host in 0..self.hosts.len() {
            if self.hosts[host].starts.take_if(|at| *at <= now).is_some() {
                self.start(host);
            }
            if (self.hosts[host].network_comes.take_if(|at| *at <= now)).is_some() {
                self.connect();
            }
        }
        for host in self.running() {
            self.discover(host);
        }
        self.world.run_for(STEP);
        for host in self.running() {
            self.note_cluster(host);
            self.run_application(host);
            if self.is_traced {
                let state = self.state(host);
                if self.hosts[host].state != state {
                    self.log(format!("    {state}"));
                    self.hosts[host].state = state;
                }
            }
        }
        self.note_readiness();
    }
}

/// Queries.
impl Fleet {
    pub(super) fn running(&self) -> Vec<usize> {
        self.world.running()
    }

    pub(super) fn engine(&self, host: usize) -> &Engine {
        self.world.nodes[host].engine()
    }

    pub(super) fn has_path(&self, from: usize, to: usize) -> bool {
        let is_plugged = |it: &Host| it.starts.is_some() || it.network_comes.is_none();
        is_plugged(&self.hosts[from]) && is_plugged(&self.hosts[to])
    }

    /// Whether `host` lists the node on `other` as a running member.
    pub(super) fn lists(&self, host: usize, other: usize) -> bool {
        let other = &self.world.nodes[other];
        let member = self.engine(host).member(other.id());
        member.is_some_and(|it| it.is_present() && it.profile.address == other.address)
    }

    pub(super) fn is_ready(&self, host: usize) -> bool {
        self.engine(host).has_quorum() && self.engine(host).uncertainty().is_none()
    }

    /// Whether the application drains, because the node is about to change its cluster.
    fn is_preparing(&self, host: usize) -> bool {
        let mut signals = self.world.nodes[host].signals.iter().rev();
        let last = signals.find(|(_, it)| {
            matches!(
                it,
                Signal::Prepare(_) | Signal::Entered(_) | Signal::Resume(..)
            )
        });
        matches!(last, Some((_, Signal::Prepare(_))))
    }

    pub(super) fn cluster(&self, host: usize) -> Option<Cluster> {
        let engine = self.engine(host);
        let is_alone = self.is_ready(host) && engine.size() == 1;
        (engine.identity().map(Cluster::Voted)).or(is_alone.then_some(Cluster::Singleton(host)))
    }

    /// The running hosts of each cluster.
    pub(super) fn clusters(&self) -> BTreeMap<Cluster, Vec<usize>> {
        let mut clusters = BTreeMap::<_, Vec<_>>::new();
        for host in self.running() {
            if let Some(cluster) = self.cluster(host) {
                clusters.entry(cluster).or_default().push(host);
            }
        }
        clusters
    }

    /// Whether the running nodes are one ready cluster.
    pub(super) fn is_whole(&self) -> bool {
        let hosts = self.running();
        let is_member = |&host: &usize| {
            self.is_ready(host)
                && self.engine(host).size() == hosts.len()
                && self.cluster(host) == self.cluster(hosts[0])
        };
        !hosts.is_empty() && hosts.iter().all(is_member)
    }

    pub(super) fn log(&mut self, line: impl Display) {
        let time = (self.world.now - Instant::ORIGIN).as_secs_f64();
        self.log.push(format!("{time:7.1} {line}"));
    }

    fn state(&self, host: usize) -> String {
        let engine = self.engine(host);
        let status = engine.quorum_status();
        let reason = status.reason().map(|it| format!("{it:#}"));
        format!(
            "n{host}: {:?}, {} members, {} voters, keys: {}, {:?}, {:?}",
            self.cluster(host),
            engine.size(),
            status.voters().count(),
            self.hosts[host].disk.has_keys,
            reason,
            engine
                .hazards()
                .iter()
                .map(|it| it.kind())
                .collect::<Vec<_>>()
        )
    }

    pub(super) fn describe(&self) -> String {
        let states = self.running().into_iter().map(|host| self.state(host));
        let lines: Vec<_> = self.log.iter().cloned().chain(states).collect();
        lines.join("\n")
    }
}
