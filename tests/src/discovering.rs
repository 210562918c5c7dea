//! Test steps that all discovery strategies share. The nodes form clusters without a join command.

use std::time::{Duration, Instant};

use crate::figures::tell;
use crate::fleet::Launch;
use crate::node::Node;
use crate::wait::{eventually, throughout};

/// Starts the nodes at once and waits until they are one cluster.
pub fn start_at_once(launches: Vec<Launch>) -> Vec<Node> {
    let nodes = Node::start_all(launches.into_iter());
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    nodes
}

/// Like [`start_at_once`], and reports the time taken.
pub fn start_and_tell(what: &str, launches: Vec<Launch>) -> Vec<Node> {
    let began = Instant::now();
    let nodes = start_at_once(launches);
    let what = format!("{what}: from the start until one cluster");
    tell(&what, &[began.elapsed()]);
    nodes
}

/// Starts one more node, and waits until all are one cluster.
pub fn start_another(nodes: &mut Vec<Node>, launch: Launch) {
    nodes.push(launch.start());
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
}

/// Starts a new cluster `rounds` times, with all of its nodes at once, and reports the times.
pub fn start_in_rounds(what: &str, rounds: usize, mut launches: impl FnMut() -> Vec<Launch>) {
    let mut times = Vec::new();
    for _ in 0..rounds {
        let launches = launches();
        let began = Instant::now();
        let nodes = Node::start_all(launches.into_iter());
        Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
        times.push(began.elapsed());
    }
    tell(&format!("{what}: from the start until one cluster"), &times);
}

/// Asserts for `span` that every node lists all `nodes` as running, and none as failed.
pub fn stay_whole(nodes: &[Node], span: Duration) {
    throughout("the cluster is whole", span, || {
        for node in nodes {
            let seen = node.status()?;
            if seen.running_nodes.len() != nodes.len() || !seen.stopped_nodes.is_empty() {
                return Err(format!("{seen:#?}"));
            }
        }
        Ok(())
    });
}

/// Kills all nodes, deletes the data of every second node, and restarts them. Waits until they are
/// one cluster again.
pub fn die_and_find_each_other_again(nodes: &mut [Node]) {
    for node in nodes.iter_mut() {
        node.kill();
    }
    for (n, node) in nodes.iter_mut().enumerate() {
        if n % 2 == 0 {
            std::fs::remove_dir_all(node.data_dir()).expect("the folder is the test's");
        }
        node.restart();
    }
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
}

/// Makes the last node leave. Asserts that it stays alone for `span` although its peers are
/// discoverable, and that it rejoins once its discovery is enabled again.
pub fn leave_and_stay_left(nodes: &[Node], strategy: &str, span: Duration) {
    let (left, rest) = nodes.split_last().expect("there are nodes");
    let run = left.convoke(&["cluster", "leave"]);
    run.expect_code(0);
    let said = format!("Discovery ({strategy}) is stopped");
    assert!(run.stdout.contains(&said), "{run:#?}");
    Node::wait_until_one(&rest.iter().collect::<Vec<_>>());
    throughout("the node that left stays alone", span, || {
        left.expect_alone();
        for node in rest {
            let seen = node.status()?;
            if seen.running_nodes.len() != rest.len() {
                return Err(format!("{seen:#?}"));
            }
        }
        Ok(())
    });
    let run = left.convoke(&["cluster", "discovery", "enable"]);
    run.expect_code(0);
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
}

/// Waits until each cluster has formed, and asserts for `span` that they stay separate.
pub fn never_meet(clusters: &[Vec<Node>], span: Duration) {
    for cluster in clusters {
        Node::wait_until_one(&cluster.iter().collect::<Vec<_>>());
    }
    throughout("the clusters do not meet", span, || {
        for cluster in clusters {
            for node in cluster {
                let seen = node.status()?;
                let known: Vec<&str> = seen.members.iter().map(|m| m.name.as_str()).collect();
                let own = known
                    .iter()
                    .all(|name| cluster.iter().any(|n| n.name == *name));
                if !own || seen.running_nodes.len() != cluster.len() {
                    return Err(format!("{seen:#?}"));
                }
            }
        }
        Ok(())
    });
}

/// Waits until a node logs a discovery failure, and returns that line.
pub fn wait_for_trouble(node: &Node) -> String {
    eventually("discovery fails", || {
        let log = node.log();
        let line = log.lines().find(|line| line.contains("discovery failed"));
        line.map(str::to_owned).ok_or(log.clone())
    })
}

/// The number of members that keep running their strategy.
pub const LOOKOUTS: usize = 32;

/// Waits until all but [`LOOKOUTS`] of the nodes say that their discovery rests, and returns their names.
pub fn wait_until_resting(nodes: &[Node]) -> Vec<String> {
    eventually("discovery rests", || {
        let rests = |node: &&Node| {
            node.convoke(&["cluster", "status"])
                .stdout
                .contains("resting")
        };
        let resting = Vec::from_iter(nodes.iter().filter(rests).map(|node| node.name.clone()));
        match resting.len() == nodes.len().saturating_sub(LOOKOUTS) {
            true => Ok(resting),
            false => Err(format!("{resting:?}")),
        }
    })
}
