//! A member with discovery adds hosts that run the last release.

use std::thread;
use std::time::Duration;

use convoke_tests::discovering::start_at_once;
use convoke_tests::{Network, Node};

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

fn join(node: &Node, target: &Node) {
    let run = node.convoke(&["cluster", "join", &target.name]);
    assert!(
        run.code == Some(0) || run.stderr.contains("already in the cluster"),
        "{run:#?}"
    );
}
