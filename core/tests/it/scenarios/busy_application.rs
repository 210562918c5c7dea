//! One agent on each host, beside an application that makes its timers late.

use std::time::Duration;

use convoke_core::sim::{Burden, Health, Machine};
use convoke_core::{Config, Event, Instant};

use super::{World, group, ms, s, seeded};

const BURDENS: [Burden; 6] = [
    Burden::quota(25, 100),
    Burden::quota(3, 100),
    Burden::quota(800, 1000),
    Burden::Slack(ms(10)),
    Burden::Slack(ms(50)),
    Burden::Slack(ms(80)),
];

fn fleet(seed: u64, size: usize, burden: Burden) -> World {
    let mut world = seeded::empty(seed, Config::lan());
    (world.machine, world.burdens) = (Machine::MEASURED, vec![burden]);
    world.settle_cluster(size);
    world.run_for(s(20));
    world
}

/// The time until all others have marked node 0 failed.
fn detect(world: &mut World, stop: fn(&mut World, usize)) -> Duration {
    stop(world, 0);
    let took = world.run_until(s(90), |world| world.all_hold(0, Health::Failed));
    took.unwrap_or(s(90))
}

fn lost_quorum(world: &World, node: usize, since: Instant) -> bool {
    let mut events = world.nodes[node].events.iter();
    events.any(|(at, event)| *at >= since && *event == Event::QuorumLost)
}

#[test]
fn a_dead_host_is_detected_as_soon_beside_a_busy_application() {
    let mut slow = Vec::new();
    for size in [3, 13, 48] {
        let mean = |burden| {
            let times = (0..6).map(|seed| detect(&mut fleet(seed, size, burden), World::crash));
            times.sum::<Duration>() / 6
        };
        let usual = mean(Burden::None);
        let times = BURDENS.map(|burden| (size, burden, mean(burden)));
        slow.extend(times.into_iter().filter(|it| it.2 > usual.mul_f64(1.3)));
    }
    assert_eq!(slow, []);
}

#[test]
fn a_frozen_process_gets_at_most_the_longest_suspicion() {
    for (seed, burden) in (0..).zip(BURDENS) {
        let mut world = fleet(seed, 13, burden);
        let took = detect(&mut world, World::pause);
        // The time for the first probe, and the observers' own stalls, do not count as starvation grace.
        assert!(
            took < world.config.suspicion_max * 3 / 2 + s(1),
            "{burden:?}: {took:?}"
        );
    }
}

#[test]
fn the_decision_log_says_whether_a_silent_members_host_answered() {
    let cases = [
        (World::pause as fn(&mut World, usize), true),
        (World::crash, false),
    ];
    for (stop, answered) in cases {
        let mut world = fleet(1, 5, Burden::None);
        assert!(detect(&mut world, stop) < s(5));
        let name = &world.nodes[0].name;
        let findings = world.nodes[1].engine().findings();
        let checks = findings.filter_map(|finding| finding.what.host_answered(name));
        assert_eq!(Vec::from_iter(checks), [answered]);
    }
}

#[test]
fn late_timers_take_no_quorum_while_a_few_members_fail() {
    let mut unready = Vec::new();
    for (seed, burden) in (0..).zip(BURDENS.into_iter().chain([Burden::Slack(ms(150))])) {
        for (size, dead) in [(3, 1), (13, 0), (13, 1), (13, 3), (48, 4)] {
            let mut world = fleet(seed, size, burden);
            (0..dead).for_each(|node| world.crash(node));
            world.run_for(s(60));
            let lost = (dead..size).filter(|&node| lost_quorum(&world, node, Instant::ORIGIN));
            let lost = lost.count();
            unready.extend((lost > 0).then_some((burden, size, dead, lost)));
            assert_eq!(world.wrong_failures(Instant::ORIGIN).len(), 0);
            assert!(
                dead == 0 || world.all_hold(0, Health::Failed),
                "{burden:?} {size} {dead}"
            );
        }
    }
    assert_eq!(unready, []);
}

#[test]
fn a_minority_with_late_timers_loses_quorum_in_time() {
    for (seed, burden) in (0..).zip(BURDENS.into_iter().chain([
        Burden::Slack(ms(150)),
        Burden::Slack(ms(300)),
        Burden::quota(500, 1000),
    ])) {
        for (size, minority) in [(13, 6), (48, 3), (48, 23)] {
            for passes_tcp in [false, true] {
                let mut world = fleet(seed, size, burden);
                world.network.cuts_pass_tcp = passes_tcp;
                world
                    .network
                    .cut_into(&[group(0, minority), group(minority, size)]);
                world.run_for(world.config.quorum_overlap_max());
                let claims =
                    |world: &World| (0..minority).any(|n| world.nodes[n].engine().has_quorum());
                let case = format!("{minority} of {size}, {burden:?}, TCP: {passes_tcp}");
                assert_eq!(world.run_until(s(10), claims), None, "{case}");
            }
        }
    }
}

#[test]
fn the_engine_reports_how_late_its_timers_are() {
    let lateness = |burden| fleet(1, 3, burden).nodes[0].engine().timer_lateness();
    assert!(lateness(Burden::None) < ms(1));
    assert!((ms(40)..=ms(80)).contains(&lateness(Burden::Slack(ms(80)))));
}
