//! Meetings of sides that have one secret and one cluster name, but different pasts.
//!
//! Each side lives through its [`Past`] behind a cut. The cut then ends, and the outcome must keep the
//! [`promises`] of the manual.

mod joins;
mod matrix;
mod moving;
mod pasts;
mod promises;
mod slips;
mod three_sides;

use std::collections::BTreeSet;
use std::time::Duration;

use convoke::Node;
use convoke::engine::ClusterId;
use tokio::time::{Instant, sleep};

use self::pasts::Past;
use super::testbed::Testbed;
use super::views::{is_explained, is_ready};
use crate::common::{ms, secs};

const STEP: Duration = ms(100);
/// A meeting has ended when nothing has changed for this long. That covers two discovery passes.
const STABLE: Duration = secs(14);
const WATCH_MAX: Duration = secs(90);

/// A group of hosts with one past.
#[derive(Clone, Debug)]
struct Side {
    past: Past,
    /// All hosts that belong to it. The first ones run.
    hosts: Vec<usize>,
    /// The hosts of other sides that are among its seeds.
    lists: Vec<usize>,
    /// Whether a random cluster ID is below the one that discovery derives from the cluster name.
    has_low_id: bool,
    /// The key that it has written, if its past has one.
    key: &'static str,
}

/// What became of a side.
#[derive(Debug, Default)]
struct Outcome {
    was_ready: bool,
    is_ready: bool,
    /// Whether any of its nodes was ready at some time during the meeting.
    has_been_ready: bool,
    /// For how long some of its nodes were not ready.
    gap: Duration,
    /// Whether its nodes have ended in different clusters.
    is_torn: bool,
    has_other_id: bool,
    /// The running hosts of other sides that its nodes list.
    peers: BTreeSet<usize>,
    has_own_key: bool,
    /// The keys of other sides that any of its nodes has.
    other_keys: BTreeSet<&'static str>,
    hazards: BTreeSet<&'static str>,
    /// Whether each of its unready nodes says why.
    is_explained: bool,
}

impl Side {
    fn running(&self) -> &[usize] {
        &self.hosts[..self.past.running()]
    }

    fn nodes(&self, testbed: &Testbed) -> Vec<Node> {
        self.running().iter().map(|&n| testbed.node(n)).collect()
    }

    fn is_ready(&self, testbed: &Testbed) -> bool {
        self.nodes(testbed).iter().all(is_ready)
    }
}

/// Brings the sides into their states, apart from each other. A side may use the lost hosts of an
/// earlier one.
async fn prepare(testbed: &Testbed, sides: &[Side]) {
    for host in testbed.hosts() {
        host.power_off().await;
    }
    for side in sides {
        pasts::live(testbed, side).await;
    }
    let addresses =
        |side: &Side| Vec::from_iter(side.running().iter().map(|&n| testbed[n].address()));
    testbed
        .faults()
        .cut(&Vec::from_iter(sides.iter().map(addresses)));
    futures_util::future::join_all(sides.iter().map(|side| pasts::resume(testbed, side))).await;
}

/// Watches a meeting that has just begun until it ends. `None` if it never does.
async fn watch(testbed: &Testbed, sides: &[Side]) -> Option<Vec<Outcome>> {
    let id_of = |side: &Side| testbed.node(side.hosts[0]).view().cluster_id();
    let ids: Vec<_> = sides.iter().map(id_of).collect();
    let start = |side: &Side| Outcome {
        was_ready: side.is_ready(testbed),
        ..Outcome::default()
    };
    let mut outcomes: Vec<_> = sides.iter().map(start).collect();
    let (began, mut changed, mut state) = (Instant::now(), Instant::now(), Vec::new());
    while changed.elapsed() < STABLE {
        if began.elapsed() > WATCH_MAX {
            return None;
        }
        sleep(STEP).await;
        for (side, outcome) in sides.iter().zip(&mut outcomes) {
            outcome.has_been_ready |= side.nodes(testbed).iter().any(is_ready);
            outcome.gap += STEP * u32::from(!side.is_ready(testbed));
        }
        let summary = |node: &Node| (is_ready(node), node.view().cluster_id(), node.view().size());
        let current = Vec::from_iter(testbed.nodes().iter().map(summary));
        if current != state {
            (state, changed) = (current, Instant::now());
        }
    }
    for ((side, outcome), id) in sides.iter().zip(&mut outcomes).zip(ids) {
        conclude(testbed, sides, side, id, outcome).await;
    }
    Some(outcomes)
}

async fn conclude(
    testbed: &Testbed,
    sides: &[Side],
    side: &Side,
    former_id: ClusterId,
    outcome: &mut Outcome,
) {
    (outcome.is_ready, outcome.has_own_key) = (side.is_ready(testbed), true);
    outcome.is_explained = true;
    for node in side.nodes(testbed) {
        let view = node.view();
        let lists = |n: &&usize| view.running().any(|name| *name == testbed[**n].name());
        outcome.is_torn |= !side.running().iter().all(|n| lists(&n));
        outcome.has_other_id |= view.cluster_id() != former_id;
        outcome
            .hazards
            .extend(view.hazards().iter().map(|it| it.kind()));
        outcome.is_explained &= is_explained(&node);
        let has = async |key| node.kv().stale().get(key).await.unwrap().is_some();
        outcome.has_own_key &= has(side.key).await;
        for other in sides.iter().filter(|other| other.key != side.key) {
            outcome.peers.extend(other.running().iter().filter(lists));
            outcome
                .other_keys
                .extend(has(other.key).await.then_some(other.key));
        }
    }
}

fn record_path(file: &str) -> String {
    let root = env!("CARGO_MANIFEST_DIR");
    format!("{root}/tests/virtual_time/twins/meetings/outcomes/{file}.txt")
}

/// Asserts that a file in `outcomes` has the lines that were `found`, and no others if those are complete.
fn compare_with_record(file: &str, found: &str, is_complete: bool) {
    let path = record_path(file);
    if is_complete && std::env::var_os("UPDATE_EXAMPLES").is_some() {
        std::fs::write(&path, found).unwrap();
    }
    let recorded = std::fs::read_to_string(&path).unwrap();
    let is_changed = |line: &&str| !recorded.lines().any(|it| it == *line);
    let changed = Vec::from_iter(found.lines().filter(is_changed)).join("\n");
    assert!(changed.is_empty(), "these differ from {path}:\n{changed}");
    assert!(!is_complete || found == recorded, "{path} has other cells");
}
