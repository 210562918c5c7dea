//! A member with discovery adds hosts that run the last release, and each release's commands work with
//! the other's agents.

use std::thread;
use std::time::Duration;

use convoke_tests::discovering::start_at_once;
use convoke_tests::{Fleet, Network, Node, run};

use super::rolling::released_binary;
use crate::services::{output, wait_for_output};

/// Long enough for the requests of two commands to cross.
const DELAY: Duration = Duration::from_millis(100);

#[test]
fn a_released_host_is_added_even_if_it_runs_the_opposite_join() {
    let network = Network::new(5);
    let released = released_binary();
    let seeds = [1, 2].map(Network::name).join(",");
    let launches = [1, 2].map(|n| network.launch(n).args(&["--seed", &seeds]));
    let mut nodes = start_at_once(launches.into());
    Node::wait_until_voters(&nodes);
    output(&nodes[0], &["kv", "put", "db", "production"]);
    let id = nodes[0].view().cluster.id;
    let mut delays = Vec::new();
    // Of two nodes that join each other, the one with the lower cluster ID expects the other to come.
    for (n, crosses, is_low) in [(3, true, true), (4, true, false), (5, false, true)] {
        delays.push(network.delay(n, DELAY, DELAY));
        let mut host = network.launch(n).binary(Some(&released)).start();
        while (host.view().cluster.id < id) != is_low {
            host.kill();
            std::fs::remove_dir_all(host.data_dir()).unwrap();
            host.restart();
        }
        thread::scope(|scope| {
            if crosses {
                scope.spawn(|| join(&host, &nodes[0]));
            }
            join(&nodes[0], &host);
        });
        wait_for_output(&host, &["kv", "get", "db"], "production");
        assert_eq!(host.view().cluster.id, id);
        nodes.push(host);
        Node::wait_until_voters(&nodes);
    }
}

#[test]
fn a_list_of_targets_ends_at_the_same_refusals_with_the_other_release() {
    let released = released_binary();
    for (agent, command) in [(Some(&*released), None), (None, Some(&*released))] {
        let fleet = Fleet::new();
        let seeds = [1, 2].map(|n| fleet.name(n)).join(",");
        let members = start_at_once(
            [1, 2]
                .map(|n| fleet.launch(n).binary(agent).args(&["--seed", &seeds]))
                .into(),
        );
        Node::wait_until_voters(&members);
        let [tried, empty] = [3, 4].map(|n| fleet.start(n));
        for node in [&members[0], &tried] {
            output(node, &["kv", "put", "db", &node.name]);
        }
        let refusals = [
            (&members[1], "already in the cluster"),
            (&tried, "keys at risk"),
        ];
        for (first, reason) in refusals {
            let args = [
                "--node",
                &members[0].name,
                "cluster",
                "join",
                &first.name,
                &empty.name,
            ];
            run(&mut fleet.launch(1).binary(command).command(&args))
                .expect_code(1)
                .expect_complaint(&[reason]);
            empty.expect_alone();
        }
    }
}

fn join(node: &Node, target: &Node) {
    let run = node.convoke(&["cluster", "join", &target.name]);
    assert!(
        run.code == Some(0) || run.stderr.contains("already in the cluster"),
        "{run:#?}"
    );
}
