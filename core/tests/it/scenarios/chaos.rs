//! Random fault schedules, and a regression test for each bug that they found.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use convoke_core::Signal;
use convoke_core::sim::chaos::{Place, Schedule, Step, minimise, run};
use convoke_core::sim::report::Net;
use convoke_core::sim::{Health, Machine};

use super::{World, ms, s, seeded};

/// Number of seeds to run: the environment variable `CHAOS_SEEDS`, or 24 by default.
pub(super) fn seeds() -> u64 {
    let set = std::env::var("CHAOS_SEEDS").ok();
    set.map_or(24, |set| set.parse().expect("CHAOS_SEEDS is a number"))
}

/// Moves every eleventh seed to the range in which small clusters retract too. Eleven is coprime to the
/// moduli that select a seed's settings.
pub(super) fn vary(seed: u64) -> u64 {
    seed + if seed % 11 == 4 { 1_000_000_000_000 } else { 0 }
}

/// Runs the schedule of a seed. If it fails, returns the violations and the command to replay it.
fn run_seed(seed: u64) -> Option<String> {
    let smallest = minimise(&Schedule::draw(seed))?;
    let (schedule, outcome) = (smallest.schedule, smallest.outcome);
    let (violations, story) = (outcome.violations, outcome.story);
    Some(format!(
        "tests/chaos --replay {seed}\n{schedule}{violations:#?}\n{story}"
    ))
}

#[test]
fn random_fault_schedules_violate_no_invariant() {
    let (next, count) = (&AtomicU64::new(0), seeds());
    let jobs = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let broken: Vec<String> = thread::scope(|scope| {
        let run_some = move || {
            let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            let seeds = seeds.take_while(|&seed| seed < count);
            seeds
                .map(seeded::shift)
                .map(vary)
                .filter_map(run_seed)
                .collect::<Vec<_>>()
        };
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(run_some)).collect();
        let ended = workers.into_iter().map(|worker| worker.join());
        ended
            .flat_map(|broken| broken.expect("the workers catch panics"))
            .collect()
    });
    assert!(broken.is_empty(), "{}", broken.join("\n\n"));
}

#[test]
fn a_slow_node_does_not_drown_in_its_own_quorum_queries() {
    for seed in [626, 6104] {
        assert_eq!(run(&Schedule::draw(seed)).violations, [], "seed {seed}");
    }
}

#[test]
fn a_slowed_node_does_not_act_on_a_probe_from_before_its_link_recovered() {
    assert_eq!(run(&Schedule::draw(2385)).violations, []);
}

#[test]
fn a_node_that_was_blocked_comes_to_rest() {
    for seed in [199, 920, 934] {
        assert_eq!(run(&Schedule::draw(seed)).violations, [], "seed {seed}");
    }
}

#[test]
fn a_node_returns_that_a_false_hint_failed_just_as_the_latency_rose() {
    assert_eq!(run(&Schedule::draw(4583)).violations, []);
}

#[test]
fn a_join_continues_when_the_node_learns_of_its_removal() {
    assert_eq!(run(&Schedule::draw(6178)).violations, []);
}

fn force_leave(world: &mut World, by: usize, subject: usize) {
    let name = world.nodes[subject].name.clone();
    let done = world.remove(by, &name);
    done.expect("it is a member");
}

fn admission(world: &World, node: usize) -> u32 {
    world.nodes[node].engine().membership().admission.0
}

/// Asserts that a schedule violates no invariant, with failed members reaped after 5 min.
fn assert_no_violation(seed: u64, nodes: usize, steps: Vec<(Duration, Step)>) {
    let forgets_after = s(300);
    let outcome = run(&Schedule {
        seed,
        nodes,
        forgets_after,
        steps,
    });
    assert_eq!(outcome.violations, [], "{}", outcome.story);
}

fn outbound_loss(node: usize) -> Step {
    Step::HostLoss {
        node,
        sent: 100,
        received: 0,
    }
}

/// One member readmits a removed node, and then loses its record of that. The other members tell the
/// node that it was removed, and it must be able to answer them. It sends each peer at most one
/// notice per second, so it must not use up that limit by telling the peer that it considers the peer
/// failed.
#[test]
fn a_readmitted_node_rejoins_although_no_member_knows_of_its_readmission() {
    let mut world = World::cluster(441, 5);
    force_leave(&mut world, 2, 4);
    world.run_for(s(5));
    world.network.cut_into(&[vec![2, 4], vec![0, 1, 3]]);
    world
        .run_until(s(60), |w| w.nodes[2].engine().size() == 1)
        .expect("n2 declares all others failed");
    assert_eq!(world.join(4, 2), Ok(()));
    world.run_for(s(5));
    world.kill(2);
    world
        .run_until(s(60), |w| w.nodes[4].engine().size() == 1)
        .expect("n4 declares n2 failed");
    let (name, memory) = (world.nodes[4].name.clone(), &mut world.nodes[2].memory);
    memory.contacts.retain(|contact| contact.name != name);
    world.network.mend();
    world.start(2);
    let back = world.run_until(s(60), World::is_converged);
    assert!(back.is_some(), "{}", world.describe());
}

/// A member that knows only of an earlier removal must not treat a restart as a new join epoch.
/// That would cancel a later removal that other members know of.
#[test]
fn a_restart_is_no_new_admission_at_a_member_that_knows_an_earlier_removal() {
    let mut world = World::cluster(4854, 6);
    force_leave(&mut world, 3, 0);
    world.run_for(s(5));
    assert_eq!(world.join(0, 4), Ok(()));
    world.run_for(s(5));
    let stay = admission(&world, 0);
    world.kill(3);
    world.shut_down(0);
    world.network.cut_into(&[vec![0, 3], vec![1, 2, 4, 5]]);
    force_leave(&mut world, 1, 0);
    world.run_for(s(20));
    world.start(3);
    world.start(0);
    world
        .run_until(s(20), |w| w.agree(&[0, 3]))
        .expect("the two find each other");
    assert_eq!(admission(&world, 0), stay);
    world.network.mend();
    let out = world.run_until(s(30), |w| {
        w.agree(&[1, 2, 3, 4, 5]) && w.nodes[0].engine().size() == 1
    });
    assert!(out.is_some(), "{}", world.describe());
}

/// A node restarts at another address, and is removed while the name conflict check waits for its
/// old address. It must not be admitted when that check ends.
#[test]
fn a_node_removed_during_its_name_conflict_check_is_not_admitted() {
    let mut world = World::cluster(18_956, 7);
    world.kill(3);
    world.run_for(ms(300));
    world.nodes[3].address = "10.1.1.3:4370".parse().expect("an address");
    world.start(3);
    world.run_for(ms(900));
    force_leave(&mut world, 5, 3);
    world.run_for(s(30));
    assert!(world.agree(&[0, 1, 2, 4, 5, 6]), "{}", world.describe());
    assert_eq!(world.nodes[3].engine().size(), 1);
    let told = |(_, signal): &(_, Signal)| *signal == Signal::Removed;
    assert!(world.nodes[3].signals.iter().any(told));
}

/// A join request is delivered after the join was reported as failed. The response must not readmit
/// a removed member.
#[test]
fn a_join_that_failed_does_not_take_effect_later() {
    let (one, two) = (vec![0, 2, 4, 6, 7, 8, 10], vec![5, 9, 11, 12, 13]);
    let lose = |node, sent, received| Step::HostLoss {
        node,
        sent,
        received,
    };
    let steps = vec![
        (ms(18), lose(3, 0, 80)),
        (ms(2299), Step::Join { node: 11, by: 10 }),
        (ms(11_382), lose(11, 0, 100)),
        (ms(1780), Step::Join { node: 12, by: 6 }),
        (ms(17_632), Step::Join { node: 13, by: 3 }),
        (ms(10_889), Step::Kill(7)),
        (ms(993), lose(3, 100, 0)),
        (ms(18_583), Step::Cut(vec![one, two, vec![1, 3]])),
        (ms(14_620), Step::ForceLeave { node: 4, by: 11 }),
        (ms(2570), Step::Join { node: 4, by: 12 }),
        (ms(8549), Step::Loss(10)),
    ];
    assert_no_violation(13_397, 11, steps);
}

/// A node receives nothing for a long time, and starts a probe near the end of it. The probe must not
/// be extended by that whole time, or it would outlive its pending request and no ack would count.
#[test]
fn a_probe_is_extended_by_at_most_its_own_duration() {
    let mut world = World::cluster(4679, 13);
    world.machine = Machine::MEASURED;
    world.block(12);
    world.run_for(s(46));
    (0..12).for_each(|other| world.network.cut_datagrams(12, other));
    world.resume(12);
    world.run_for(ms(300));
    world.network.mend();
    world
        .run_until(s(10), World::is_converged)
        .unwrap_or_else(|| panic!("{}", world.describe()));
    // By then all neighbors have contacted it, and noticed which connections are closed.
    world.run_for(s(12));
    let since = world.now;
    world.run_for(s(120));
    assert_eq!(world.count("suspected", since), 0);
    assert!(world.all_hold(12, Health::Alive));
}

/// After its outbound loss ends, a node must not declare members failed on the basis of old
/// suspicions that it has not checked since.
#[test]
fn a_node_does_not_act_on_suspicions_from_its_period_of_outbound_loss() {
    let wait = (s(75), Step::Mend);
    let steps = vec![(s(56), outbound_loss(9)), (ms(3300), Step::Kill(0)), wait];
    assert_no_violation(454, 12, steps);
}

/// A report from a node with outbound loss reaches a node that does not observe the suspect. That
/// node must not declare the suspect failed at the timeout without asking anyone.
#[test]
fn no_member_is_declared_failed_on_a_single_report() {
    let steps = vec![
        (ms(11_342), outbound_loss(3)),
        (ms(4612), Step::Shutdown(3)),
    ];
    assert_no_violation(2248, 10, steps);
}

/// A long silence must not extend a suspicion by more than its own timeout. Otherwise the suspicion
/// lasts for a minute after the network is repaired.
#[test]
fn a_suspicion_is_extended_by_at_most_its_own_timeout() {
    let restart = Step::Start {
        node: 5,
        place: Place::Same,
        forgets: false,
        clock: None,
    };
    let steps = vec![
        (ms(6473), Step::Kill(11)),
        (ms(1121), Step::Leave(2)),
        (ms(881), outbound_loss(0)),
        (ms(58_900), Step::Kill(5)),
        (ms(23), restart),
        (ms(68_852), Step::Mend),
    ];
    assert_no_violation(32_300, 15, steps);
}

/// The shared bandwidth limit is lifted while one host keeps its own limit. That host's queue must
/// stay bounded. Otherwise its packets and handshakes arrive minutes late, even after its own limit
/// is lifted, and it is declared failed repeatedly.
#[test]
fn the_backlog_of_a_slow_link_ends_with_the_bandwidth_limit() {
    let restart = |node| Step::Start {
        node,
        place: Place::Same,
        forgets: false,
        clock: None,
    };
    let steps = vec![
        (ms(59_155), Step::HostBandwidth(2, Some(2000))),
        (ms(79_141), Step::Travel(Net::Wan)),
        (ms(15_900), Step::Bandwidth(Some(20_000))),
        (ms(2314), Step::Kill(5)),
        (ms(21), restart(5)),
        (ms(4038), Step::Kill(4)),
        (ms(34), restart(4)),
        (ms(57_566), Step::Bandwidth(None)),
        (ms(11_162), Step::Kill(2)),
        (ms(42), restart(2)),
        (ms(4085), Step::Mend),
    ];
    let outcome = run(&Schedule {
        seed: 4404,
        nodes: 8,
        forgets_after: s(60),
        steps,
    });
    assert_eq!(outcome.violations, [], "{}", outcome.story);
}

/// A node that ran 3,000 times slower for minutes has hours of handshakes queued. That work must
/// speed up with the node, or it cannot answer the members that have reaped it.
#[test]
fn the_backlog_of_a_slow_node_ends_with_its_slowness() {
    let steps = vec![
        (ms(10_066), Step::Slow(5, 3000)),
        (ms(3707), Step::Kill(13)),
        (ms(99_260), Step::Mend),
    ];
    let outcome = run(&Schedule {
        seed: 1147,
        nodes: 15,
        forgets_after: s(20),
        steps,
    });
    assert_eq!(outcome.violations, [], "{}", outcome.story);
}
