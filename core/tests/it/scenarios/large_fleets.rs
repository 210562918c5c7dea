//! Quorum in fleets of hundreds and thousands: small sides, and fleets with few voters.

#![expect(clippy::print_stdout, reason = "the grid shows its margins")]

use std::assert_matches;
use std::time::Duration;

use convoke_core::sim::report::Net;
use convoke_core::sim::{Burden, Health, Machine};
use convoke_core::{Config, Event, Uncertainty, observers};

use super::overload::delay;
use super::voting::with_quorum;
use super::{World, group, ms, s, scaled, seeded};

/// The time within which a side of at most 3% stops, with the LAN profile.
const RACK_STOPS_WITHIN: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Cut,
    /// The side receives nothing.
    Deaf,
    /// Nothing that the side sends arrives.
    Mute,
    /// All links also lose 5% of their packets.
    Lossy,
    Wan,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    size: usize,
    side: usize,
    fault: Fault,
    /// Which nodes may vote.
    voters: fn(usize) -> bool,
    /// The number of ring neighbors that are cut off together with the first node of the side.
    neighbors: usize,
}

/// A fleet that has just been cut in two.
struct Parted {
    world: World,
    /// The side with a minority of the voters.
    minority: Vec<usize>,
    majority: Vec<usize>,
}

/// When a node of the minority last had quorum, and last answered with members that it cannot reach.
#[derive(Debug, Default)]
struct Last {
    quorum: Duration,
    wrong_answer: Duration,
}

pub(super) fn fleet(seed: u64, size: usize, net: Net, voters: fn(usize) -> bool) -> World {
    let config = match net {
        Net::Wan => Config::wan(),
        _ => Config::lan(),
    };
    let mut world = seeded::empty(seed, config);
    (world.voters, world.through_codec, world.machine) = (voters, false, Machine::MEASURED);
    world.network.travel(net);
    world.settle_cluster(size);
    world.run_for(world.config.suspicion_max);
    world
}

impl Case {
    fn new(size: usize, side: usize) -> Self {
        let (fault, voters) = (Fault::Cut, |_| true);
        Self {
            size,
            side,
            fault,
            voters,
            neighbors: 0,
        }
    }

    fn cut(self, seed: u64) -> Parted {
        let net = match self.fault {
            Fault::Wan => Net::Wan,
            _ => Net::Lan,
        };
        let mut world = fleet(seed, self.size, net, self.voters);
        world.keeps_events = false;
        let mut minority = world.running();
        seeded::rng(seed).shuffle(&mut minority);
        let id = |node: usize| world.nodes[node].name.id();
        let mut near = observers(id(minority[0]), minority.iter().map(|&it| id(it)));
        near.drain(..near.len() - self.neighbors);
        minority[1..].sort_by_key(|&it| !near.contains(&id(it)));
        let mut majority = minority.split_off(self.side);
        match self.fault {
            Fault::Deaf => (world.network).cut_into_one_way(&[minority.clone(), majority.clone()]),
            Fault::Mute => (world.network).cut_into_one_way(&[majority.clone(), minority.clone()]),
            _ => (world.network).cut_into(&[minority.clone(), majority.clone()]),
        }
        if self.fault == Fault::Lossy {
            world.network.loss = 0.05;
        }
        let status = world.nodes[0].engine().quorum_status();
        let is_voter = |&&node: &&usize| status.voters().any(|it| *it == world.nodes[node].name);
        if minority.iter().filter(is_voter).count() * 2 > status.voters().count() {
            std::mem::swap(&mut minority, &mut majority);
        }
        Parted {
            world,
            minority,
            majority,
        }
    }

    /// Checks the bounds, and returns how long before the general one the minority lost quorum.
    fn check(self, seed: u64) -> Duration {
        let mut parted = self.cut(seed);
        let bound = parted.world.config.quorum_overlap_max();
        let last = parted.watch(bound + s(4));
        let case = format!("{} of {}, {:?}", self.side, self.size, self.fault);
        println!("{case}, seed {seed}: {last:?}");
        assert!(last.quorum <= bound, "{case}, seed {seed}: {last:?}");
        let is_rack = parted.minority.len() * 100 <= self.size * 3 && self.fault != Fault::Wan;
        let stopped = last.quorum.max(last.wrong_answer);
        assert!(
            !is_rack || stopped <= RACK_STOPS_WITHIN,
            "{case}, seed {seed}: {last:?}"
        );
        bound - last.quorum
    }
}

impl Parted {
    /// Also checks that the majority keeps quorum, and keeps answering.
    fn watch(&mut self, time: Duration) -> Last {
        let (began, mut last) = (self.world.now, Last::default());
        while self.world.now.since(began) < time {
            self.world.run_for(ms(100));
            let passed = self.world.now.since(began);
            for &node in &self.minority {
                let engine = self.world.nodes[node].engine();
                if engine.has_quorum() {
                    last.quorum = passed;
                }
                if engine.uncertainty().is_none() && engine.size() > self.minority.len() {
                    last.wrong_answer = passed;
                }
            }
            for &node in &self.majority {
                let engine = self.world.nodes[node].engine();
                assert!(
                    engine.has_quorum() && engine.uncertainty().is_none(),
                    "n{node} of the majority after {passed:?}: {:?}, {:?}",
                    engine.quorum_status().reason(),
                    engine.uncertainty()
                );
            }
        }
        last
    }

    /// Restores the network, and returns how long the minority takes to serve again.
    fn heal(&mut self) -> Duration {
        self.world.network.mend();
        let serves = |world: &World, node: usize| {
            let engine = world.nodes[node].engine();
            engine.has_quorum() && engine.uncertainty().is_none()
        };
        let minority = &self.minority;
        let took = (self.world).run_until(s(30), |it| minority.iter().all(|&n| serves(it, n)));
        took.expect("the minority serves again")
    }
}

fn check_all(cases: impl IntoIterator<Item = Case>, seeds: u64) {
    let runs = cases.into_iter();
    let runs = runs.flat_map(|case| seeded::first(seeds).map(move |seed| case.check(seed)));
    println!("smallest margin: {:?}", runs.min());
}

#[test]
#[ignore = "smaller racks stand in for it; tests/run --long runs it"]
fn a_rack_among_two_thousand_stops_within_ten_seconds() {
    let last = Case::new(2000, 60).cut(seeded::shift(0)).watch(s(13));
    assert!(
        last.quorum.max(last.wrong_answer) <= RACK_STOPS_WITHIN,
        "{last:?}"
    );
}

/// The larger a rack is, the more likely it is to have such a node.
#[test]
fn a_node_that_is_cut_off_with_three_of_its_neighbors_stops_in_time() {
    let case = Case {
        neighbors: 3,
        ..Case::new(200, 6)
    };
    for seed in seeded::first(8) {
        let last = case.cut(seed).watch(s(11));
        assert!(
            last.quorum.max(last.wrong_answer) <= RACK_STOPS_WITHIN,
            "seed {seed}: {last:?}"
        );
    }
}

#[test]
fn a_rack_says_why_it_stops_and_then_answers_for_itself() {
    let mut parted = Case::new(300, 9).cut(1);
    parted.watch(s(8));
    for &node in &parted.minority {
        let engine = parted.world.nodes[node].engine();
        let reason = engine.uncertainty();
        assert_matches!(reason, Some(Uncertainty::CutOff | Uncertainty::Isolated));
        assert!(!engine.quorum_status().unreachable().is_empty());
    }
    assert_eq!(parted.watch(s(40)).wrong_answer, Duration::ZERO);
    for &node in &parted.minority {
        let engine = parted.world.nodes[node].engine();
        let state = (engine.size(), engine.uncertainty(), engine.has_quorum());
        assert_eq!(state, (9, None, false), "n{node}");
    }
}

#[test]
fn a_healed_rack_serves_within_three_seconds_and_the_majority_fails_nobody() {
    for (seed, length) in seeded::first(3).zip([7, 12, 20]) {
        let mut parted = scaled(Case::new(200, 6), Case::new(400, 12)).cut(seed);
        let since = parted.world.now;
        parted.watch(s(length));
        let took = parted.heal();
        assert!(took <= s(3), "after a cut of {length} s: {took:?}");
        parted.watch(s(15));
        let mut wrong = parted.world.wrong_failures(since).into_iter();
        let is_majority = |node| parted.majority.contains(&node);
        assert!(
            !wrong.any(|it| is_majority(it.by) && is_majority(it.about)),
            "after a cut of {length} s"
        );
    }
}

/// The rack may still list the dead, and learns of them while it verifies few declarations at a time.
#[test]
fn members_that_died_during_a_cut_stay_failed_and_the_rack_soon_knows() {
    for length in [12, 30] {
        let Parted {
            mut world,
            majority,
            ..
        } = Case::new(200, 6).cut(1);
        let dead = &majority[..40];
        dead.iter().for_each(|&node| world.crash(node));
        world.run_for(s(length));
        world.keeps_events = true;
        let since = world.now;
        world.network.mend();
        let is_known = |world: &World| {
            dead.iter()
                .all(|&node| world.all_hold(node, Health::Failed))
        };
        world.run_for(s(6));
        assert!(
            is_known(&world) && world.is_converged(),
            "after a cut of {length} s"
        );
        for (at, event) in world.nodes.iter().flat_map(|node| &node.events) {
            let is_dead = |name| dead.iter().any(|&node| world.nodes[node].name == name);
            assert!(
                *at < since
                    || !matches!(event, Event::MemberJoined(member) if is_dead(member.name.clone()))
            );
        }
    }
}

/// A slowed node cannot tell the failures of a rack from the first ones of a cut that leaves it in the
/// minority, except by asking the voters.
#[test]
fn a_voter_that_is_slowed_when_a_rack_fails_has_quorum_by_the_answers_of_the_others() {
    let mut world = fleet(1, 100, Net::Lan, |node| node < 5);
    world
        .network
        .cut_into(&[(0..96).collect(), (96..100).collect()]);
    world.run_for(s(3));
    world.burdens = vec![Burden::None; 100];
    world.burdens[0] = Burden::quota(5, 700);
    let slowed = world.run_until(s(8), |world| world.nodes[0].engine().slowdown() > 1);
    slowed.expect("the burst slows the voter");
    world.burdens.clear();
    world.run_for(s(3));
    let lacks_quorum = |world: &World| !world.nodes[0].engine().has_quorum();
    assert_eq!(world.run_until(s(30), lacks_quorum), None);
}

/// Slows every node, and ends the cause.
fn slow_moment(world: &mut World) {
    let usual = world.network.delay.clone();
    delay(world, 400);
    let are_slowed = |world: &World| world.nodes.iter().all(|it| it.engine().slowdown() > 1);
    world.run_until(s(30), are_slowed).expect("a slowdown");
    world.network.delay = usual;
    world.run_for(s(2));
}

#[test]
fn crashed_workers_cost_no_quorum_after_a_slow_moment() {
    for seed in 0..6 {
        let mut world = fleet(seed, 13, Net::Lan, |node| node < 3);
        slow_moment(&mut world);
        (10..13).for_each(|worker| world.kill(worker));
        let lacks_quorum = |world: &World| with_quorum(world) != world.running();
        assert_eq!(world.run_until(s(30), lacks_quorum), None, "seed {seed}");
    }
}

#[test]
fn after_a_slow_moment_only_the_majority_has_quorum_beside_a_cut() {
    for seed in 0..6 {
        let mut world = fleet(seed, 13, Net::Lan, |_| true);
        slow_moment(&mut world);
        world.network.cut_into(&[group(0, 7), group(7, 13)]);
        world.run_for(s(12));
        assert!(with_quorum(&world).starts_with(&group(0, 7)), "seed {seed}");
        world.run_for(s(12));
        let is_wrong = |world: &World| with_quorum(world) != group(0, 7);
        assert_eq!(world.run_until(s(30), is_wrong), None, "seed {seed}");
    }
}

/// The first cut gives the nodes a proof, which must not outlast the second.
#[test]
fn a_slowed_minority_loses_quorum_in_time_after_a_second_cut() {
    for (seed, pause) in (0..).zip([4, 8, 12, 16]) {
        let mut world = fleet(seed, 64, Net::Lan, |_| true);
        delay(&mut world, 250);
        world.run_for(s(30));
        world.network.cut_into(&[group(0, 58), group(58, 64)]);
        world.run_for(s(pause));
        (world.network).cut_into(&[group(0, 25), group(25, 58), group(58, 64)]);
        world.run_for(world.config.quorum_overlap_max());
        let has_quorum = |world: &World| with_quorum(world).iter().any(|&node| node < 25);
        assert_eq!(world.run_until(s(30), has_quorum), None, "after {pause} s");
    }
}

#[test]
fn slowed_workers_regain_quorum_without_all_asking_the_voters() {
    let size = scaled(400, 3000);
    let mut world = fleet(1, size, Net::Lan, |node| node < 5);
    slow_moment(&mut world);
    let streams = |world: &World, node: usize| world.nodes[node].sent.reliable;
    let before: Vec<_> = (0..size).map(|node| streams(&world, node)).collect();
    (size * 9 / 10..size).for_each(|worker| world.kill(worker));
    // Without proofs, all workers lack quorum for 24 s.
    let mut lacking = 0;
    for _ in 0..300 {
        world.run_for(ms(100));
        lacking += world.running().len() - with_quorum(&world).len();
    }
    let seconds = lacking as f64 / 10.0 / world.running().len() as f64;
    println!("a member lacks quorum for {seconds:.2} s on average");
    assert!(seconds < 1.0 && with_quorum(&world) == world.running());
    let busiest = (0..size)
        .map(|node| streams(&world, node) - before[node])
        .max();
    println!("the busiest of {size} members has sent {busiest:?} streams");
    // A member with a low ID is asked by others of every higher rank, so its load grows with log N.
    assert!(busiest < Some(scaled(400, 700)), "{busiest:?}");
}

#[test]
#[ignore = "takes minutes; tests/run --long runs it"]
fn the_bound_holds_among_250_and_1000() {
    let sides = |size| [1, 20, size * 3 / 100, size / 10, size / 3].map(|it| Case::new(size, it));
    check_all([250, 1000].into_iter().flat_map(sides), 3);
}

#[test]
#[ignore = "takes minutes; tests/run --long runs it"]
fn the_bound_holds_among_2000_and_3000() {
    let sides = |size| [20, size * 3 / 100].map(|side| Case::new(size, side));
    check_all([2000, 3000].into_iter().flat_map(sides), 3);
}

#[test]
#[ignore = "takes minutes; tests/run --long runs it"]
fn the_bound_holds_with_one_way_cuts_loss_and_the_wan_profile() {
    let with = |fault| {
        [20, 100].map(|side| Case {
            fault,
            ..Case::new(1000, side)
        })
    };
    let faults = [Fault::Deaf, Fault::Mute, Fault::Lossy, Fault::Wan];
    check_all(faults.into_iter().flat_map(with), 3);
}

#[test]
#[ignore = "takes minutes; tests/run --long runs it"]
fn the_bound_holds_with_three_and_five_voters_among_1000() {
    let with = |voters| {
        [20, 100, 250, 400, 600].map(|side| Case {
            voters,
            ..Case::new(1000, side)
        })
    };
    let voters: [fn(usize) -> bool; 2] = [|node| node < 3, |node| node < 5];
    check_all(voters.into_iter().flat_map(with), 2);
}

#[test]
fn workers_keep_quorum_when_a_third_of_the_fleet_fails() {
    let size = scaled(240, 2000);
    let mut world = fleet(1, size, Net::Lan, |node| node < 5);
    world.keeps_events = false;
    let survivors = size * 2 / 3;
    (survivors..size).for_each(|worker| world.crash(worker));
    let lacks_quorum = |world: &World| with_quorum(world) != world.running();
    assert_eq!(world.run_until(s(30), lacks_quorum), None);
    assert!(world.is_converged() && world.nodes[0].engine().size() == survivors);
}

/// An update costs each of 200 nodes 250 times as much, so that each does the work of one among 50,000.
#[test]
fn the_cpu_time_of_fifty_thousand_members_slows_a_heal_and_fails_nobody() {
    let mut world = fleet(1, 200, Net::Lan, |node| node < 5);
    world.machine.update *= 250;
    let majority = group(0, 133);
    world.network.cut_into(&[majority.clone(), group(133, 200)]);
    // A node that is overloaded withholds quorum until the voters have answered it.
    let mut lacking = Duration::ZERO;
    for _ in 0..400 {
        world.run_for(ms(100));
        let engines = majority.iter().map(|&node| world.nodes[node].engine());
        lacking += ms(100) * engines.filter(|it| !it.has_quorum()).count() as u32;
    }
    assert!(lacking / 133 < ms(100), "{lacking:?} in total");
    world.network.mend();
    let since = world.now;
    let took = world.run_until(s(10), World::is_converged);
    assert!(took.is_some_and(|took| took > s(2)), "{took:?}");
    world.run_for(s(10));
    assert_eq!(with_quorum(&world), world.running());
    assert_eq!(world.wrong_failures(since).len(), 0);
}

#[test]
fn five_voters_keep_quorum_and_their_leader_when_all_but_five_workers_die() {
    let size = scaled(300, 1000);
    for stop in [World::kill, World::crash] {
        let mut world = fleet(1, size, Net::Lan, |node| node < 5);
        let election = "job".parse().expect("a name");
        // The leader is a worker that survives.
        world.campaign(7, &election, s(15)).expect("a campaign");
        let is_elected = |world: &World| world.current_term(&election).is_some();
        world.run_until(s(30), is_elected).expect("a leader");
        let (since, terms) = (world.now, world.terms.len());
        (10..size).for_each(|worker| stop(&mut world, worker));
        for _ in 0..900 {
            world.run_for(ms(100));
            assert!(is_elected(&world) && world.terms.len() == terms);
        }
        for node in &world.nodes[..10] {
            let is_loss = |event: &Event| matches!(event, Event::QuorumLost);
            let lost = node
                .events
                .iter()
                .find(|it| it.0 >= since && is_loss(&it.1));
            assert!(lost.is_none(), "{}: {lost:?}", node.name);
            let engine = node.engine();
            assert_eq!((engine.size(), engine.uncertainty()), (10, None));
        }
    }
}
