//! Single failed links, and flapping partitions.

use std::time::{Duration, Instant};

use convoke_tests::cluster::{HOSTS, Marks, Testbed, rounds};
use convoke_tests::{Cut, Launch, Network, Node, eventually, figures, lasting, throughout};

use super::splits;

/// Asserts that no node has emitted any event since `marks`, not even a suspicion.
fn expect_no_suspicion(testbed: &Testbed, marks: &Marks) {
    for (n, events) in testbed.each_since(marks, &(1..=HOSTS)) {
        assert!(events.is_empty(), "{} saw {events:?}", Network::name(n));
    }
}

fn suspects_nobody(testbed: &Testbed, cut: &Cut) {
    let marks = testbed.mark();
    let dropped = testbed.network.dropped();
    testbed.network.cut(cut);
    throughout("every member is alive", lasting(15, 60), || {
        testbed.nodes.iter().try_for_each(|node| {
            let seen = node.status()?;
            let alive = seen.members.iter().filter(|member| member.state == "alive");
            let well = alive.count() == usize::from(HOSTS) && seen.cluster.partition.is_none();
            well.ok_or_else(|| format!("{seen:#?}"))
        })
    });
    assert!(testbed.network.dropped() > dropped, "the cut was real");
    testbed.network.mend();
    testbed.wait_until_one(Instant::now());
    expect_no_suspicion(testbed, &marks);
}

#[test]
#[ignore = "long: twin is twins::links::a_failed_link_between_a_single_pair_causes_no_suspicion"]
fn a_failed_link_between_a_single_pair_causes_no_suspicion() {
    let testbed = Testbed::start_as(Launch::unhurried);
    suspects_nobody(&testbed, &Cut::between(&(1..=1), &(2..=2)));
    // Cut six pairs, so that whatever the ring order, the nodes of some pair are observers of each
    // other.
    let pairs = (1..HOSTS).step_by(2);
    let pairs = pairs.map(|n| Cut::between(&(n..=n), &(n + 1..=n + 1)));
    let pairs = pairs.fold(Cut::default(), |all, pair| all.and(&pair));
    suspects_nobody(&testbed, &pairs);
}

#[test]
fn the_only_relay_between_two_voters_is_not_safe_to_stop() {
    let network = Network::new(3);
    let nodes = network.start_cluster();
    Node::wait_until_voters(&nodes);
    let relay = &nodes[2];
    let check = ["health", "--safe-to-stop", "--wait", "3m"];
    relay.convoke(&check).expect_code(0);
    network.cut(&Cut::between(&(1..=1), &(2..=2)));
    eventually("the relay must keep running", || {
        let run = relay.convoke(&check[..2]);
        let is_refused = run.code == Some(1) && run.stderr.contains("only relay");
        is_refused.ok_or(format!("{run:?}"))
    });
    network.mend();
    relay.convoke(&check).expect_code(0);
}

/// A silent member is declared failed after about 4 s, and a node collects failures for another 0.5
/// s before it reports a partition. A partition of 5 s may therefore go unreported on some or all
/// nodes, but every report must be correct. All nodes must report the final, lasting partition,
/// although members that flapped have longer suspicion timeouts.
#[test]
#[ignore = "long: twin is twins::links::a_partition_that_flaps_every_five_seconds_ends_in_one_cluster"]
fn a_partition_that_flaps_every_five_seconds_ends_in_one_cluster() {
    const PERIOD: Duration = Duration::from_secs(5);
    /// Covers the 0.5 s during which a node collects failures, even on a busy machine.
    const TOLD_OF: Duration = Duration::from_secs(5);
    let testbed = Testbed::new();
    let sides = [1..=6, 7..=12];
    let mut healed = Vec::new();
    for _ in 0..rounds() {
        let marks = testbed.mark();
        let began = Instant::now();
        for turn in 1.. {
            if turn % 2 == 1 {
                testbed.network.cut(&Cut::sides(&sides));
            } else {
                testbed.network.mend();
            }
            // This sleep is the schedule itself: each phase lasts 5 s.
            std::thread::sleep((PERIOD * turn).saturating_sub(began.elapsed()));
            if turn % 2 == 1 && began.elapsed() >= lasting(25, 115) {
                break;
            }
        }
        testbed.network.mend();
        healed.push(testbed.wait_until_one(Instant::now()));
        for side in &sides {
            testbed.expect_none_failed_among(side, &marks);
        }
        testbed.expect_each_healed(&sides, &marks);
    }
    figures::tell("after flapping: one cluster again", &healed);
    let marks = testbed.mark();
    testbed.network.cut(&Cut::sides(&sides));
    let (last, _) = testbed.wait_for_verdicts(&sides, Instant::now(), splits::check);
    figures::tell("after flapping: correct verdict on all nodes", &[last]);
    testbed.watch_verdicts(&sides, TOLD_OF, splits::check);
    testbed.network.mend();
    testbed.wait_until_one(Instant::now());
    splits::check_events(&testbed, &sides, &marks);
}
