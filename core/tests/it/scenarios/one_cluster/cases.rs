//! One history for each rule of formation and of meetings.

use std::assert_matches;
use std::time::Duration;

use convoke_core::Hazard;
use convoke_core::voting::NoQuorum;

use super::super::{group, s, seeded};
use super::discovery::SourceFault;
use super::fleet::{Cluster, Fleet, Stop};
use super::history::{Plan, Seeds};

const NEVER: Duration = s(100_000);

fn plan(voters: usize, seeds: Seeds) -> Plan {
    Plan {
        voters,
        workers: 0,
        has_expect: false,
        seeds,
        has_names: false,
        interval: s(5),
        first_act: None,
    }
}

impl Fleet {
    fn of(plan: Plan) -> Self {
        Self::new(1, plan, seeded::rng(1))
    }

    /// A cluster with a key.
    fn running_with_keys(plan: Plan) -> Self {
        let mut fleet = Self::of(plan);
        fleet.boot(&fleet.current.clone(), s(0), &SourceFault::None);
        fleet.expect_whole(s(40));
        fleet.write(0);
        fleet.run_for(s(10));
        fleet
    }

    /// Starts hosts whose networks are `late`, and whose sources keep their fault.
    fn boot(&mut self, hosts: &[usize], late: Duration, fault: &SourceFault) {
        let now = self.world.now;
        for &host in hosts {
            self.schedule(host, now, now + late, fault.clone(), now + NEVER);
        }
        self.step();
    }

    fn rebuild(&mut self, hosts: &[usize], how: Stop) {
        self.stop(hosts, how);
        hosts.iter().for_each(|&host| self.erase(host));
        self.run_for(s(6));
    }

    #[track_caller]
    fn expect_whole(&mut self, limit: Duration) {
        let end = self.world.now + limit;
        while !self.is_whole() {
            assert!(self.world.now < end, "{}", self.describe());
            self.step();
        }
    }

    /// For ten minutes, exactly these nodes are ready.
    #[track_caller]
    fn expect_only_ready(&mut self, hosts: &[usize]) {
        for _ in 0..600 {
            self.run_for(s(1));
            let ready = self.running().into_iter().filter(|&it| self.is_ready(it));
            assert_eq!(ready.collect::<Vec<_>>(), hosts, "{}", self.describe());
        }
    }

    fn reason(&self, host: usize) -> Option<NoQuorum> {
        self.engine(host).quorum_status().reason().cloned()
    }
}

#[test]
fn a_silent_seed_is_awaited_at_any_interval_until_two_passes_omit_it() {
    for (interval, has_expect) in [(5, false), (60, true), (120, false)] {
        let interval = s(interval);
        let mut fleet = Fleet::of(Plan {
            interval,
            has_expect,
            ..plan(3, Seeds::Dynamic)
        });
        fleet.boot(&[0, 1], s(0), &SourceFault::None);
        fleet.expect_only_ready(&[]);
        let silent = NoQuorum::Seeds(vec![fleet.world.nodes[2].address]);
        assert_eq!(fleet.reason(0), Some(silent));
        fleet.unlist(2);
        fleet.expect_whole(interval.mul_f64(2.5) + s(1));
    }
}

#[test]
fn partial_answers_do_not_take_a_silent_seed_off_the_list() {
    let mut fleet = Fleet::of(plan(3, Seeds::Dynamic));
    fleet.boot(&[0, 1], s(0), &SourceFault::None);
    // The first gap is one pass, and the later ones are several.
    for omitted in [1, 4, 8] {
        for host in [0, 1] {
            fleet.unlisted = Some(2);
            (0..omitted).for_each(|_| fleet.pass(host));
        }
        fleet.run_for(s(u64::from(omitted > 1) * 3));
        assert!(!fleet.is_ready(0), "{omitted}: {}", fleet.describe());
        fleet.unlisted = None;
        fleet.run_for(s(7));
    }
    fleet.unlist(2);
    fleet.expect_whole(s(80));
}

#[test]
fn a_node_whose_discovery_fails_forms_no_cluster() {
    for seeds in [Seeds::Dynamic, Seeds::FirstNode] {
        let mut fleet = Fleet::of(Plan {
            has_names: true,
            ..plan(1, seeds)
        });
        fleet.boot(&[0], s(0), &SourceFault::Fails);
        fleet.expect_only_ready(&[]);
        assert_eq!(fleet.reason(0), Some(NoQuorum::Seeds(Vec::new())));
        fleet.hosts[0].fault = SourceFault::None;
        fleet.expect_whole(s(61));
    }
}

#[test]
fn one_failing_source_only_delays_the_first_start_of_the_others() {
    let mut fleet = Fleet::of(plan(3, Seeds::Dynamic));
    fleet.boot(&[0], s(0), &SourceFault::Fails);
    fleet.boot(&[1, 2], s(0), &SourceFault::None);
    fleet.expect_whole(s(35));
}

#[test]
fn a_first_node_without_discovery_returns_with_the_node_that_has_joined_it() {
    for interval in [5, 40] {
        let mut fleet = Fleet::running_with_keys(Plan {
            interval: s(interval),
            ..plan(5, Seeds::FirstNodeForOthers)
        });
        let cluster = fleet.cluster(4);
        fleet.rebuild(&[0, 1], Stop::Graceful);
        fleet.boot(&[0, 1], s(0), &SourceFault::None);
        assert_ne!(fleet.cluster(1), cluster);
        fleet.expect_whole(s(interval * 3));
        assert_eq!(fleet.cluster(1), cluster);
    }
}

#[test]
fn an_erased_seed_that_has_written_returns_only_to_a_side_with_quorum() {
    for has_quorum in [true, false] {
        let mut fleet = Fleet::running_with_keys(plan(3, Seeds::FirstNode));
        let lost: &[usize] = if has_quorum { &[0] } else { &[0, 1] };
        fleet.rebuild(lost, Stop::PowerOff);
        fleet.boot(&[0], s(12), &SourceFault::None);
        fleet.run_for(s(10));
        assert!(fleet.is_ready(0));
        fleet.write(0);
        if has_quorum {
            fleet.expect_whole(s(15));
        } else {
            fleet.expect_only_ready(&[0]);
        }
    }
}

#[test]
fn old_hosts_that_boot_later_do_not_draw_a_rebuilt_seed_with_keys() {
    let mut fleet = Fleet::running_with_keys(plan(3, Seeds::FirstNode));
    fleet.stop(&[1, 2], Stop::PowerOff);
    fleet.rebuild(&[0], Stop::PowerOff);
    fleet.boot(&[0], s(0), &SourceFault::None);
    fleet.expect_whole(s(10));
    fleet.write(0);
    fleet.boot(&[1, 2], s(0), &SourceFault::None);
    fleet.run_for(s(60));
    assert!(fleet.is_ready(1), "they have quorum");
    assert_eq!(fleet.cluster(0), Some(Cluster::Singleton(0)));
    fleet.stop(&[0], Stop::Graceful);
    fleet.boot(&[0], s(0), &SourceFault::None);
    fleet.run_for(s(60));
    assert_eq!(fleet.cluster(0), Some(Cluster::Singleton(0)));
}

#[test]
fn a_former_member_that_runs_without_discovery_keeps_its_keys() {
    let mut fleet = Fleet::running_with_keys(plan(3, Seeds::FirstNodeForOthers));
    fleet.rebuild(&[0], Stop::Graceful);
    fleet.boot(&[0], s(5), &SourceFault::None);
    fleet.write(0);
    fleet.run_for(s(60));
    assert_eq!(fleet.cluster(0), Some(Cluster::Singleton(0)));
    assert_matches!(fleet.engine(1).hazards(), [Hazard::ForeignSeed(_)]);
}

#[test]
fn an_erased_seed_without_keys_takes_its_seat_on_a_side_without_quorum() {
    let mut fleet = Fleet::running_with_keys(plan(2, Seeds::FirstNode));
    let cluster = fleet.cluster(1);
    fleet.rebuild(&[0], Stop::PowerOff);
    fleet.boot(&[0], s(12), &SourceFault::None);
    fleet.run_for(s(10));
    assert!(fleet.is_ready(0));
    fleet.expect_whole(s(30));
    assert_eq!(fleet.cluster(0), cluster);
}

/// The remains are an old voter, or the workers, which still have quorum when they meet the new voters.
#[test]
fn a_new_cluster_does_not_follow_the_remains_of_its_predecessor() {
    for (workers, interval) in [(0, 120), (2, 1)] {
        let mut fleet = Fleet::running_with_keys(Plan {
            workers,
            interval: s(interval),
            ..plan(3, Seeds::Dynamic)
        });
        let old_hosts = group(3, 3 + workers);
        fleet.stop(
            &[0, 1, 2],
            if workers == 0 {
                Stop::PowerOff
            } else {
                Stop::Graceful
            },
        );
        for &host in &old_hosts {
            fleet.hosts[host].fault = SourceFault::Answers(vec![0, 1, 2]);
            fleet.hosts[host].fault_ends = fleet.world.now + s(3);
        }
        (0..3).for_each(|role| fleet.replace(role));
        let new = fleet.current[..3].to_vec();
        fleet.boot(&new, s(0), &SourceFault::None);
        fleet.run_for(s(2));
        assert!(new.iter().all(|&host| fleet.is_ready(host)));
        let reporter = old_hosts.first().copied().unwrap_or_else(|| {
            fleet.boot(&[0], s(0), &SourceFault::None);
            0
        });
        fleet.run_for(s(15));
        for _ in 0..600 {
            assert!(
                new.iter().all(|&host| fleet.is_ready(host)),
                "{}",
                fleet.describe()
            );
            assert_matches!(fleet.engine(reporter).hazards(), [Hazard::ForeignSeed(_)]);
            fleet.run_for(s(1));
        }
    }
}
