//! Crashes, pauses and restarts in clusters of real processes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use convoke_tests::{Fleet, Node, eventually, figures, rounds, throughout};

fn all_but_last(members: &[Node]) -> &[Node] {
    &members[..members.len() - 1]
}

/// Asserts that no observer has ever reported one of `members` as failed.
#[track_caller]
fn expect_nobody_failed(observers: &[Node], members: &[Node]) {
    for observer in observers {
        let mut failed = observer.events();
        failed.retain(|event| event.event == "member_failed");
        failed.retain(|event| {
            members
                .iter()
                .any(|member| event.node.as_ref() == Some(&member.name))
        });
        assert!(failed.is_empty(), "{} saw {failed:?}", observer.name);
    }
}

#[test]
fn all_seven_others_declare_a_killed_process_failed() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(8);
    let victim = members[7].name.clone();
    members[7].kill();
    for other in all_but_last(&members) {
        other.wait_for_state(&victim, "failed");
    }
    for other in all_but_last(&members) {
        let seen = other.view();
        assert_eq!(seen.stopped_nodes, [victim.as_str()]);
        assert_eq!(seen.running_nodes.len(), 7);
        assert!(
            seen.cluster.quorum && seen.cluster.partition.is_none(),
            "a failure, no partition: {seen:#?}"
        );
    }
    eventually("the survivors agree", || {
        let prints = all_but_last(&members)
            .iter()
            .map(|m| m.status().map(|s| s.cluster.fingerprint));
        let prints = prints.collect::<Result<BTreeSet<_>, _>>()?;
        if prints.len() == 1 {
            Ok(())
        } else {
            Err(format!("{prints:?}"))
        }
    });
    expect_nobody_failed(all_but_last(&members), all_but_last(&members));
}

/// The scenario `a_node_that_pauses_for_two_seconds_is_never_failed` covers the default timeout.
#[test]
fn a_pause_shorter_than_the_suspicion_timeout_is_no_failure() {
    let fleet = Fleet::new();
    let members = Node::start_all((1..=8).map(|n| fleet.launch(n).tolerating_silence()));
    Node::form_cluster(&members);
    members[7].freeze();
    members[7].wait_until_suspected(all_but_last(&members));
    // Long enough for a port check or a crash hint, which do not wait for the timeout.
    throughout("nobody is failed", Duration::from_secs(2), || {
        for other in all_but_last(&members) {
            let seen = other.status()?;
            if !seen.stopped_nodes.is_empty() {
                return Err(format!("{seen:#?}"));
            }
        }
        Ok(())
    });
    members[7].thaw();
    // This also waits until every suspicion is refuted.
    Node::wait_until_one(&members.iter().collect::<Vec<_>>());
    expect_nobody_failed(&members, &members);
}

#[test]
fn a_pause_of_twenty_seconds_is_a_failure_and_the_node_returns_by_itself() {
    let fleet = Fleet::new();
    let members = fleet.start_cluster(8);
    let sleeper = &members[7];
    sleeper.freeze();
    let frozen = Instant::now();
    for other in all_but_last(&members) {
        other.wait_for_state(&sleeper.name, "failed");
    }
    throughout(
        "it stays failed until it wakes",
        Duration::from_secs(20).saturating_sub(frozen.elapsed()),
        || {
            let seen = members[0].status()?;
            if seen.state_of(&sleeper.name) == "failed" {
                Ok(())
            } else {
                Err(format!("{seen:#?}"))
            }
        },
    );
    sleeper.thaw();
    for other in all_but_last(&members) {
        other.wait_for_state(&sleeper.name, "alive");
    }
    Node::wait_until_one(&members.iter().collect::<Vec<_>>());
    // The paused node must not have mistaken its pause for the failure of all others.
    expect_nobody_failed(&members, all_but_last(&members));
}

#[test]
fn a_killed_process_that_restarts_is_seen_with_a_newer_version() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(8);
    let name = members[7].name.clone();
    let mut took = Vec::new();
    for _ in 0..rounds(3, 10) {
        let before = members[0].view();
        let before = before.member(&name).expect("a member").incarnation;
        members[7].kill();
        let killed = Instant::now();
        members[7].restart();
        eventually("all members see the new incarnation", || {
            members.iter().try_for_each(|member| {
                let seen = member.status()?;
                let back = seen
                    .member(&name)
                    .is_some_and(|m| m.incarnation > before && m.state == "alive");
                let right = back && seen.running_nodes.len() == 8;
                right.ok_or_else(|| format!("{seen:#?}"))
            })
        });
        took.push(killed.elapsed());
        Node::wait_until_one(&members.iter().collect::<Vec<_>>());
    }
    figures::tell("killed and restarted: restart known to all", &took);
    expect_nobody_failed(all_but_last(&members), all_but_last(&members));
}

#[test]
fn a_cluster_forms_again_after_all_its_nodes_are_killed() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(4);
    let cluster = members[0].view().cluster.id;
    Node::kill_together(&mut members);
    for member in &mut members {
        member.restart();
    }
    Node::wait_until_one(&members.iter().collect::<Vec<_>>());
    assert_eq!(members[0].view().cluster.id, cluster);
}
