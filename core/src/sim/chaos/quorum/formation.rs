//! The formation trial: empty nodes start in groups, near to each other and far from the cluster.
//!
//! The cluster forms either by discovery or by manual joins. Scale-outs, replacements and restarts
//! follow, under every quorum rule and bootstrap condition. At every sample:
//!
//! 1. All voter sets belong to one history.
//! 2. A node that is [certain](crate::Engine::uncertainty) has had a path to its cluster, unless it
//!    has its data and the rule lets it serve alone. If that cluster was healthy,
//!    the node lists all of the members that kept running.
//!
//! After each episode, every node serves and is certain, and none reports a hazard.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Report, Rule, SAMPLE_INTERVAL, Trial};
use crate::context::output::Target;
use crate::engine::{DiscoveryStep, SeedFault};
use crate::model::config::{QuorumRule, SplitBrain};
use crate::model::hazard::Hazard;
use crate::model::member::Instance;
use crate::model::time::Instant;
use crate::sim::report::Net;
use crate::voting::{Bootstrap, Seed};
use crate::wire::message::ClusterId;

const EPISODES: u32 = 2;
/// The number of regions of [`Net::Wan`]. Hosts are assigned to them in turn.
const REGIONS: usize = 4;
/// The sampling interval while a node is uncertain. It is shorter than a round trip between regions.
const FINE_INTERVAL: Duration = Duration::from_millis(10);
/// A node awaits a silent seed for 3 s. One that starts at the very end of that time cannot answer within
/// it, and is rightly taken for missing.
const START_DELAY_MAX: Duration = Duration::from_millis(2_500);
const SETTLING_TIME: Duration = Duration::from_secs(120);

type Checked = Result<(), String>;
type Episode = fn(&mut Run) -> Checked;

/// A driver that waits too little, to show that a checker rejects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Haste {
    /// It lets the node form a cluster without waiting for its seeds.
    Forms,
    /// It trusts the member list whenever the node has quorum, even if the node is uncertain.
    Answers,
}

/// Runs the formation trial of a seed.
pub fn formation(seed: u64, haste: Option<Haste>) -> Report {
    let (mut trial, size) = Trial::empty(seed, Rule::Voting, seed % 6);
    if trial.world.config.split_brain == SplitBrain::Off && trial.rng.bool() {
        trial.log("quorum None");
        trial.world.config.quorum = QuorumRule::None;
    }
    trial.world.network.travel(Net::Wan);
    let mut run = Run {
        trial,
        haste,
        size,
        history: None,
        discovery: BTreeMap::new(),
        starts: Vec::new(),
        stranded: Vec::new(),
        staying: Vec::new(),
    };
    let result = run.play();
    run.trial.finish(result)
}

struct Run {
    trial: Trial,
    haste: Option<Haste>,
    /// The initial number of nodes.
    size: usize,
    history: Option<Instance>,
    /// The seeds of each node that has discovery, and the time of its next pass.
    discovery: BTreeMap<usize, (Vec<Target>, Instant)>,
    /// The nodes that have yet to start, and when they do.
    starts: Vec<(Instant, usize)>,
    /// The nodes that have had no path to a member since they started.
    stranded: Vec<usize>,
    /// The members that keep running through the episode. Emptied if a partition splits the cluster.
    staying: Vec<usize>,
}

impl Run {
    fn play(&mut self) -> Checked {
        const KINDS: [(&str, Episode); 6] = [
            ("a scale-out", Run::scale_out),
            ("a scale-out beside a minority", Run::scale_out_to_minority),
            ("a scale-out with late routes", Run::scale_out_late),
            ("a join-only scale-out", Run::scale_out_joining),
            ("a start behind a cut", Run::return_cut_off),
            ("a restart", Run::restart),
        ];
        match self.trial.rng.u8(..3) {
            0 => self.episode("a cluster is formed by hand", Self::form_by_hand)?,
            _ => self.episode("the first start", Self::start_first)?,
        }
        (0..EPISODES).try_for_each(|_| {
            let (name, episode) = KINDS[self.trial.rng.usize(..KINDS.len())];
            self.episode(name, episode)
        })
    }

    fn episode(&mut self, name: &str, episode: Episode) -> Checked {
        self.trial.log(format_args!("-- {name}"));
        self.staying = self.trial.world.running();
        let result = episode(self).and_then(|()| self.settle());
        result.map_err(|violation| format!("{name}: {violation}"))
    }

    // ---- episodes ----

    /// Forms the cluster by manual joins. It then has a random id, so later nodes must move to it even
    /// if they outnumber it.
    fn form_by_hand(&mut self) -> Checked {
        self.trial.world.grow(self.size);
        if self.trial.rng.bool() {
            for node in self.trial.world.running() {
                let world = &mut self.trial.world;
                world.tell(node, |engine, _| engine.set_discovery(true));
            }
        }
        Ok(())
    }

    /// Two groups form a cluster, perhaps with a seed that never starts.
    fn start_first(&mut self) -> Checked {
        let near = self.trial.rng.usize(1..=self.size);
        let nodes = [self.add_hosts(near), self.add_hosts(self.size - near)].concat();
        let dead = self.trial.rng.usize(..4) / 3;
        let listed = [nodes.clone(), self.add_hosts(dead)].concat();
        let bootstrap = self.draw_bootstrap(&listed);
        // Where a silent host is awaited for good, its port is closed instead.
        let world = &mut self.trial.world;
        for &host in &listed[nodes.len()..] {
            world.directory.claim(world.nodes[host].address, host);
            world.nodes[host].refuses = bootstrap.needs_evidence(&world.config);
        }
        let founder = self.trial.rng.bool().then_some(nodes[0]);
        for &node in &nodes {
            let may_found = founder.is_none_or(|founder| founder == node);
            let bootstrap = match may_found {
                true => bootstrap.clone(),
                false => Bootstrap::JoinOnly,
            };
            self.install(node, bootstrap, &listed);
        }
        Ok(())
    }

    fn scale_out(&mut self) -> Checked {
        let (members, group) = (self.shuffled(), self.add_group());
        let known = &members[..self.trial.rng.usize(1..=members.len())];
        let is_chain = self.trial.rng.u8(..4) == 0;
        for (place, &node) in group.iter().enumerate() {
            let listed = match place {
                1.. if is_chain => vec![group[place - 1]],
                _ => [known, &group].concat(),
            };
            let bootstrap = self.draw_bootstrap(&listed);
            self.install(node, bootstrap, &listed);
        }
        Ok(())
    }

    /// The only member that the new nodes reach has no quorum, and may be down.
    fn scale_out_to_minority(&mut self) -> Checked {
        let (members, group) = (self.shuffled(), self.add_group());
        self.cut(&[&group, &members[..1]].concat(), &members[1..]);
        let config = &self.trial.world.config;
        self.pass(config.quorum_overlap_max() + config.stable_after)?;
        let listed = [members, group.clone()].concat();
        let bootstrap = self.draw_bootstrap(&listed);
        for &node in &group {
            self.install(node, bootstrap.clone(), &listed);
        }
        self.pass(self.trial.world.config.suspicion_max * 3)
    }

    /// Each new node reaches nobody for a while, which may be longer than it waits for a seed.
    fn scale_out_late(&mut self) -> Checked {
        let (members, group) = (self.shuffled(), self.add_group());
        let mut sides: Vec<_> = group.iter().map(|&node| vec![node]).collect();
        sides.push(members.clone());
        self.trial.world.network.cut_into(&sides);
        let listed = [members, group.clone()].concat();
        for &node in &group {
            self.install(node, Bootstrap::Expect(self.size as u32), &listed);
        }
        self.stranded = group;
        let millis = self.trial.rng.u64(..25_000);
        self.pass(Duration::from_millis(millis))
    }

    fn scale_out_joining(&mut self) -> Checked {
        let (members, group) = (self.shuffled(), self.add_group());
        self.trial
            .world
            .network
            .cut_into(&[members.clone(), group.clone()]);
        let listed = [members, group.clone()].concat();
        for &node in &group {
            self.install(node, Bootstrap::JoinOnly, &listed);
        }
        self.stranded = group;
        self.pass(self.trial.world.config.suspicion_max * 2)
    }

    /// A member restarts while it is cut off from the others, with its old disk or an empty one.
    fn return_cut_off(&mut self) -> Checked {
        let members = self.shuffled();
        let node = members[0];
        self.trial.stop(node);
        self.cut(&members[..1], &members[1..]);
        let is_empty = self.trial.rng.bool();
        match is_empty {
            true => self.install(node, Bootstrap::Expect(self.size as u32), &members),
            false => self.starts.push((self.trial.world.now, node)),
        }
        let rule = self.trial.world.config.quorum;
        if is_empty || !matches!(rule, QuorumRule::None | QuorumRule::Static(1)) {
            self.stranded = vec![node];
        }
        self.pass(self.trial.world.config.suspicion_max * 2)
    }

    fn restart(&mut self) -> Checked {
        let node = self.shuffled()[0];
        self.staying.retain(|&other| other != node);
        self.trial.stop(node);
        self.starts.push((self.trial.world.now, node));
        Ok(())
    }

    // ---- steps ----

    fn shuffled(&mut self) -> Vec<usize> {
        let mut nodes = self.trial.world.running();
        self.trial.rng.shuffle(&mut nodes);
        nodes
    }

    fn cut(&mut self, near: &[usize], far: &[usize]) {
        self.trial.log(format_args!("sides {near:?} {far:?}"));
        self.staying.clear();
        let network = &mut self.trial.world.network;
        network.cut_into(&[near.to_vec(), far.to_vec()]);
    }

    /// Adds hosts for a scale-out, which may outnumber the cluster.
    fn add_group(&mut self) -> Vec<usize> {
        let most = [2, 4, 4, 12][self.trial.rng.usize(..4)];
        let count = self.trial.rng.usize(1..=most);
        self.add_hosts(count)
    }

    /// Adds stopped hosts in one region.
    fn add_hosts(&mut self, count: usize) -> Vec<usize> {
        let region = self.trial.rng.usize(..REGIONS);
        let hosts = std::iter::repeat_with(|| self.trial.world.add_down());
        let in_region = hosts.filter(|host| host % REGIONS == region);
        in_region.take(count).collect()
    }

    fn draw_bootstrap(&mut self, listed: &[usize]) -> Bootstrap {
        let name = |&node: &usize| Seed::Name(self.trial.world.nodes[node].name.clone());
        let seeds = listed.iter().map(name).collect();
        match self.trial.rng.u8(..5) {
            0 => Bootstrap::Alone,
            1 => Bootstrap::Expect(1),
            2 => Bootstrap::Seeds(seeds),
            _ => Bootstrap::Expect(self.size as u32),
        }
    }

    /// Gives a stopped node an empty disk and discovery, and schedules its start.
    fn install(&mut self, node: usize, bootstrap: Bootstrap, listed: &[usize]) {
        let Trial { world, rng, .. } = &mut self.trial;
        world.forget(node, ClusterId::from_name("convoke"));
        world.nodes[node].memory.membership.discovery = true;
        world.nodes[node].bootstrap = bootstrap.clone();
        let by_name = rng.bool();
        let target = |&seed: &usize| match by_name {
            true => Target::Node(world.nodes[seed].contact()),
            false => Target::Address(world.nodes[seed].address),
        };
        let targets = listed.iter().map(target).collect();
        self.discovery.insert(node, (targets, world.now));
        let longest = [1, 1, 50, 3_000][rng.usize(..4)];
        let start = world.now + Duration::from_millis(rng.u64(..longest)).min(START_DELAY_MAX);
        self.starts.push((start, node));
        let bootstrap = match bootstrap {
            Bootstrap::Seeds(_) => "Seeds".to_owned(),
            other => format!("{other:?}"),
        };
        self.trial.log(format_args!(
            "n{node} is new: {bootstrap}, seeds {listed:?}"
        ));
    }

    /// Starts a process. Its first discovery pass may be slow.
    fn start(&mut self, node: usize) {
        self.trial.log(format_args!("n{node} starts"));
        let Trial { world, rng, .. } = &mut self.trial;
        world.start(node);
        if let Some((_, pass)) = self.discovery.get_mut(&node) {
            let longest = [1, 1, 100, 2_000][rng.usize(..4)];
            *pass = world.now + Duration::from_millis(rng.u64(..longest));
            world.tell(node, |engine, now| {
                engine.handle_discovery(now, DiscoveryStep::Asking(Duration::from_secs(5)));
            });
        }
    }

    fn discover(&mut self) {
        let (Trial { world, rng, .. }, haste) = (&mut self.trial, self.haste);
        for (&node, (seeds, pass)) in &mut self.discovery {
            if *pass > world.now || !world.nodes[node].is_running() {
                continue;
            }
            *pass = world.now + Duration::from_millis(rng.u64(3_750..6_250));
            world.tell(node, |engine, now| {
                for seed in &*seeds {
                    engine.propose(now, seed.clone());
                    if haste == Some(Haste::Forms) {
                        engine.handle_seed_fault(now, seed, SeedFault::NoPeer);
                    }
                }
                engine.handle_discovery(now, DiscoveryStep::Answered(0));
            });
        }
    }

    // ---- time ----

    fn pass(&mut self, time: Duration) -> Checked {
        let end = self.trial.world.now + time;
        while self.trial.world.now < end {
            let now = self.trial.world.now;
            let due: Vec<_> = self.starts.extract_if(.., |(at, _)| *at <= now).collect();
            due.into_iter().for_each(|(_, node)| self.start(node));
            self.discover();
            let running = self.trial.world.running();
            running.iter().try_for_each(|&node| self.check(node))?;
            let is_steady = |node| self.is_certain(node) || self.stranded.contains(&node);
            let step = match self.starts.is_empty() && running.into_iter().all(is_steady) {
                true => SAMPLE_INTERVAL,
                false => FINE_INTERVAL,
            };
            self.trial.world.run_for(step);
        }
        Ok(())
    }

    /// Ends an episode: the network heals, and all nodes become certain voters of one cluster.
    fn settle(&mut self) -> Checked {
        self.trial.world.network.mend();
        self.stranded.clear();
        let end = self.trial.world.now + SETTLING_TIME;
        while !self.is_settled() {
            if self.trial.world.now >= end {
                return Err("the nodes do not become one cluster that serves".into());
            }
            self.pass(Duration::from_secs(1))?;
        }
        // Hazards are updated once a second.
        self.pass(Duration::from_secs(2))?;
        for node in self.trial.world.running() {
            let mut hazards = self.trial.world.nodes[node].engine().hazards().iter();
            if let Some(hazard) = hazards.find(|it| !matches!(it, Hazard::StaticQuorum { .. })) {
                return Err(format!("n{node} reports: {hazard}"));
            }
        }
        Ok(())
    }

    // ---- checks ----

    fn is_certain(&self, node: usize) -> bool {
        let engine = self.trial.world.nodes[node].engine();
        match self.haste {
            Some(Haste::Answers) => engine.has_quorum(),
            _ => engine.uncertainty().is_none(),
        }
    }

    fn is_settled(&self) -> bool {
        let nodes = self.trial.world.running();
        let is_settled = |&node: &usize| {
            let engine = self.trial.world.nodes[node].engine();
            self.trial.serves(node)
                && self.is_certain(node)
                && engine.size() == nodes.len()
                && super::are_seats_for(engine.quorum_status().voters().count(), nodes.len())
        };
        self.starts.is_empty() && nodes.iter().all(is_settled)
    }

    fn check(&mut self, node: usize) -> Checked {
        let nodes = &self.trial.world.nodes;
        let engine = nodes[node].engine();
        let founded = engine.vote_record().and_then(|record| record.founded());
        if founded.is_some_and(|founded| founded != *self.history.get_or_insert(founded)) {
            return Err(format!("n{node} is in a second history"));
        }
        let is_listed = |&member: &usize| engine.member(nodes[member].id()).is_some();
        let lacks_members = self.stranded.contains(&node) || !self.staying.iter().all(is_listed);
        match self.is_certain(node) && lacks_members {
            true => Err(format!(
                "n{node} answers for a cluster that it has not reached"
            )),
            false => Ok(()),
        }
    }
}
