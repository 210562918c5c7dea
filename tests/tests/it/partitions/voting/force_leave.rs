//! Removing voters: by a vote if the node has quorum, and by the operator's assertion after the
//! loss of a majority.

use convoke_tests::{Cut, Fleet, Network, Node};

use super::support::{
    all, is_down, lacks_quorum, observe, reaping, serves, wait, wait_for_explanation,
    wait_until_settled,
};

/// Starts five nodes and kills all but two.
fn lose_majority(fleet: &Fleet) -> Vec<Node> {
    let start = |n| {
        reaping(fleet.launch(n))
            .args(&["--seed", &fleet.name(1)])
            .start()
    };
    let mut nodes: Vec<_> = (1..=5).map(start).collect();
    wait_until_settled(&nodes);
    Node::kill_together(&mut nodes.split_off(2));
    wait("the survivors are down", &nodes, is_down);
    nodes
}

fn recover(fleet: &Fleet, survivors: &[Node]) {
    let lost = [3, 4, 5].map(|n| fleet.name(n));
    wait_for_explanation(
        &survivors[0],
        &[&lost.join(", "), "cluster force-leave --without-quorum"],
    );
    wait("the lost voters are listed", survivors, |status| {
        status.cluster.voting.unreachable == lost
    });
    let epoch = || survivors[0].view().cluster.voting.epoch;
    let before = epoch();
    for name in &lost[..2] {
        let run = survivors[0].convoke(&["cluster", "force-leave", "--without-quorum", name]);
        assert!(run.stdout.contains("Only in that case"), "{}", run.stdout);
        run.expect_code(0);
    }
    // Two of the remaining three are a quorum, so the third needs no assertion.
    wait("quorum is back", survivors, serves);
    (survivors[0].convoke(&["cluster", "force-leave", &lost[2]])).expect_code(0);
    wait_until_settled(survivors);
    assert!(epoch() > before);
}

#[test]
fn force_leave_restores_quorum_only_with_the_assertion() {
    let fleet = Fleet::new();
    let survivors = lose_majority(&fleet);
    let lost = [3, 4, 5].map(|n| fleet.name(n));
    wait("the lost voters are listed", &survivors, |status| {
        status.cluster.voting.unreachable == lost
    });
    for count in [1, 3] {
        let names: Vec<_> = lost[..count].iter().map(String::as_str).collect();
        let run = survivors[0].convoke(&[&["cluster", "force-leave"], &names[..]].concat());
        let command = format!(
            "`convoke cluster force-leave --without-quorum {}`",
            names.join(" ")
        );
        assert_eq!(run.stderr.matches(&command).count(), 1, "{}", run.stderr);
        run.expect_code(1).expect_complaint(&["nobody was removed"]);
    }
    survivors[0].wait_for_log(&["force-leave", r#"result="outvoted""#]);
    recover(&fleet, &survivors);
    survivors[0].wait_for_log(&[r#"action="force-leave --without-quorum""#]);
}

#[test]
fn force_leave_accepts_a_voter_that_is_not_in_the_member_list() {
    let fleet = Fleet::new();
    let mut survivors = lose_majority(&fleet);
    Node::kill_together(&mut survivors);
    survivors.iter_mut().for_each(Node::restart);
    assert_eq!(survivors[0].view().state_of(&fleet.name(3)), "unknown");
    recover(&fleet, &survivors);
}

#[test]
#[ignore = "long: twin is twins::voting::force_leave_on_a_node_that_has_not_noticed_a_cut_is_not_confirmed"]
fn force_leave_on_a_node_that_has_not_noticed_a_cut_is_not_confirmed() {
    let network = Network::new(5);
    // The node must still have quorum when the commands reach it.
    let nodes =
        network.start_cluster_as(|launch| launch.env("CONVOKE_DETECTOR_SUSPICION_MIN", "8s"));
    wait_until_settled(&nodes);
    network.cut(&Cut::sides(&[1..=2, 3..=5]));
    std::thread::scope(|scope| {
        for removed in &nodes[3..] {
            scope.spawn(|| {
                let run = nodes[0].convoke(&["cluster", "force-leave", &removed.name]);
                assert!(run.stderr.contains("did not confirm"), "{}", run.stderr);
                run.expect_code(1);
            });
        }
    });
    wait("the minority loses quorum", &nodes[..2], lacks_quorum);
    observe("only the majority serves", || {
        all(&nodes[..2], lacks_quorum)?;
        all(&nodes[2..], serves)
    });
    network.mend();
    wait_until_settled(&nodes);
}
