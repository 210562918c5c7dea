//! Single failed links, and flapping partitions.

use std::time::{Duration, Instant};

use convoke_tests::cluster::{Ground, HOSTS, Marks, rounds};
use convoke_tests::{Cut, Launch, Network, figures, lasting, throughout};

use super::splits;

/// Asserts that no node has emitted any event since `marks`, not even a suspicion.
fn expect_no_suspicion(ground: &Ground, marks: &Marks) {
    for (n, events) in ground.each_since(marks, &(1..=HOSTS)) {
        assert!(events.is_empty(), "{} saw {events:?}", Network::name(n));
    }
}

fn suspects_nobody(ground: &Ground, cut: &Cut) {
    let marks = ground.mark();
    let dropped = ground.network.dropped();
    ground.network.cut(cut);
    throughout("all show all as alive", lasting(15, 60), || {
        ground.nodes.iter().try_for_each(|node| {
            let seen = node.status()?;
            let alive = seen.members.iter().filter(|member| member.state == "alive");
            let well = alive.count() == usize::from(HOSTS) && seen.cluster.partition.is_none();
            well.then_some(()).ok_or_else(|| format!("{seen:#?}"))
        })
    });
    assert!(ground.network.dropped() > dropped, "the cut was real");
    ground.network.mend();
    ground.wait_until_one(Instant::now());
    expect_no_suspicion(ground, &marks);
}

#[test]
fn a_failed_link_between_a_single_pair_causes_no_suspicion() {
    let ground = Ground::start_as(Launch::unhurried);
    suspects_nobody(&ground, &Cut::between(&(1..=1), &(2..=2)));
    // With six pairs, some are observers of each other in any ring order.
    let pairs = (1..HOSTS).step_by(2);
    let pairs = pairs.map(|n| Cut::between(&(n..=n), &(n + 1..=n + 1)));
    let pairs = pairs.fold(Cut::default(), |all, pair| all.and(&pair));
    suspects_nobody(&ground, &pairs);
}

/// A silent member is declared failed after about 4 s, and a node collects failures for another 0.5
/// s before it reports a partition. A partition of 5 s may therefore go unreported on some or all
/// nodes, but every report must be correct. All nodes must report the final, lasting partition,
/// although members that flapped have longer suspicion timeouts.
#[test]
fn halves_that_come_and_go_every_five_seconds_end_as_one() {
    const PERIOD: Duration = Duration::from_secs(5);
    /// Covers the 0.5 s of collection, even on a busy machine.
    const TOLD_OF: Duration = Duration::from_secs(5);
    let ground = Ground::new();
    let sides = [1..=6, 7..=12];
    let mut healed = Vec::new();
    for _ in 0..rounds() {
        let marks = ground.mark();
        let began = Instant::now();
        for turn in 1.. {
            if turn % 2 == 1 {
                ground.network.cut(&Cut::sides(&sides));
            } else {
                ground.network.mend();
            }
            // This sleep is the schedule itself: each phase lasts 5 s.
            std::thread::sleep((PERIOD * turn).saturating_sub(began.elapsed()));
            if turn % 2 == 1 && began.elapsed() >= lasting(25, 115) {
                break;
            }
        }
        ground.network.mend();
        healed.push(ground.wait_until_one(Instant::now()));
        for side in &sides {
            ground.expect_none_failed_among(side, &marks);
        }
        ground.expect_each_healed(&sides, &marks);
    }
    figures::tell("after flapping: one cluster again", &healed);
    let marks = ground.mark();
    ground.network.cut(&Cut::sides(&sides));
    let (last, _) = ground.wait_for_verdicts(&sides, Instant::now(), splits::check);
    figures::tell("after flapping: the right verdict everywhere", &[last]);
    ground.watch_verdicts(&sides, TOLD_OF, splits::check);
    ground.network.mend();
    ground.wait_until_one(Instant::now());
    splits::check_events(&ground, &sides, &marks);
}
