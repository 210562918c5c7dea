//! Draws a cluster, and what happens to it.

use std::time::Duration;

use convoke_core::voting::{Bootstrap, Seed};

use super::super::{ms, s, seeded};
use super::discovery::SourceFault;
use super::fleet::{Fleet, Stop};

/// The cluster that an operator intends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub(super) voters: usize,
    pub(super) workers: usize,
    pub(super) has_expect: bool,
    pub(super) seeds: Seeds,
    /// Static seeds are host names, which follow a replacement to its address.
    pub(super) has_names: bool,
    pub(super) interval: Duration,
    pub(super) first_act: Option<Act>,
}

/// What discovery lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seeds {
    AllVoters,
    FirstNode,
    /// The first node, which has no discovery itself.
    FirstNodeForOthers,
    /// The present voters.
    Dynamic,
    /// A random part of them, which changes every 10 s.
    Subsets,
}

/// What each node's application does at its first readiness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Act {
    Write,
    Lead,
}

impl Plan {
    /// Runs the history of a seed until its last fault has ended.
    pub(super) fn play(seed: u64, is_traced: bool) -> Fleet {
        let mut rng = seeded::rng(seed);
        let mut fleet = Fleet::new(seed, Self::draw(&mut rng), rng);
        fleet.is_traced = is_traced;
        first_start(&mut fleet);
        fleet.run_until_quiet();
        for outage in 0..fleet.rng.usize(1..=2) {
            let pause = gap(&mut fleet.rng) + s(if outage == 0 { 10 } else { 0 });
            fleet.run_for(pause);
            if fleet.is_whole() && fleet.rng.u8(..4) > 0 {
                fleet.write(fleet.running()[0]);
                fleet.run_for(s(1));
            }
            self::outage(&mut fleet);
            fleet.run_until_quiet();
        }
        fleet
    }

    fn draw(rng: &mut fastrand::Rng) -> Self {
        use Seeds::{AllVoters, Dynamic, FirstNode, FirstNodeForOthers, Subsets};
        let kinds = [
            AllVoters,
            FirstNode,
            FirstNodeForOthers,
            Dynamic,
            Dynamic,
            Subsets,
        ];
        Self {
            voters: rng.choice([1, 2, 3, 3, 3, 5, 5, 13]).unwrap(),
            workers: rng.choice([0, 0, 2]).unwrap(),
            has_expect: rng.bool(),
            seeds: rng.choice(kinds).unwrap(),
            has_names: rng.bool(),
            interval: s(rng.choice([1, 5, 5, 5, 30, 60, 120]).unwrap()),
            first_act: rng
                .choice([None, None, Some(Act::Write), Some(Act::Lead)])
                .unwrap(),
        }
    }

    pub(super) fn is_dynamic(self) -> bool {
        matches!(self.seeds, Seeds::Dynamic | Seeds::Subsets)
    }

    pub(super) fn has_discovery(self, role: usize) -> bool {
        role > 0 || self.seeds != Seeds::FirstNodeForOthers
    }

    /// How many of the first roles are listed.
    pub(super) fn listed(self) -> usize {
        match self.seeds {
            Seeds::FirstNode | Seeds::FirstNodeForOthers => 1,
            _ => self.voters,
        }
    }

    /// The condition that an agent derives from these settings.
    pub(super) fn bootstrap(self, role: usize, seeds: Vec<Seed>) -> Bootstrap {
        if role >= self.voters {
            Bootstrap::JoinOnly
        } else if self.has_expect {
            Bootstrap::Expect(self.voters as u32)
        } else if self.is_dynamic() || !self.has_discovery(role) {
            Bootstrap::Alone
        } else {
            Bootstrap::Seeds(seeds)
        }
    }
}

/// A time below a second, or near one of the protocol's waits.
fn gap(rng: &mut fastrand::Rng) -> Duration {
    match rng.choice([0, 0, 3, 12, 30, 60]).unwrap() {
        0 => ms(rng.u64(..1000)),
        seconds => s(seconds).mul_f64(0.7 + 0.6 * rng.f64()),
    }
}

fn first_start(fleet: &mut Fleet) {
    let hosts = fleet.current.clone();
    for &host in &hosts {
        if fleet.rng.bool() {
            fleet.close_port(host);
        }
    }
    start(fleet, &hosts, Duration::ZERO, &[]);
}

/// Some roles stop together, and start again on the same host or another.
fn outage(fleet: &mut Fleet) {
    let Plan {
        voters, workers, ..
    } = fleet.plan;
    let mut roles: Vec<_> = (0..voters + workers).collect();
    fleet.rng.shuffle(&mut roles);
    match fleet.rng.u8(..6) {
        0 => roles.truncate(1),
        1 => roles.truncate(fleet.rng.usize(1..=voters)),
        2 => roles.retain(|&role| role < 1),
        3 => roles.retain(|&role| role < 2),
        4 => roles.retain(|&role| role < voters),
        _ => {}
    }
    roles.retain(|&role| fleet.running().contains(&fleet.current[role]));
    let before = fleet.current.clone();
    let how = fleet.rng.choice(Stop::ALL).unwrap();
    let stopping: Vec<_> = roles.iter().map(|&role| before[role]).collect();
    fleet.stop(&stopping, how);
    let pause = gap(&mut fleet.rng);
    fleet.run_for(pause);

    // A listed host may stay off, while enough others remain for a first start.
    let may_lose = fleet.plan.listed() >= 3 && fleet.lost.is_none() && how == Stop::PowerOff;
    if may_lose && fleet.rng.u8(..4) == 0 {
        fleet.lost = roles.pop().map(|role| before[role]);
        fleet.log(format!("{:?} stays off", fleet.lost));
    }
    let erased_share = fleet.rng.choice([0.3, 0.7, 1.0, 1.0]).unwrap();
    let moves = (fleet.plan.is_dynamic() || fleet.plan.has_names) && fleet.rng.bool();
    let mut hosts = Vec::new();
    for role in roles {
        let is_erased = fleet.rng.f64() < erased_share;
        if is_erased && moves {
            fleet.replace(role);
        } else if is_erased {
            fleet.erase(before[role]);
        }
        hosts.push(fleet.current[role]);
    }
    start(fleet, &hosts, Duration::ZERO, &before);

    let old = before.iter().find(|host| !fleet.current.contains(host));
    if let Some(&old) = old.filter(|_| fleet.plan.is_dynamic() && fleet.rng.u8(..4) == 0) {
        let delay = gap(&mut fleet.rng);
        start(fleet, &[old], delay, &[]);
    }
}

/// Schedules the starts of these hosts, with their faults. `before` has the previous host of each role.
fn start(fleet: &mut Fleet, hosts: &[usize], delay: Duration, before: &[usize]) {
    let now = fleet.world.now;
    let rng = &mut fleet.rng;
    let spread = gap(rng) * u32::from(rng.bool());
    let late = [gap(rng), s(rng.u64(..=120))][rng.usize(..4) / 3];
    let late_share = rng.choice([0.0, 0.0, 0.5, 1.0]).unwrap();
    let stale = before[..before.len().min(fleet.plan.listed())].to_vec();
    let fault = match rng.u8(..4) {
        0 => SourceFault::Fails,
        1 if !stale.is_empty() => SourceFault::Answers(stale),
        _ => SourceFault::None,
    };
    let fault_lasts = gap(rng);
    for &host in hosts {
        let at = now + delay + spread.mul_f64(fleet.rng.f64());
        let late = late * u32::from(fleet.rng.f64() < late_share);
        fleet.schedule(host, at, at + late, fault.clone(), at + fault_lasts);
    }
}
