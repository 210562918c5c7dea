//! Force-leave in difficult cases: the removed node returns, the nodes that know of the removal
//! restart, or no other member is reachable.

use std::time::Duration;

use convoke_tests::{Fleet, Node, eventually, throughout};

/// Kills the last member, and waits until the others have marked it failed.
#[track_caller]
fn lose_the_last(members: &mut Vec<Node>) -> Node {
    let mut dead = members.pop().expect("a cluster has members");
    dead.kill();
    for member in members.iter() {
        member.wait_for_state(&dead.name, "failed");
    }
    dead
}

#[track_caller]
fn remove(by: &Node, name: &str) {
    by.convoke(&["cluster", "force-leave", name]).expect_code(0);
}

/// Waits until none of these nodes lists `name`, and asserts that it stays so for 4 s.
#[track_caller]
fn expect_gone(nodes: &[Node], name: &str) {
    let gone = || {
        for node in nodes {
            let seen = node.status()?;
            if seen.member(name).is_some() {
                return Err(format!("{seen:#?}"));
            }
        }
        Ok(())
    };
    eventually(&format!("{name} is gone"), gone);
    throughout("it stays out", Duration::from_secs(4), gone);
}

/// Waits until a removed node is alone in a cluster other than `cluster`.
#[track_caller]
fn wait_until_apart(node: &Node, cluster: &str) {
    let what = format!(
        "{} learns that it was removed, and goes on alone",
        node.name
    );
    eventually(&what, || {
        let seen = node.status()?;
        let alone = seen.running_nodes == [node.name.as_str()] && seen.stopped_nodes.is_empty();
        if alone && seen.cluster.id != cluster {
            Ok(())
        } else {
            Err(format!("{seen:#?}"))
        }
    });
    node.wait_for_log(&["removed from its cluster"]);
}

#[test]
fn a_node_learns_of_its_removal_when_only_tombstones_remain() {
    let fleet = Fleet::new();
    let hasty = |n| fleet.launch(n).env("CONVOKE_CLUSTER_AUTOCLEAN", "2s");
    let mut members: Vec<Node> = (1..=4).map(|n| hasty(n).start()).collect();
    for node in &members[1..] {
        node.join(&members[0].name);
    }
    Node::wait_until_one(&members.iter().collect::<Vec<_>>());
    let cluster = members[0].view().cluster.id;
    let mut dead = lose_the_last(&mut members);
    remove(&members[1], &dead.name);

    // Simulate weeks of operation: autoclean passes, and every node that knows of the removal
    // restarts in turn, starting with the one that executed it.
    expect_gone(&members, &dead.name);
    for n in [1, 0, 2] {
        members[n].kill();
        members[n].restart();
        Node::wait_until_one(&members.iter().collect::<Vec<_>>());
    }

    dead.restart();
    wait_until_apart(&dead, &cluster);
    expect_gone(&members, &dead.name);
    Node::wait_until_one(&members.iter().collect::<Vec<_>>());

    // Another restart does not readmit it, but an explicit join does.
    assert_eq!(dead.terminate().0, Some(0));
    dead.restart();
    expect_gone(&members, &dead.name);
    dead.join(&members[2].name);
    members.push(dead);
    Node::wait_until_one(&members.iter().collect::<Vec<_>>());
}

#[test]
fn a_removal_outlives_a_power_cut_that_follows_the_command_at_once() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(3);
    let cluster = members[0].view().cluster.id;
    let mut dead = lose_the_last(&mut members);
    remove(&members[0], &dead.name);
    Node::kill_together(&mut members);
    // Restart only the remover. The removal was on its disk when the command returned.
    members[0].restart();
    dead.restart();
    wait_until_apart(&dead, &cluster);
    members[1].restart();
    expect_gone(&members, &dead.name);
    Node::wait_until_one(&members.iter().collect::<Vec<_>>());
}

#[test]
fn a_node_that_was_removed_while_paused_learns_it_when_it_resumes() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(4);
    let cluster = members[0].view().cluster.id;
    let sleeper = members.pop().expect("four members");
    sleeper.freeze();
    // Remove the paused node while the others still list it as alive.
    remove(&members[2], &sleeper.name);
    let gone = || {
        members
            .iter()
            .all(|m| m.view().member(&sleeper.name).is_none())
    };
    eventually("it is removed everywhere", || {
        gone().ok_or_else(String::new)
    });
    sleeper.thaw();
    wait_until_apart(&sleeper, &cluster);
    expect_gone(&members, &sleeper.name);
}

/// Starts a new process with the name of node 4 on another machine, and joins it to the cluster.
/// Returns its address.
fn add_heir(fleet: &Fleet, members: &mut Vec<Node>) -> String {
    let elsewhere = fleet.address(30);
    let place = format!("{elsewhere}:4999");
    let heir = fleet
        .launch(4)
        .at_home_with_secret("heir")
        .env("CONVOKE_NODE_LISTEN", &place)
        .env("CONVOKE_NODE_RPC_LISTEN", format!("{elsewhere}:5999"))
        .start();
    heir.join(&members[1].name);
    members.push(heir);
    Node::wait_until_one(&members.iter().collect::<Vec<_>>());
    place
}

#[track_caller]
fn expect_heir_stays(members: &[Node], place: &str, cluster: &str) {
    let heir = members.last().expect("it is a member");
    throughout("the new node stays in", Duration::from_secs(4), || {
        for member in members {
            let seen = member.status()?;
            let held = seen.member(&heir.name);
            let held = held.filter(|held| seen.running_nodes.contains(&held.name));
            if held.is_none_or(|held| held.address != place) || seen.cluster.id != cluster {
                return Err(format!("{seen:#?}"));
            }
        }
        Ok(())
    });
}

#[test]
fn a_removed_name_that_was_reused_is_not_given_back_to_a_restarted_node() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(4);
    let cluster = members[0].view().cluster.id;
    let mut dead = lose_the_last(&mut members);
    remove(&members[0], &dead.name);
    let place = add_heir(&fleet, &mut members);
    dead.restart();
    wait_until_apart(&dead, &cluster);
    expect_heir_stays(&members, &place, &cluster);
}

#[test]
fn a_removed_name_that_was_reused_is_not_given_back_to_a_resumed_node() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(4);
    let cluster = members[0].view().cluster.id;
    let sleeper = members.pop().expect("four members");
    sleeper.freeze();
    remove(&members[0], &sleeper.name);
    let place = add_heir(&fleet, &mut members);
    sleeper.thaw();
    wait_until_apart(&sleeper, &cluster);
    expect_heir_stays(&members, &place, &cluster);
}

#[test]
fn a_removal_on_an_isolated_node_says_so_and_reaches_returning_peers() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(3);
    let cluster = members[0].view().cluster.id;
    // A graceful shutdown stores the address book.
    for member in &mut members[..2] {
        assert_eq!(member.terminate().0, Some(0));
    }
    members[2].kill();
    members[0].restart();
    let (missing, rest) = (members[2].name.clone(), members[1].name.clone());
    let removed = members[0].convoke(&["cluster", "force-leave", "--without-quorum", &missing]);
    removed.expect_code(0);
    assert!(
        removed
            .stdout
            .contains("Remove the node from cluster successfully.")
            && removed.stdout.contains("no other member is reachable"),
        "{removed:#?}"
    );

    members[1].restart();
    members[0].wait_for_state(&rest, "alive");
    Node::wait_until_one(&[&members[0], &members[1]]);
    eventually("the restarted peer knows of the removal", || {
        let told = members[1].convoke(&["why", &missing]);
        let heard = told.stdout.contains("learned of its removal");
        heard.ok_or_else(|| format!("{told:#?}"))
    });
    // Kill the remover, so that only the other node can pass on the removal.
    members[0].kill();
    members[2].restart();
    wait_until_apart(&members[2], &cluster);
    expect_gone(&members[1..2], &missing);
}

#[test]
fn a_removal_and_a_leave_right_after_it_both_reach_the_others() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(4);
    let cluster = members[0].view().cluster.id;
    let mut dead = lose_the_last(&mut members);
    let remover = members.pop().expect("three members");
    remove(&remover, &dead.name);
    remover.convoke(&["cluster", "leave"]).expect_code(0);
    expect_gone(&members, &dead.name);
    for member in &members {
        member.wait_for_state(&remover.name, "left");
    }
    dead.restart();
    wait_until_apart(&dead, &cluster);
    expect_gone(&members, &dead.name);
}
