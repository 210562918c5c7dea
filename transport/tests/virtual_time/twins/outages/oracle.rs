//! How an outage should end.
//!
//! With discovery, all nodes are one ready cluster, which has the key unless every disk was erased.
//! Without it, the nodes that kept their disks are one cluster with the key, and those that are unready say why.

use convoke::Node;

use super::super::testbed::Testbed;
use super::super::views::{is_explained, is_ready};

pub(super) const KEY: &str = "key";

/// From best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    /// It meets the oracle, and every node that the oracle concerns is ready.
    Right,
    /// One cluster, whose unready nodes say why. Without discovery, this meets the oracle too.
    Waiting,
    /// The nodes have not all met.
    Apart,
    /// A node is ready without the key, or has lost the key that was on its disk.
    Keyless,
    /// An unready node gives no reason.
    Silent,
}

impl Outcome {
    pub(super) fn letter(self) -> char {
        match self {
            Self::Right => '.',
            Self::Waiting => 'w',
            Self::Apart => 'a',
            Self::Keyless => 'k',
            Self::Silent => 's',
        }
    }

    pub(super) fn of(letter: char) -> Self {
        let all = [
            Self::Right,
            Self::Waiting,
            Self::Apart,
            Self::Keyless,
            Self::Silent,
        ];
        all.into_iter().find(|it| it.letter() == letter).unwrap()
    }
}

pub(super) async fn judge(testbed: &Testbed, has_discovery: bool, erased: &[usize]) -> Outcome {
    if !testbed.nodes().iter().all(is_explained) {
        return Outcome::Silent;
    }
    let has_disk = |n: usize| !erased.contains(&n);
    let hosts = testbed.all().filter(|&n| has_discovery || has_disk(n));
    let nodes: Vec<Node> = hosts.clone().map(|n| testbed.node(n)).collect();
    let mut worst = Outcome::Right;
    for (n, node) in hosts.zip(&nodes) {
        let needs_key = has_disk(n) || (is_ready(node) && testbed.all().any(has_disk));
        let has_met = |other: &Node| node.view().running().any(|name| name == other.name());
        let outcome = if needs_key && node.kv().stale().get(KEY).await.unwrap().is_none() {
            Outcome::Keyless
        } else if !nodes.iter().all(has_met) {
            Outcome::Apart
        } else if !is_ready(node) {
            Outcome::Waiting
        } else {
            Outcome::Right
        };
        worst = worst.max(outcome);
    }
    worst
}
