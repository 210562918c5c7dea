//! Autoclean: failed members are reaped after a time that can be reloaded, and stay reaped.

use std::path::PathBuf;
use std::time::Duration;

use convoke_tests::{Fleet, Launch, Node, eventually, throughout};

use crate::services::elections::Process;

fn file(fleet: &Fleet, n: u8) -> PathBuf {
    fleet.folder().join(format!("convoke{n}.toml"))
}

fn configure(fleet: &Fleet, n: u8, autoclean: &str) {
    let text = format!("[cluster]\nautoclean = \"{autoclean}\"\n");
    std::fs::write(file(fleet, n), text).expect("the fleet's folder is writable");
}

/// Node `n`, with `autoclean` set in a configuration file.
fn launch(fleet: &Fleet, n: u8, autoclean: &str) -> Launch {
    configure(fleet, n, autoclean);
    let file = file(fleet, n).display().to_string();
    fleet.launch(n).args(&["--config", &file])
}

/// Changes `autoclean` on a running node, and waits for the reload.
fn reconfigure(fleet: &Fleet, n: u8, node: &Node, autoclean: &str) {
    configure(fleet, n, autoclean);
    let taken = |node: &Node| node.log().matches("configuration reloaded").count();
    let before = taken(node);
    node.reload();
    eventually("it has read the file again", || {
        (taken(node) > before).ok_or_else(|| node.log())
    });
}

fn one_cluster(nodes: &[Node]) {
    for node in &nodes[1..] {
        node.join(&nodes[0].name);
    }
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    Node::wait_until_voters(nodes);
}

#[test]
fn autoclean_never_keeps_failed_members_until_it_is_reloaded() {
    let fleet = Fleet::new();
    // Only the first starts with `never`. The others get it by a reload.
    let mut nodes: Vec<Node> = (1..=4)
        .map(|n| launch(&fleet, n, if n == 1 { "never" } else { "1s" }).start())
        .collect();
    one_cluster(&nodes);
    let mut victim = nodes.pop().expect("four were started");
    for (n, node) in (1..).zip(&nodes).skip(1) {
        reconfigure(&fleet, n, node, "never");
    }
    victim.kill();
    for node in &nodes {
        node.wait_for_state(&victim.name, "failed");
    }
    throughout("the victim stays listed", Duration::from_secs(6), || {
        nodes.iter().try_for_each(|node| {
            let seen = node.status()?;
            let kept = seen.state_of(&victim.name) == "failed";
            kept.ok_or_else(|| format!("{seen:#?}"))
        })
    });
    for (n, node) in (1..).zip(&nodes) {
        reconfigure(&fleet, n, node, "1s");
    }
    for node in &nodes {
        node.wait_for_state(&victim.name, "unknown");
        let shown = node.convoke(&["members", "--forgotten"]);
        let row = shown.stdout.lines().find(|it| it.starts_with(&victim.name));
        let row: Vec<_> = row.unwrap_or_default().split_whitespace().collect();
        let is_explained = matches!(row[..], [_, _, reaped, _, _, "failed", since] if since.ends_with('Z') && since < reaped);
        assert!(is_explained, "{shown:#?}");
        node.wait_for_status_line(&["Reaped:", "1 failed, 0 left"]);
    }

    let mut monitor = nodes[0].command(&["monitor", "--since", "1h"]);
    let monitor = Process::start(&mut monitor);
    monitor.wait_for("when the agent started");
    monitor.wait_for(&format!("member forgotten    {}", victim.name));
    victim.restart();
    nodes[0].wait_for_state(&victim.name, "alive");
    eventually("the monitor goes on", || {
        let output = monitor.output();
        let (_, later) = output.split_once("member forgotten").unwrap_or_default();
        later
            .contains("member joined")
            .ok_or_else(|| output.clone())
    });
    let status = nodes[0].convoke(&["cluster", "status"]);
    assert!(!status.stdout.contains("Reaped:"), "{status:#?}");
}

#[test]
fn a_paused_node_does_not_resurrect_a_reaped_member_after_all_others_restarted() {
    let fleet = Fleet::new();
    let mut nodes: Vec<Node> = (1..=5).map(|n| launch(&fleet, n, "2s").start()).collect();
    one_cluster(&nodes);
    let (mut victim, sleeper) = (nodes.pop(), nodes.pop());
    let victim = victim.as_mut().expect("five were started");
    let sleeper = sleeper.expect("five were started");
    // Pause this node first, so that it does not learn of the victim's failure.
    sleeper.freeze();
    victim.kill();
    for node in &nodes {
        node.wait_for_state(&victim.name, "unknown");
    }
    for place in 0..nodes.len() {
        assert_eq!(nodes[place].terminate().0, Some(0));
        nodes[place].restart();
        Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    }
    sleeper.thaw();
    eventually("the sleeper is back", || {
        let seen = nodes[0].status()?;
        let back = seen.state_of(&sleeper.name) == "alive";
        back.ok_or_else(|| format!("{seen:#?}"))
    });
    throughout("the victim stays reaped", Duration::from_secs(6), || {
        nodes.iter().try_for_each(|node| {
            let seen = node.status()?;
            let lives = seen.running_nodes.contains(&victim.name);
            (!lives).ok_or_else(|| format!("{seen:#?}"))
        })
    });
    nodes.push(sleeper);
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
}

#[test]
#[ignore = "long: twin is twins::autoclean::a_fleet_that_restarts_as_a_whole_does_not_wait_for_reaped_members"]
fn a_fleet_that_restarts_as_a_whole_does_not_wait_for_reaped_members() {
    let fleet = Fleet::new();
    let mut nodes: Vec<Node> = (1..=5).map(|n| launch(&fleet, n, "1s").start()).collect();
    one_cluster(&nodes);
    // Kill the nodes one at a time, so that the others keep quorum and reap each victim.
    while nodes.len() > 2 {
        let mut victim = nodes.pop().expect("more than two are left");
        victim.kill();
        for node in &nodes {
            node.wait_for_state(&victim.name, "unknown");
        }
        // The third voter keeps its seat.
        if nodes.len() > 2 {
            Node::wait_until_voters(&nodes);
        }
    }
    for node in &mut nodes {
        assert_eq!(node.terminate().0, Some(0));
    }
    nodes.iter_mut().for_each(Node::restart);
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    eventually("they have quorum", || {
        nodes.iter().try_for_each(|node| {
            let seen = node.status()?;
            let has = seen.cluster.quorum;
            has.ok_or_else(|| format!("{seen:#?}"))
        })
    });
}
