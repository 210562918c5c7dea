//! Processes that crash while their hosts keep running.

use std::time::Instant;

use convoke_tests::cluster::{Marks, Testbed, names, rounds};
use convoke_tests::{Network, Node, Status, eventually, figures, lasting, throughout};

/// Asserts that the first eight nodes declared each of `dead` failed exactly once, with a closed
/// port. That distinguishes a crash from a partition.
fn expect_refused(testbed: &Testbed, marks: &Marks, dead: &[String]) {
    for (n, mut verdicts) in testbed.each_since(marks, &(1..=8)) {
        verdicts.retain(|event| event.event == "member_failed");
        verdicts.sort_by(|one, other| one.node.cmp(&other.node));
        let told = verdicts.iter();
        let told = told.map(|event| (event.node.as_deref(), event.refused));
        let right = told.eq(dead.iter().map(|name| (Some(name.as_str()), Some(true))));
        assert!(right, "{} saw {verdicts:#?}", Network::name(n));
    }
}

#[test]
fn four_killed_at_once_are_a_crash_and_no_partition() {
    let mut testbed = Testbed::new();
    let mut known = Vec::new();
    for _ in 0..rounds() {
        testbed.wait_until_not_overloaded();
        let marks = testbed.mark();
        Node::kill_together(&mut testbed.nodes[8..]);
        let killed = Instant::now();
        let (living, dead) = (names(1..=8), names(9..=12));
        let never_a_partition = |seen: &Status| {
            let seen = testbed.excusing_overload(seen.clone());
            assert!(
                seen.cluster.partition.is_none() && seen.cluster.quorum,
                "{seen:#?}"
            );
        };
        eventually("the four are failed, and the rest have quorum", || {
            testbed.nodes[..8].iter().try_for_each(|node| {
                let seen = node.status()?;
                never_a_partition(&seen);
                let known = seen.stopped_nodes == dead
                    && seen.running_nodes == living
                    && seen.cluster.quorum;
                known.ok_or_else(|| format!("{seen:#?}"))
            })
        });
        known.push(killed.elapsed());
        throughout("no partition is seen", lasting(5, 10), || {
            for node in &testbed.nodes[..8] {
                never_a_partition(&node.status()?);
            }
            Ok(())
        });
        expect_refused(&testbed, &marks, &dead);
        for node in &mut testbed.nodes[8..] {
            node.restart();
        }
        testbed.wait_until_one(Instant::now());
        testbed.expect_no_partition(&(1..=8), &marks);
        testbed.expect_none_failed_among(&(1..=8), &marks);
    }
    figures::tell("four of twelve killed: known to all", &known);
}
