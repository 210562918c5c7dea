//! Name ownership, with real processes: a name that moves to a new address, an address that a new
//! name takes over, and two processes with the same name.

use std::time::Duration;

use convoke_tests::{Fleet, Launch, Node, eventually, throughout};

use crate::monitoring::advice::operator::run_printed;

/// A gossip address on the fleet's `n`-th host, with a port that no node name implies.
fn elsewhere(fleet: &Fleet, n: u8) -> String {
    format!("{}:4999", fleet.address(n))
}

/// Makes a node listen at another address than its name implies, like a rescheduled pod.
fn moved(launch: Launch, fleet: &Fleet, n: u8) -> Launch {
    launch.env("CONVOKE_NODE_LISTEN", elsewhere(fleet, n)).env(
        "CONVOKE_NODE_RPC_LISTEN",
        format!("{}:5999", fleet.address(n)),
    )
}

#[track_caller]
fn wait_until_found_at(observers: &[&Node], name: &str, address: &str) {
    eventually(&format!("{name} is found at {address}"), || {
        for observer in observers {
            let seen = observer.status()?;
            let member = seen.member(name).filter(|member| member.state == "alive");
            if member.is_none_or(|member| member.address != address) {
                return Err(format!("{seen:#?}"));
            }
        }
        Ok(())
    });
}

/// Waits until a node has left `cluster` and is alone, then checks that it stays so for a while.
#[track_caller]
fn wait_until_apart(node: &Node, cluster: &str) {
    wait_until_alone(node, |id| id != cluster);
}

fn wait_until_alone(node: &Node, is_expected_id: impl Fn(&str) -> bool) {
    let alone = || {
        let seen = node.status()?;
        let alone = seen.running_nodes == [node.name.as_str()] && seen.stopped_nodes.is_empty();
        if alone && is_expected_id(&seen.cluster.id) {
            Ok(())
        } else {
            Err(format!("{seen:#?}"))
        }
    };
    eventually(&format!("{} goes on alone", node.name), alone);
    throughout("it stays alone", Duration::from_secs(4), alone);
}

fn incarnation(observer: &Node, name: &str) -> u64 {
    let seen = observer.view();
    seen.member(name).expect("a member").incarnation
}

#[test]
fn a_name_that_crashed_comes_back_at_a_new_address_with_its_data_directory() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(4);
    let (name, cluster) = (members[3].name.clone(), members[0].view().cluster.id);
    let mut before = incarnation(&members[0], &name);
    // The node first moves while the others still see it as alive, then after they saw it fail.
    for (host, dead) in [(30, false), (31, true)] {
        members[3].kill();
        if dead {
            for other in &members[..3] {
                other.wait_for_state(&name, "failed");
            }
        }
        members[3].restart_as(|launch| moved(launch, &fleet, host));
        let all: Vec<&Node> = members.iter().collect();
        wait_until_found_at(&all, &name, &elsewhere(&fleet, host));
        Node::wait_until_one(&all);
        let after = incarnation(&members[0], &name);
        assert!(after > before, "{after} after {before}");
        assert_eq!(members[3].view().cluster.id, cluster);
        before = after;
    }
}

#[test]
fn a_name_that_crashed_is_taken_over_at_a_new_address_without_its_data_directory() {
    let fleet = Fleet::new();
    let seed = fleet.name(1);
    let launch = |n| {
        let launch = fleet.launch(n);
        let launch = launch.args(&["--discovery", "static", "--seed", &seed]);
        launch.env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms")
    };
    let mut members: Vec<Node> = (1..=4).map(|n| launch(n).start()).collect();
    Node::wait_until_one(&members.iter().collect::<Vec<_>>());
    let name = members[3].name.clone();
    let before = incarnation(&members[0], &name);

    // A new pod with the same name and an empty disk joins through discovery alone.
    members[3].kill();
    let pod = launch(4).at_home_with_secret("pod");
    members[3] = moved(pod, &fleet, 30).start();
    let all: Vec<&Node> = members.iter().collect();
    wait_until_found_at(&all, &name, &elsewhere(&fleet, 30));
    Node::wait_until_one(&all);
    assert!(incarnation(&members[0], &name) > before);
}

#[test]
fn a_new_name_can_take_an_address_and_its_former_owner_can_return_elsewhere() {
    let fleet = Fleet::new();
    let mut members = fleet.start_cluster(4);
    let mut former = members.pop().expect("four members");
    let place = format!("{}:4374", fleet.address(4));
    former.kill();

    let tenant = fleet.launch(9).env("CONVOKE_NODE_LISTEN", &place);
    let rpc = format!("{}:5374", fleet.address(4));
    let tenant = tenant.env("CONVOKE_NODE_RPC_LISTEN", rpc).start();
    tenant.join(&members[0].name);
    members.push(tenant);
    let all: Vec<&Node> = members.iter().collect();
    wait_until_found_at(&all, &members[3].name, &place);
    // The new node at that address must not make the former one look alive.
    for member in &members {
        member.wait_for_state(&former.name, "failed");
    }
    Node::wait_until_one(&all);
    for member in &members {
        let failed = member.events_of("member_failed", &members[3].name);
        assert!(failed.is_empty(), "{failed:?}");
    }

    former.restart_as(|launch| moved(launch, &fleet, 30));
    members.push(former);
    let all: Vec<&Node> = members.iter().collect();
    wait_until_found_at(&all, &members[4].name, &elsewhere(&fleet, 30));
    wait_until_found_at(&all, &members[3].name, &place);
    Node::wait_until_one(&all);
}

#[test]
fn a_merge_with_a_duplicate_name_leaves_the_younger_process_alone() {
    let fleet = Fleet::new();
    let found = |launch: Launch, seeds: &[&str]| {
        let mut launch = launch.args(&["--discovery", "static"]);
        for seed in seeds {
            launch = launch.args(&["--seed", seed]);
        }
        launch.env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms")
    };
    // Two groups that do not know each other. Both have a process with the name of node 3, and the
    // younger of those processes is in the larger group.
    let one = [1, 3].map(|n| found(fleet.launch(n), &[&fleet.name(1)]).start());
    Node::wait_until_one(&[&one[0], &one[1]]);
    // The group that votes first is the older cluster, and the other one moves.
    eventually("the first group has an identity", || {
        let cluster = one[0].status()?.cluster;
        cluster.identity.ok_or("it has not voted".to_owned())
    });
    let twin = moved(fleet.launch(3).at_home_with_secret("elsewhere"), &fleet, 30);
    let twin = found(twin, &[&fleet.name(4)]).start();
    let mut four = found(fleet.launch(4), &[&elsewhere(&fleet, 30)]).start();
    let five = found(fleet.launch(5), &[&fleet.name(4)]).start();
    Node::wait_until_one(&[&twin, &four, &five]);
    let cluster = one[0].view().cluster.id;
    assert_eq!(twin.view().cluster.id, cluster, "the groups share an id");

    // One node learns of the other group.
    assert_eq!(four.terminate().0, Some(0));
    four.restart_as(|launch| launch.args(&["--seed", &fleet.name(1)]));

    let place = format!("{}:4373", fleet.address(3));
    let merged = [&one[0], &one[1], &four, &five];
    Node::wait_until_one(&merged);
    wait_until_found_at(&merged, &one[1].name, &place);
    assert_eq!(one[1].view().cluster.id, cluster, "the older process stays");
    twin.wait_for_log(&[&place]);
    wait_until_alone(&twin, |_| true);
    assert!(!twin.log().contains("force-leave"), "{}", twin.log());
    if twin.view().cluster.id == cluster {
        // It has followed node 4 so late that it was refused, and never had to give up the name.
        twin.wait_for_log(&["another process at", "has this node's name"]);
        return;
    }
    twin.wait_for_log(&["name conflict: another process"]);
    // A node that had the younger process in its member list can report the conflict.
    let why = four.convoke(&["why", one[1].name.as_str()]);
    let told = format!("saw another process at {place} take over the name");
    assert!(why.stdout.contains(&told), "{why:#?}");
}

#[test]
fn a_paused_node_does_not_get_its_name_back_after_a_takeover() {
    let fleet = Fleet::new();
    let members = fleet.start_cluster(4);
    let (name, cluster) = (members[3].name.clone(), members[0].view().cluster.id);
    members[3].freeze();
    for other in &members[..3] {
        other.wait_for_state(&name, "failed");
    }
    let newcomer = fleet.launch(4).at_home_with_secret("elsewhere");
    let newcomer = moved(newcomer, &fleet, 30).start();
    newcomer.join(&members[0].name);
    Node::wait_until_one(&[&members[0], &members[1], &members[2], &newcomer]);

    members[3].thaw();
    wait_until_apart(&members[3], &cluster);
    let all = [&members[0], &members[1], &members[2], &newcomer];
    wait_until_found_at(&all, &name, &elsewhere(&fleet, 30));
    Node::wait_until_one(&all);
    assert_eq!(newcomer.view().cluster.id, cluster);
}

fn replacement_manual(name: &str, member: &str) -> String {
    let page = include_str!("../../../../cli/docs/members.md");
    let (_, section) = page
        .split_once("## Replace an unreachable host")
        .expect("the section exists");
    section.replace("NAME", name).replace("MEMBER", member)
}

#[test]
fn a_successor_keeps_the_name_of_a_host_that_was_removed_first() {
    let fleet = Fleet::new();
    let seed = fleet.name(1);
    let launch = |n| fleet.launch(n).args(&["--seed", &seed]);
    let members: Vec<_> = (1..=3).map(|n| launch(n).start()).collect();
    Node::wait_until_voters(&members);
    let old = &members[2];
    old.freeze();
    let manual = replacement_manual(&old.name, &seed);
    run_printed(&members[0], &manual, "convoke cluster force-leave");
    let successor = moved(launch(3).at_home_with_secret("pod"), &fleet, 30).start();
    run_printed(&successor, &manual, "convoke health");

    old.thaw();
    old.wait_for_status_line(&["withdrawn:"]);
    let all = [&members[0], &members[1], &successor];
    wait_until_found_at(&all, &old.name, &elsewhere(&fleet, 30));
    Node::wait_until_one(&all);
}
