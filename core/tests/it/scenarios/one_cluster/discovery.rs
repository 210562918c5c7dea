//! The part of a node that runs its discovery: passes, and the probes of missing seeds.

use std::collections::BTreeSet;

use convoke_core::{DiscoveryStep, Engine, Instant};

use super::super::voting::discover;
use super::super::{s, seeded};
use super::fleet::Fleet;
use super::history::Seeds;

/// How often the members ask a seed that answers their probes.
const REQUESTS_MAX: u32 = 8;

/// What is wrong with a host's source for a while after its start.
#[derive(Clone, Debug, Default)]
pub(super) enum SourceFault {
    #[default]
    None,
    /// A dynamic source gives no answer, and the names of static seeds do not resolve.
    Fails,
    /// It still names these hosts.
    Answers(Vec<usize>),
}

/// The discovery of one process.
#[derive(Debug, Default)]
pub(super) struct Passes {
    next: Instant,
    failures: u32,
    /// The hosts of the last successful pass, if there was one and all its names resolved.
    named: Option<Vec<usize>>,
    /// The hosts that it could have heard, or found closed.
    heard: BTreeSet<usize>,
    /// Static passes pause while every seed is a member.
    is_paused: bool,
    /// How often the members have asked this node after a probe.
    requests: u32,
}

impl Passes {
    /// Whether discovery has succeeded, and each seed has answered or has a closed port.
    pub(super) fn has_evidence(&self) -> bool {
        let is_heard = |host| self.heard.contains(host);
        (self.named.as_ref()).is_some_and(|named| named.iter().all(is_heard))
    }
}

impl Fleet {
    pub(super) fn discover(&mut self, host: usize) {
        if !self.engine(host).membership().discovery {
            return;
        }
        let is_member = |&seed: &usize| self.lists(host, seed);
        let is_fixed = !self.plan.is_dynamic() && !self.plan.has_names;
        let is_settled = is_fixed && self.listed().iter().all(is_member);
        let passes = &self.hosts[host].passes;
        let is_due = if passes.is_paused {
            !is_settled
        } else {
            self.world.now >= passes.next
        };
        if is_due {
            self.hosts[host].passes.is_paused = is_settled;
            self.pass(host);
        }
        for seed in self.hosts[host].passes.named.clone().unwrap_or_default() {
            // The address of a member's name may be out of date.
            let member = self.engine(host).member(self.world.nodes[seed].id());
            let is_member = member.is_some_and(|it| it.is_present());
            if is_member || (self.hosts[seed].is_on && self.has_path(host, seed)) {
                self.hosts[host].passes.heard.insert(seed);
                self.probe(host, seed);
            }
        }
    }

    /// The hosts that the operator's source lists.
    pub(super) fn listed(&self) -> Vec<usize> {
        let mut hosts = self.current[..self.plan.listed()].to_vec();
        hosts.retain(|&host| Some(host) != self.unlisted);
        hosts
    }

    /// The operator takes a host off the list. A reload of static seeds starts a pass.
    pub(super) fn unlist(&mut self, lost: usize) {
        self.unlisted = Some(lost);
        for host in self.running() {
            if !self.plan.is_dynamic() {
                self.world.tell(host, Engine::handle_seeds_replaced);
                self.pass(host);
            }
        }
    }

    pub(super) fn pass(&mut self, host: usize) {
        let now = self.world.now;
        let answer = self.answer(host);
        let passes = &mut self.hosts[host].passes;
        if answer.is_none() && self.plan.is_dynamic() {
            let backoff = s(60).min(s(1 << passes.failures.min(6)));
            passes.next = now + backoff.mul_f64(0.5 + 0.5 * self.rng.f64());
            passes.failures += 1;
            return;
        }
        passes.next = now + self.plan.interval.mul_f64(0.75 + 0.5 * self.rng.f64());
        passes.failures = 0;
        passes.named.clone_from(&answer);
        let step = match answer {
            Some(_) => DiscoveryStep::Answered(0),
            None => DiscoveryStep::Incomplete(self.plan.listed()),
        };
        for seed in answer.unwrap_or_default() {
            self.note_contact(host, seed);
            discover(&mut self.world, host, seed);
        }
        (self.world).tell(host, |engine, now| engine.handle_discovery(now, step));
    }

    /// `None` if the source fails, or the names of static seeds do not resolve.
    fn answer(&self, host: usize) -> Option<Vec<usize>> {
        let state = &self.hosts[host];
        if !self.plan.is_dynamic() && !self.plan.has_names {
            return Some(self.listed());
        }
        let mut hosts = match &state.fault {
            _ if !self.has_path(host, host) => return None,
            _ if self.world.now >= state.fault_ends => self.listed(),
            SourceFault::None => self.listed(),
            SourceFault::Fails => return None,
            SourceFault::Answers(hosts) => hosts.clone(),
        };
        if self.plan.seeds == Seeds::Subsets {
            let period = (self.world.now - Instant::ORIGIN).as_secs() / 10;
            seeded::rng(self.seed * 1000 + period).shuffle(&mut hosts);
            hosts.truncate((hosts.len() * 2).div_ceil(3).max(2));
        }
        Some(hosts)
    }

    /// Members probe their missing seeds, and ask one that answers, as a node without a cluster does.
    fn probe(&mut self, host: usize, seed: usize) {
        let has_cluster = |host| self.engine(host).quorum_status().epoch().is_some();
        if self.world.nodes[seed].is_running()
            && self.hosts[seed].passes.requests < REQUESTS_MAX
            && !self.lists(host, seed)
            && self.engine(seed).membership().discovery
            && has_cluster(host)
            && !has_cluster(seed)
        {
            self.hosts[seed].passes.requests += 1;
            discover(&mut self.world, host, seed);
        }
    }
}
