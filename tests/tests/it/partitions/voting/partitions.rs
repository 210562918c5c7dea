//! Partitions combined with autoclean, restarts and pauses.

use convoke_tests::{Cut, Launch, Network, Node};

use super::support::{
    all, is_down, keep_majority, lacks_quorum, observe, reaping, serves, short_timers, wait,
    wait_until_settled,
};

fn start(hosts: u8, configure: fn(Launch) -> Launch) -> (Network, Vec<Node>) {
    let network = Network::new(hosts);
    let nodes = network.start_cluster_as(configure);
    wait_until_settled(&nodes);
    (network, nodes)
}

fn expect_one_side(winners: &[Node], losers: &[Node]) {
    wait("the losing side is down", losers, is_down);
    wait("the winning side serves", winners, serves);
    observe("exactly one side serves", || {
        all(losers, |status| is_down(status) && lacks_quorum(status))?;
        all(winners, serves)
    });
}

#[test]
#[ignore = "long: twin is twins::voting::a_partition_that_grows_slower_than_autoclean_leaves_one_quorum"]
fn a_partition_that_grows_slower_than_autoclean_leaves_one_quorum() {
    let (network, nodes) = start(5, reaping);
    for last in [4, 3, 2] {
        network.cut(&Cut::sides(&[1..=last, last + 1..=5]));
        let size = usize::from(last);
        wait("the side has reaped the others", &nodes[..size], |status| {
            serves(status)
                && status.members.len() == size
                && status.cluster.voting.voters == size.max(3)
        });
    }
    expect_one_side(&nodes[..2], &nodes[2..]);
    network.mend();
    wait_until_settled(&nodes);
}

#[test]
fn a_firewall_that_rejects_downs_the_minority() {
    let (network, nodes) = start(5, keep_majority);
    for host in 1..=5 {
        // Turn off ICMP rate limiting, which would make the firewall seem to drop packets silently.
        let mut unlimit = std::process::Command::new("sh");
        unlimit.args(["-c", "echo 0 > /proc/sys/net/ipv4/icmp_ratemask"]);
        unlimit.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        convoke_tests::run(&mut network.host(host).wrap(&unlimit)).expect_code(0);
    }
    for host in 1..=5 {
        let [first, last] = if host <= 3 { [4, 5] } else { [1, 3] }.map(Network::address);
        network.host(host).firewall(&format!(
            "table inet partition {{
                chain input {{
                    type filter hook input priority 0;
                    ip saddr {first}-{last} meta l4proto udp reject
                }}
            }}\n"
        ));
    }
    expect_one_side(&nodes[..3], &nodes[3..]);
}

#[test]
#[ignore = "long: twin is twins::voting::a_minority_that_crashes_just_after_the_joins_restarts_without_quorum"]
fn a_minority_that_crashes_just_after_the_joins_restarts_without_quorum() {
    let (network, mut nodes) = start(5, keep_majority);
    let (minority, majority) = nodes.split_at_mut(2);
    Node::kill_together(&mut *minority);
    network.cut(&Cut::sides(&[1..=2, 3..=5]));
    minority.iter_mut().for_each(Node::restart);
    observe("the minority has no quorum", || all(minority, lacks_quorum));
    wait("the minority is down", minority, is_down);
    wait("the majority serves", majority, serves);
    network.mend();
    wait_until_settled(&nodes);
}

#[test]
#[ignore = "long: twin is twins::voting::restarting_the_oldest_node_does_not_down_the_side_that_won"]
fn restarting_the_oldest_node_does_not_down_the_side_that_won() {
    let network = Network::new(5);
    let start = |host| {
        short_timers(network.launch(host))
            .env("CONVOKE_CLUSTER_SPLIT_BRAIN", "keep-oldest")
            .env("CONVOKE_CLUSTER_QUORUM", "none")
            .start()
    };
    // Start the nodes in this order, so that the second oldest is on the losing side.
    let mut nodes = [1, 4, 2, 3, 5].map(start);
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    for node in &nodes[1..] {
        node.join(&nodes[0].name);
    }
    wait_until_settled(&nodes);
    network.cut(&Cut::sides(&[1..=3, 4..=5]));
    let (winners, losers) = nodes.split_at_mut(3);
    wait("the side without the oldest is down", losers, is_down);
    assert_eq!(winners[0].terminate().0, Some(0));
    winners[0].restart();
    Node::wait_until_one(&winners.iter().collect::<Vec<_>>());
    observe("the same side stays up", || {
        all(winners, serves).and(all(losers, is_down))
    });
}

#[test]
fn a_node_that_resumes_behind_a_partition_is_never_ready() {
    let (network, nodes) = start(3, reaping);
    let paused = &nodes[2];
    paused.freeze();
    wait("the others have reaped it", &nodes[..2], |status| {
        serves(status) && status.cluster.size == 2 && status.stopped_nodes.is_empty()
    });
    network.cut(&Cut::sides(&[1..=2, 3..=3]));
    paused.thaw();
    observe("the resumed node is not ready", || match paused.ready() {
        Err(answer) if answer.contains("503") => all(&nodes[2..], lacks_quorum),
        other => Err(format!("{other:?}")),
    });
    network.mend();
    wait_until_settled(&nodes);
}
