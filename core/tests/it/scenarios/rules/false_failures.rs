//! Rules that keep healthy members from being suspected or marked failed.

use convoke_core::Class;
use convoke_core::message::{Failed, Message, Rumor, Suspect};

use super::super::group;
use super::*;

#[test]
fn an_isolated_node_suspects_nobody() {
    for seed in 0..6 {
        let mut world = cluster(seed, 12);
        isolate(&mut world, 0..1);
        world.run_for(s(20));
        let events = world.nodes[0].events.iter();
        let suspected = events.filter(|(_, event)| matches!(event, Event::MemberSuspected(_)));
        assert_eq!(suspected.count(), 0, "seed {seed}");
    }
}

/// Isolates node 1 until it has been suspected for `overlap`, and then isolates node 0 instead for 15 s.
fn isolated_with_a_suspect(seed: u64, overlap: Duration) -> World {
    let mut world = cluster(seed, 6);
    isolate(&mut world, 1..2);
    await_suspicion(&mut world, 1);
    world.run_for(overlap);
    isolate(&mut world, 0..1);
    world.run_for(s(15));
    world
}

#[test]
fn an_isolated_node_does_not_fail_an_earlier_suspect() {
    for seed in 0..20 {
        let world = isolated_with_a_suspect(seed, ms(700));
        assert_eq!(failures(&world, |_, about| about != 0), 0.0, "seed {seed}");
    }
}

#[test]
fn a_node_that_reconnects_gives_its_suspect_time_to_refute() {
    for seed in 0..300 {
        let mut world = isolated_with_a_suspect(seed, ms(100));
        world.network.mend();
        pause_for(&mut world, [1], ms(400));
        world.run_for(s(3));
        assert_eq!(failures(&world, |_, about| about != 0), 0.0, "seed {seed}");
    }
}

/// The loss ends just before the node's first suspicions expire.
#[test]
fn a_node_that_was_briefly_unheard_gives_its_suspects_time_to_refute() {
    let failed = |world: &World| failures(world, |_, about| about != 0);
    let is_heard = |world: &World| {
        let mut events = world.nodes[0].events.iter();
        events.any(|(_, event)| matches!(event, Event::MemberRefuted(_)))
    };
    for seed in 0..100 {
        for size in [3, 6] {
            let mut world = cluster(seed, size);
            world.network.cut_into_one_way(&[group(1, size), vec![0]]);
            world.run_for(random_ms(seed, 3200..4000));
            world.network.mend();
            world.run_until(s(5), is_heard);
            // One of three declares failures without any reply, because both others may be dead.
            if size == 3 && failed(&world) > 0.0 {
                continue;
            }
            world.run_for(s(10));
            assert_eq!(failed(&world), 0.0, "seed {seed}, {size} nodes");
        }
    }
}

#[test]
fn a_node_whose_packets_were_lost_fails_nobody_afterwards() {
    for seed in 0..120 {
        let mut world = cluster(seed, 16);
        world.network.cut_into_one_way(&[group(1, 16), vec![0]]);
        world.run_for(random_ms(seed, 5000..14_000));
        world.network.mend();
        world.run_for(s(20));
        assert_eq!(failures(&world, |_, about| about != 0), 0.0, "seed {seed}");
    }
}

/// The node's own probes may never clear these suspicions: after the loss ends, its neighbors often
/// start all probes, and it does not probe a suspect that is not its neighbor. The time limit allows
/// for the 24 s timeout of a suspicion with few reporters.
#[test]
fn a_node_whose_packets_were_lost_keeps_no_suspicion() {
    for seed in 0..32 {
        let mut world = cluster(seed, 24);
        world.network.cut_into_one_way(&[group(1, 24), vec![0]]);
        world.run_for(s(12));
        world.network.mend();
        world.run_for(s(5));
        let reports = world.nodes[2..].iter().map(|node| {
            let (id, life, refused) = (node.id(), node.engine().profile().life, false);
            Message::Suspect(Suspect { id, life, refused })
        });
        world.forge(1, 0, reports.collect());
        world.run_for(s(1));
        let cleared = |world: &World| (1..24).all(|other| world.health(0, other) == Health::Alive);
        assert!(world.run_until(s(40), cleared).is_some(), "seed {seed}");
    }
}

#[test]
fn a_pause_of_all_hosts_does_not_count_against_a_suspect() {
    for seed in 0..20 {
        let mut world = cluster(seed, 3);
        isolate(&mut world, 1..2);
        await_suspicion(&mut world, 1);
        world.run_for(s(1));
        world.network.mend();
        pause_for(&mut world, 0..3, s(15));
        world.run_for(s(10));
        assert_eq!(failures(&world, |_, _| true), 0.0, "seed {seed}");
    }
}

#[test]
fn a_suspect_that_missed_its_notification_refutes_in_time() {
    // The rule matters only if the link returns shortly before the suspicion ends.
    let early = limit("failure events after 2 s", 0.1, With(0.005), Without(0.005));
    let late = limit("failure events after 2.8 s", 0.3, With(0.12), Without(0.54));
    assert_means(200, [early, late], |seed| {
        [s(2), ms(2800)].map(|outage| {
            let mut world = cluster(seed, 3);
            isolate(&mut world, 0..1);
            await_suspicion(&mut world, 0);
            world.run_for(outage);
            world.network.mend();
            world.run_for(s(10));
            failures(&world, |_, _| true)
        })
    });
}

#[test]
fn a_few_disconnected_nodes_do_not_fail_the_rest_within_twenty_seconds() {
    for side in 1..=3 {
        let failed = limit(
            "failure events on the small side",
            20.0,
            With(0.5),
            Without(60.0),
        );
        assert_means(6, [failed], |seed| {
            let mut world = cluster(seed, 32);
            isolate(&mut world, 0..side);
            world.run_for(s(20));
            [failures(&world, |by, _| by < side)]
        });
    }
}

#[test]
fn a_small_side_keeps_no_suspicion_after_a_heal() {
    // Above 64 members, a second rule also ends suspicions that linger.
    for (side, size, seeds) in [
        (1, 100, 1),
        (2, 100, 4),
        (3, 100, 1),
        (4, 100, 1),
        (2, 60, 4),
    ] {
        for seed in 0..seeds {
            let mut world = cluster(seed, size);
            isolate(&mut world, 0..side);
            world.run_for(s(18));
            world.network.mend();
            world.run_for(s(15));
            let pairs = (0..side).flat_map(|node| (0..size).map(move |other| (node, other)));
            let doubts = pairs.filter(|&(node, other)| world.health(node, other) != Health::Alive);
            assert_eq!(doubts.count(), 0, "{side} of {size}, seed {seed}");
        }
    }
}

/// Pauses each of the `earlier` members for long enough to be suspected, then pauses `last` for `time`.
fn failures_after_pauses(seed: u64, earlier: &[usize], last: usize, time: Duration) -> f64 {
    let mut world = cluster(seed, 5);
    for &node in earlier {
        pause_for(&mut world, [node], ms(2800));
        world.run_for(s(3));
    }
    pause_for(&mut world, [last], time);
    world.run_for(s(3));
    failures(&world, |_, _| true)
}

#[test]
fn a_member_that_just_refuted_may_pause_for_longer() {
    for seed in 0..10 {
        let failed = failures_after_pauses(seed, &[0], 0, ms(5500));
        assert_eq!(failed, 0.0, "seed {seed}");
    }
}

#[test]
fn after_several_members_refuted_any_may_pause_for_longer() {
    for seed in 0..10 {
        let failed = failures_after_pauses(seed, &[0, 1, 2, 3], 4, s(8));
        assert_eq!(failed, 0.0, "seed {seed}");
    }
}

#[test]
fn the_member_list_of_a_side_with_inbound_loss_fails_nobody() {
    for (side, seed) in (1..=4).flat_map(|side| [(side, 0), (side, 1)]) {
        let mut world = cluster(seed, 32);
        world
            .network
            .cut_into_one_way(&[group(0, side), group(side, 32)]);
        world.run_for(s(40));
        world.network.mend();
        world.run_for(s(5));
        let failed = failures(&world, |by, about| by >= side && about >= side);
        assert_eq!(failed, 0.0, "{side} nodes, seed {seed}");
    }
}

/// Hands each receiver a declaration by node 0 that the port of the healthy node 1 is closed. Such a
/// declaration has no grace period.
fn declare_failed(world: &mut World, receivers: &[usize], may_be_isolated: bool) {
    let (author, subject) = (&world.nodes[0], &world.nodes[1]);
    let failed = Failed {
        id: subject.id(),
        life: subject.engine().profile().life,
        by: author.id(),
        reporters: 4,
        may_be_isolated,
        refused: true,
        heard: false,
    };
    let packet = author
        .engine()
        .packet(vec![Message::Rumor(Rumor::Failed(failed))]);
    let from = author.contact();
    for &receiver in receivers {
        world.tell(receiver, |engine, now| {
            engine.handle_packet(now, &from, Class::Datagram, packet.clone());
        });
    }
    world.run_for(s(3));
}

#[test]
fn a_declaration_by_a_node_that_reaches_few_members_fails_no_healthy_one() {
    for seed in 0..4 {
        let mut world = cluster(seed, 16);
        declare_failed(&mut world, &group(2, 16), true);
        assert_eq!(failures(&world, |_, _| true), 0.0, "seed {seed}");
    }
}

#[test]
fn a_declaration_by_a_suspect_fails_no_healthy_member() {
    for seed in 0..4 {
        let mut world = cluster(seed, 16);
        world.network.cut_into_one_way(&[vec![0], group(1, 16)]);
        await_suspicion(&mut world, 0);
        world.run_for(ms(500));
        let mut receivers = group(2, 16);
        receivers.retain(|&node| world.health(node, 0) == Health::Suspect);
        assert!(!receivers.is_empty(), "seed {seed}");
        declare_failed(&mut world, &receivers, false);
        assert_eq!(failures(&world, |_, about| about == 1), 0.0, "seed {seed}");
    }
}

/// The joint effect of the two rules above. It shows only in a large cluster, and in few runs.
#[test]
#[ignore = "takes two minutes; tests/run --long runs it"]
fn the_declarations_of_a_side_with_inbound_loss_rarely_fail_anybody() {
    let share = limit(
        "share of runs with a false failure",
        0.14,
        With(0.07),
        Without(0.19),
    );
    assert_means(128, [share], |seed| {
        let mut world = cluster(seed, 128);
        world
            .network
            .cut_into_one_way(&[group(0, 24), group(24, 128)]);
        world.run_for(ms(7500));
        let failed = failures(&world, |by, about| (by < 24) == (about < 24));
        [f64::from(failed > 0.0)]
    });
}

/// Declarations with a closed port have no grace period.
#[test]
fn halves_behind_a_rejecting_firewall_rarely_fail_their_own_members() {
    let share = limit(
        "share of runs with a false failure",
        0.09,
        With(0.033),
        Without(0.2),
    );
    assert_means(130, [share], |seed| {
        let mut world = cluster_on(seed, 16, |world| world.network.cuts_reject = true);
        isolate(&mut world, 0..8);
        world.run_for(random_ms(seed, 700..1500));
        world.network.mend();
        world.run_for(s(3));
        let failed = failures(&world, |by, about| (by < 8) == (about < 8));
        [f64::from(failed > 0.0)]
    });
}
