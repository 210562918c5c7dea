//! Short timers, and the conditions that the voting tests wait for.

use std::time::Duration;

use convoke_tests::{Fleet, Launch, Node, Status, eventually, throughout};

use crate::services::{output, wait_for_output};

/// Longer than `stable_after` and `autoclean` together.
const OBSERVATION: Duration = Duration::from_secs(8);

pub(crate) fn short_timers(launch: Launch) -> Launch {
    launch
        .env("CONVOKE_DETECTOR_SUSPICION_MIN", "2s")
        .env("CONVOKE_DETECTOR_SUSPICION_MAX", "5s")
        .env("CONVOKE_CLUSTER_STABLE_AFTER", "5s")
        .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms")
}

pub(crate) fn keep_majority(launch: Launch) -> Launch {
    short_timers(launch).env("CONVOKE_CLUSTER_SPLIT_BRAIN", "keep-majority")
}

pub(crate) fn reaping(launch: Launch) -> Launch {
    keep_majority(launch).env("CONVOKE_CLUSTER_AUTOCLEAN", "2s")
}

pub(crate) fn with_seeds(launch: Launch, fleet: &Fleet, seeds: &[u8]) -> Launch {
    seeds.iter().fold(launch, |launch, &n| {
        launch.args(&["--seed", &fleet.name(n)])
    })
}

/// Asserts that none of these processes has ever lost quorum or gone down.
pub(crate) fn expect_no_lapse(nodes: &[Node]) {
    for node in nodes {
        let mut events = node.events();
        events.retain(|event| ["quorum_lost", "downed"].contains(&event.event.as_str()));
        assert!(events.is_empty(), "{}: {events:?}", node.name);
    }
}

pub(crate) fn serves(status: &Status) -> bool {
    status.cluster.quorum && !is_down(status)
}

pub(crate) fn lacks_quorum(status: &Status) -> bool {
    !status.cluster.quorum
}

pub(crate) fn is_down(status: &Status) -> bool {
    status.cluster.down.is_some()
}

pub(crate) fn all(nodes: &[Node], holds: impl Fn(&Status) -> bool) -> Result<(), String> {
    nodes.iter().try_for_each(|node| {
        let status = node.status()?;
        holds(&status).ok_or_else(|| format!("{status:?}"))
    })
}

pub(crate) fn wait(what: &str, nodes: &[Node], holds: impl Fn(&Status) -> bool) {
    eventually(what, || all(nodes, &holds));
}

pub(crate) fn observe(what: &str, probe: impl FnMut() -> Result<(), String>) {
    throughout(what, OBSERVATION, probe);
}

/// Waits until exactly these nodes are the members and the voters, and all of them serve.
pub(crate) fn wait_until_settled(nodes: &[Node]) {
    let size = nodes.len();
    wait(&format!("{size} nodes are the voters"), nodes, |status| {
        let voting = &status.cluster.voting;
        serves(status)
            && voting.voters == size
            && voting.unreachable.is_empty()
            && status.cluster.size == size
            && status.stopped_nodes.is_empty()
            && nodes
                .iter()
                .all(|node| status.state_of(&node.name) == "alive")
    });
}

/// Waits until `/readyz` and both forms of `cluster status` explain the missing quorum in these words.
pub(crate) fn wait_for_explanation(node: &Node, words: &[&str]) {
    eventually(&format!("{} reports {words:?}", node.name), || {
        let has_words = |text: String| words.iter().all(|word| text.contains(word)).ok_or(text);
        match node.ready() {
            Err(text) if text.contains("503") && text.contains("no quorum") => has_words(text)?,
            other => return Err(format!("{other:?}")),
        }
        has_words(node.convoke(&["cluster", "status"]).stdout)?;
        has_words(node.convoke(&["cluster", "status", "--json"]).stdout)
    });
}

/// Stores a key, so that only a command moves these nodes to another cluster.
pub(crate) fn bind(nodes: &[Node]) {
    output(&nodes[0], &["kv", "put", "db", &nodes[0].name]);
    for node in nodes {
        wait_for_output(node, &["kv", "get", "db"], &nodes[0].name);
    }
}
