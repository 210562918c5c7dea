//! Single links that carry nothing, and links that come and go.

use std::time::{Duration, Instant};

use convoke_tests::cluster::{Ground, HOSTS, Marks, rounds};
use convoke_tests::{Cut, Launch, Network, figures, lasting, throughout};

use super::splits;

/// Asserts that nobody was suspected of anything anywhere since.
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
fn a_single_pair_that_does_not_meet_makes_nobody_suspect() {
    let ground = Ground::start_as(Launch::unhurried);
    suspects_nobody(&ground, &Cut::between(&(1..=1), &(2..=2)));
    // Some observe each other, whatever their places on the rings.
    let pairs = (1..HOSTS).step_by(2);
    let pairs = pairs.map(|n| Cut::between(&(n..=n), &(n + 1..=n + 1)));
    let pairs = pairs.fold(Cut::default(), |all, pair| all.and(&pair));
    suspects_nobody(&ground, &pairs);
}

/// Who falls silent is failed after four seconds or so, and for half a second more a node collects who else
/// is lost before it tells of a partition. So a cut of five seconds may be over before it is told of, on
/// some nodes or on all. What is told must be right, and the first cut that lasts is told of by all, though
/// those who came and went are given up later than others.
#[test]
fn halves_that_come_and_go_every_five_seconds_end_as_one() {
    const PERIOD: Duration = Duration::from_secs(5);
    /// More than the half second, on a machine that is busy.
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
            // The schedule itself, not luck: a turn lasts five seconds.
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
