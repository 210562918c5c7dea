//! The end of a chaos run: repairs all faults, and checks that the cluster converges.

use std::time::Duration;

use super::super::check::Invariant;
use super::super::ledger::WrongFailure;
use super::super::network::Network;
use super::super::node::SOCKET_PACKETS_MAX;
use super::runner::Runner;
use super::schedule::new_address;
use crate::context::output::Signal;
use crate::model::time::Instant;

/// The time limit for convergence after all faults are repaired.
const CONVERGENCE_MAX: Duration = Duration::from_secs(120);
/// How long the cluster must stay converged.
const STABLE_FOR: Duration = Duration::from_secs(60);
/// Failure declarations are tolerated for this long after convergence, because an earlier suspicion
/// may expire before its refutation arrives.
const LATE_AFTER: Duration = Duration::from_secs(3);
/// The time limit for rumor queues to empty. They may not be empty at once: reaping a member can cause
/// new rumors at a node that once removed that member.
const REST_MAX: Duration = Duration::from_secs(20);
/// The [`new_address`] number for a node whose address was taken while it was stopped.
const LAST_RESORT: u8 = 255;

impl Runner {
    pub(super) fn repair_all(&mut self) {
        if self.is_broken() {
            return;
        }
        self.log("all faults cleared");
        let Network {
            loss,
            host_loss,
            repeated,
            held_up,
            bandwidth,
            host_bandwidth,
            ..
        } = &mut self.world.network;
        (*loss, *repeated, *held_up, *bandwidth) = (0.0, 0.0, 0.0, None);
        host_loss.clear();
        host_bandwidth.clear();
        self.world.network.mend();
        self.world.network.travel(super::super::report::Net::Lan);
        self.world.set_slow(None);
        self.world.socket_packets_max = SOCKET_PACKETS_MAX;
        for node in 0..self.world.nodes.len() {
            if self.is_up(node) && !self.runs(node) {
                self.world.resume(node);
            }
        }
        for node in self.ran.clone() {
            if !self.is_up(node) {
                self.return_node(node);
            }
        }
    }

    fn return_node(&mut self, node: usize) {
        let address = self.world.nodes[node].address;
        let mut others = self.world.nodes.iter().filter(|other| other.is_up());
        if others.any(|other| other.address == address) {
            self.world.nodes[node].address = new_address(node, LAST_RESORT);
        }
        self.world.start(node);
    }

    pub(super) fn check_convergence(&mut self) {
        let mended = self.world.now;
        while !self.is_broken() && !self.is_membership_agreed() {
            if self.world.now.since(mended) >= CONVERGENCE_MAX {
                let what = format!("{:?} did not converge", self.inside);
                return self.world.violate(Invariant::TheyFindTogether, what);
            }
            self.pass(Duration::from_millis(10));
        }
        if self.is_broken() {
            return;
        }
        let together = self.world.now;
        self.converged_after = Some(together.since(mended));
        self.log(format!("converged: {:?}", self.inside));
        self.pass(STABLE_FOR);
        if !self.is_broken() {
            self.check_stability(together);
        }
    }

    fn is_membership_agreed(&self) -> bool {
        let inside: Vec<_> = self.inside.iter().copied().collect();
        self.joining.is_empty() && self.rejoining.is_empty() && self.world.agree(&inside)
    }

    fn check_stability(&mut self, since: Instant) {
        if !self.is_membership_agreed() {
            let what = format!("{:?} diverged after converging", self.inside);
            self.world.violate(Invariant::TheyStayTogether, what);
        }
        let is_inside = |failure: &&&WrongFailure| {
            [failure.by, failure.about]
                .iter()
                .all(|node| self.inside.contains(node))
        };
        let late = self.world.wrong_failures(since + LATE_AFTER);
        let late: Vec<_> = late.iter().filter(is_inside).collect();
        if !late.is_empty() {
            let what = format!("late failure declarations: {late:?}");
            self.world.violate(Invariant::TheyStayTogether, what);
        }
        let rested = self.world.now;
        while !self.is_at_rest() && self.world.now.since(rested) < REST_MAX {
            self.pass(Duration::from_millis(100));
        }
        for node in self.ran.clone() {
            self.check_node(node);
        }
    }

    fn is_at_rest(&self) -> bool {
        let mut ran = self.ran.iter();
        ran.all(|&node| self.world.nodes[node].engine().load() == (0, 0))
    }

    pub(super) fn check_node(&mut self, node: usize) {
        if let Err(what) = self.world.nodes[node].engine().check_roster() {
            self.world.violate(Invariant::SumsAndLimits, what);
        }
        let (rumors, suspicions) = self.world.nodes[node].engine().load();
        if (rumors, suspicions) != (0, 0) {
            let what = format!("n{node} holds {rumors} rumors and {suspicions} suspicions");
            self.world.violate(Invariant::TheyComeToRest, what);
        }
        let size = self.world.nodes[node].engine().size();
        if !self.inside.contains(&node) && size > 1 {
            let what = format!("n{node} is outside the cluster but lists {size} members");
            self.world.violate(Invariant::TheGoneStayAway, what);
        }
        self.check_profile(node);
        let since = self.joined.get(&node).copied().unwrap_or_default();
        let signals = &self.world.nodes[node].signals;
        let removed = signals
            .iter()
            .find(|(at, signal)| *at >= since && *signal == Signal::Removed);
        if let Some((at, _)) = removed.filter(|_| self.inside.contains(&node)) {
            let what = format!("n{node} was removed by mistake at {at:?}");
            self.world.violate(Invariant::NobodyIsEvicted, what);
        }
    }

    /// Checks that all members have the profile that `node` announced.
    fn check_profile(&mut self, node: usize) {
        if !self.inside.contains(&node) {
            return;
        }
        let said = self.world.nodes[node].engine().profile();
        let misheard = self.inside.iter().find(|&&other| {
            let held = self.world.nodes[other].engine().member(said.id());
            held.is_some_and(|member| member.profile != *said)
        });
        if let Some(other) = misheard {
            let what = format!(
                "n{other} has a profile of n{node} that differs from the announced one: {said:?}"
            );
            self.world.violate(Invariant::WordsAreTheirOwners, what);
        }
    }
}
