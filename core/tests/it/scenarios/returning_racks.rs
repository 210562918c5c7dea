//! The return of a small side, which takes back its declarations instead of making everybody refute them.

#![expect(clippy::print_stdout, reason = "the scenarios show their margins")]

use std::time::Duration;

use convoke_core::config::QuorumRule;
use convoke_core::sim::{Machine, SharedHost};
use convoke_core::{Config, Engine, Event, Instant, Signal};

use super::{World, group, ms, reset_packet_counters, s, seeded};

const CUT: Duration = s(60);

struct Fleet {
    world: World,
    majority: Vec<usize>,
    rack: Vec<usize>,
}

#[derive(Debug)]
struct Heal {
    began: Instant,
    /// The time until all lists agreed.
    agreed: Duration,
    /// The time until all nodes had quorum too.
    serving: Duration,
    /// By all members of the majority.
    refutations: u64,
    /// Sent by a member of the majority in the first 5 s, including idle traffic.
    bytes: u64,
}

impl Fleet {
    fn new(seed: u64, size: usize, rack: usize) -> Self {
        Self::with(seed, size, rack, |_| ())
    }

    fn with(seed: u64, size: usize, rack: usize, prepare: impl FnOnce(&mut World)) -> Self {
        let mut world = seeded::empty(seed, Config::lan());
        world.through_codec = false;
        world.machine = Machine::MEASURED;
        prepare(&mut world);
        world.settle_cluster(size);
        world.run_for(s(12));
        let mut majority = world.running();
        seeded::rng(seed).shuffle(&mut majority);
        let rack = majority.split_off(size - rack);
        Self {
            world,
            majority,
            rack,
        }
    }

    fn sides(&self) -> [Vec<usize>; 2] {
        [self.rack.clone(), self.majority.clone()]
    }

    fn cut(&mut self) {
        self.world.network.cut_into(&self.sides());
    }

    fn apart(mut self, time: Duration) -> Self {
        self.cut();
        self.world.run_for(time);
        self
    }

    fn engine(&self, node: usize) -> &Engine {
        self.world.nodes[node].engine()
    }

    fn refutations(&self) -> u64 {
        self.majority
            .iter()
            .map(|&node| self.engine(node).stats().refutations)
            .sum()
    }

    /// Also checks that no side fails its own members, and that no suspicion is left after 30 s.
    fn heal(&mut self) -> Heal {
        let began = self.world.now;
        let before = self.refutations();
        reset_packet_counters(&mut self.world);
        self.world.network.mend();
        let agreed = self
            .world
            .run_until(s(30), World::is_converged)
            .expect("the lists agree");
        let serves = |engine: &Engine| engine.has_quorum() && engine.uncertainty().is_none();
        let serving = agreed + self.until_all(s(40), serves).expect("all nodes serve");
        self.world.run_for(s(5).saturating_sub(serving));
        let bytes = self
            .majority
            .iter()
            .map(|&node| self.world.nodes[node].sent.bytes);
        let bytes = bytes.sum::<u64>() / self.majority.len() as u64;
        self.world.run_for(s(10));
        let calm = self.until_all(s(15), |engine| engine.load().1 == 0);
        calm.expect("no suspicion is left");
        for wrong in self.world.wrong_failures(began) {
            let [by, about] = [wrong.by, wrong.about].map(|node| self.rack.contains(&node));
            assert_ne!(by, about, "{wrong:?}");
        }
        let refutations = self.refutations() - before;
        let heal = Heal {
            began,
            agreed,
            serving,
            refutations,
            bytes,
        };
        println!(
            "{} of {}: {heal:?}",
            self.rack.len(),
            self.world.nodes.len()
        );
        heal
    }

    fn heal_cheaply(&mut self) -> Heal {
        let heal = self.heal();
        assert!(heal.refutations <= self.rack.len() as u64, "{heal:?}");
        heal
    }

    fn until_all(&mut self, limit: Duration, holds: impl Fn(&Engine) -> bool) -> Option<Duration> {
        let running = self.world.running();
        self.world.run_until(limit, |world| {
            running
                .iter()
                .all(|&node| holds(world.nodes[node].engine()))
        })
    }

    /// The number of times that `observer` has reported that `member` joined.
    fn joins(&self, observer: usize, member: usize, since: Instant) -> usize {
        let name = &self.world.nodes[member].name;
        let is_join =
            |event: &Event| matches!(event, Event::MemberJoined(profile) if profile.name == *name);
        let events = self.world.nodes[observer].events.iter();
        events
            .filter(|(at, event)| *at >= since && is_join(event))
            .count()
    }
}

/// The mean time until all lists agree after a cut of 3%.
fn heal_among(size: usize) -> Duration {
    let heals = [1, 2, 3].map(|seed| {
        let mut fleet = Fleet::new(seed, size, size * 3 / 100).apart(CUT);
        let heal = fleet.heal_cheaply();
        for node in 0..size {
            let is_heal = |event: &Event| matches!(event, Event::PartitionHealed { sides: 2, .. });
            let mut events = fleet.world.nodes[node].events.iter();
            assert!(
                events.any(|(at, event)| *at >= heal.began && is_heal(event)),
                "n{node}"
            );
        }
        // The rack needs a vote, which takes 2 s longer if its first ballot fails.
        assert!(heal.serving <= s(4), "{heal:?}");
        heal
    });
    let bytes = heals.iter().map(|heal| heal.bytes).sum::<u64>() / 3;
    assert!(bytes <= 16_000, "{heals:?}");
    heals.iter().map(|heal| heal.agreed).sum::<Duration>() / 3
}

#[test]
fn a_returning_rack_makes_few_members_refute() {
    assert!(heal_among(100) < s(1));
}

#[test]
#[ignore = "takes a minute; tests/run --long runs it"]
fn a_heal_among_1000_takes_at_most_twice_as_long_as_among_100() {
    let [small, medium, large] = [100, 300, 1000].map(heal_among);
    assert!(
        medium.max(large) <= small * 2,
        "{small:?}, {medium:?}, {large:?}"
    );
}

#[test]
fn a_heal_is_cheap_after_any_kind_of_cut() {
    type Cut = fn(&mut World, [Vec<usize>; 2]);
    let cuts: [(&str, Cut); 6] = [
        ("lossy", |world, sides| {
            world.network.loss = 0.05;
            world.network.cut_into(&sides);
        }),
        ("deaf", |world, sides| {
            world.network.cut_into_one_way(&sides);
        }),
        ("mute", |world, [rack, rest]| {
            world.network.cut_into_one_way(&[rest, rack]);
        }),
        ("rejecting", |world, sides| {
            world.network.cuts_reject = true;
            world.network.cut_into(&sides);
        }),
        ("two racks", |world, [mut rack, rest]| {
            world.network.cut_into(&[rack.split_off(3), rack, rest]);
        }),
        ("reaped", |world, sides| {
            for node in world.running() {
                world.tell(node, |engine, now| engine.set_autoclean(now, Some(s(15))));
            }
            world.network.cut_into(&sides);
        }),
    ];
    for (seed, (name, cut)) in (1..).zip(cuts) {
        println!("{name}");
        let mut fleet = Fleet::new(seed, 80, 6);
        let sides = fleet.sides();
        cut(&mut fleet.world, sides);
        fleet.world.run_for(CUT);
        fleet.heal_cheaply();
    }
}

#[test]
fn a_rack_reports_one_join_for_each_running_member_and_none_for_the_dead() {
    let mut fleet = Fleet::new(1, 100, 4).apart(CUT / 2);
    let dead = fleet.majority.split_off(86);
    dead.iter().for_each(|&node| fleet.world.crash(node));
    for node in [fleet.majority[0], fleet.rack[0]] {
        fleet.world.kill(node);
        fleet.world.start(node);
    }
    fleet.world.run_for(CUT / 2);
    let began = fleet.heal_cheaply().began;
    for &node in &fleet.rack {
        for &member in &fleet.majority {
            let joins = [
                fleet.joins(node, member, began),
                fleet.joins(member, node, began),
            ];
            assert_eq!(joins, [1, 1], "n{node} and n{member}");
        }
        assert!(
            dead.iter()
                .all(|&member| fleet.joins(node, member, began) == 0)
        );
    }
}

#[test]
fn a_rack_does_not_wait_for_witnesses_that_have_moved() {
    let mut fleet = Fleet::new(1, 80, 3).apart(CUT);
    for &node in &fleet.majority {
        fleet.world.shut_down(node);
        fleet.world.nodes[node].address = ([10, 9, 9, node as u8], 5000).into();
        fleet.world.start(node);
        fleet.world.run_for(ms(300));
    }
    let heal = fleet.heal();
    assert!(heal.agreed < s(4), "{heal:?}");
}

#[test]
fn a_member_of_the_rack_learns_of_its_removal() {
    let mut fleet = Fleet::new(1, 80, 4).apart(CUT);
    let removed = fleet.rack[0];
    let name = fleet.world.nodes[removed].name.clone();
    let result = fleet.world.remove(fleet.majority[0], &name);
    result.expect("it is a member");
    fleet.world.run_for(s(5));
    fleet.world.network.mend();
    fleet.world.run_for(s(8));
    let mut signals = fleet.world.nodes[removed].signals.iter();
    assert!(signals.any(|(_, signal)| *signal == Signal::Removed));
    assert!(
        fleet.rack[1..]
            .iter()
            .all(|&node| fleet.engine(node).size() == 79)
    );
}

#[test]
fn a_rack_that_returns_while_it_declares_its_last_failures_fails_nobody_twice() {
    for seed in 1..=3 {
        let mut fleet = Fleet::new(seed, 80, 5);
        fleet.cut();
        let rack = fleet.rack.clone();
        let is_small = |world: &World| {
            rack.iter()
                .all(|&node| world.nodes[node].engine().size() <= 16)
        };
        fleet
            .world
            .run_until(CUT, is_small)
            .expect("the rack declares the others failed");
        let began = fleet.heal().began;
        for node in rack {
            assert!(
                fleet
                    .majority
                    .iter()
                    .all(|&member| fleet.joins(node, member, began) <= 1),
                "seed {seed}, n{node}"
            );
        }
    }
}

#[test]
fn among_64_members_everybody_refutes() {
    assert_eq!(Fleet::new(1, 64, 3).apart(CUT).heal().refutations, 61);
}

/// Moves members to the side of a rack. They still list everybody as alive, and have quorum for some seconds.
/// Checks the quorum bound, and returns whether a node of the rack believed them.
fn meet_stale_witnesses(seed: u64, moved: usize, configure: impl FnOnce(&mut Config)) -> bool {
    let mut fleet = Fleet::with(seed, 80, 6, |world| configure(&mut world.config)).apart(s(45));
    fleet.rack.extend(fleet.majority.drain(..moved));
    fleet.cut();
    let began = fleet.world.now;
    let rule = fleet.world.config.quorum;
    let bound = fleet.world.config.quorum_overlap_max();
    let (mut last, mut was_misled) = (Duration::ZERO, false);
    while fleet.world.now < began + bound * 2 {
        fleet.world.run_for(ms(100));
        let side = || fleet.rack.iter().map(|&node| fleet.engine(node));
        was_misled |= side().take(6).any(|engine| engine.size() > 70);
        if side().any(Engine::has_quorum) {
            last = fleet.world.now.since(began);
        }
    }
    println!("{rule:?}, {moved} moved: quorum for {last:?} of {bound:?}");
    assert!(last <= bound, "{rule:?}, {moved} moved: {last:?}");
    was_misled
}

#[test]
fn stale_witnesses_do_not_extend_the_quorum_bound() {
    for rule in [QuorumRule::Majority, QuorumRule::Static(41)] {
        let mut was_misled = false;
        for (seed, moved) in [(1, 4), (2, 16), (3, 30)] {
            was_misled |= meet_stale_witnesses(seed, moved, |config| config.quorum = rule);
        }
        assert!(was_misled, "{rule:?}: no node has believed a stale witness");
    }
}

/// The last timers leave the least room of all with which a side retracts.
#[test]
fn stale_witnesses_do_not_extend_a_tight_quorum_bound() {
    for (interval, min, max) in [(240, 950, 2000), (500, 4000, 4000), (1000, 8000, 8000)] {
        meet_stale_witnesses(2, 16, |config| {
            config.probe_interval = ms(interval);
            config.probe_timeout_max = config.probe_timeout_max.min(ms(interval));
            (config.suspicion_min, config.suspicion_max) = (ms(min), ms(max));
        });
    }
}

#[test]
fn a_rack_returns_cheaply_under_a_static_quorum() {
    let fleet = Fleet::with(1, 80, 4, |world| {
        world.config.quorum = QuorumRule::Static(41);
    });
    assert!(fleet.apart(CUT).heal_cheaply().serving <= s(3));
}

#[test]
fn a_fleet_of_nothing_but_racks_waits_for_no_witness() {
    let mut fleet = Fleet::new(1, 70, 0);
    let racks: Vec<_> = fleet.majority.chunks(7).map(<[usize]>::to_vec).collect();
    fleet.world.network.cut_into(&racks);
    fleet.world.run_for(s(45));
    assert!(fleet.heal().serving <= s(3));
}

#[test]
fn two_racks_that_meet_without_the_majority_merge_soon() {
    for seed in 1..=2 {
        let mut world = Fleet::new(seed, 80, 0).world;
        world
            .network
            .cut_into(&[group(0, 4), group(4, 8), group(8, 80)]);
        world.run_for(s(45));
        world.network.cut_into(&[group(0, 8), group(8, 80)]);
        reset_packet_counters(&mut world);
        let met = world.run_until(s(120), |world| {
            world.nodes[..8].iter().any(|node| node.sent.handshakes > 0)
        });
        met.expect("the racks make contact");
        let merged = world.run_until(s(30), |world| {
            world.nodes[..8]
                .iter()
                .all(|node| node.engine().size() == 8)
        });
        println!("contact after {met:?}, merged after {merged:?}");
        assert!(
            merged.is_some_and(|time| time <= s(3)),
            "seed {seed}: {merged:?}"
        );
    }
}

#[test]
fn a_rack_returns_to_an_overloaded_fleet_without_false_failures() {
    let mut fleet = Fleet::new(1, 150, 5).apart(CUT);
    let world = &mut fleet.world;
    world.machine = Machine::CROWDED;
    world.host = Some(SharedHost::AGENTS);
    world.machine.packet *= 4;
    world.machine.handshake *= 4;
    assert!(fleet.heal().refutations < 30);
}

/// The witness's answer has over 300 KB, so it takes two packets.
#[test]
#[ignore = "takes half a minute; tests/run --long runs it"]
fn a_long_answer_is_awaited_whole() {
    let mut fleet = Fleet::new(1, 600, 5);
    for node in fleet.world.running() {
        let tags = [("padding".into(), "x".repeat(480))].into();
        fleet
            .world
            .tell(node, |engine, now| engine.set_tags(now, tags))
            .expect("they fit");
    }
    fleet.world.run_for(s(10));
    let mut fleet = fleet.apart(CUT);
    fleet.world.through_codec = true;
    fleet.world.network.held_up = 0.5;
    fleet.heal_cheaply();
}
