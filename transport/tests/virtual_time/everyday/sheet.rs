//! One row of the table in `benches/docs/everyday.md`: times, and their limits.

use std::collections::BTreeMap;
use std::time::Duration;

use convoke::Node;
use convoke::elections::LEASE_DEFAULT;
use convoke::testing::Cluster;
use tokio::time::{Instant, sleep, timeout};

use super::{PATIENCE, Setup, is_ready, job};
use crate::common::ms;

/// When it is dropped, it prints the longest time for each outcome and size, and fails the test if a
/// time exceeded its limit.
pub(super) struct Sheet {
    operation: &'static str,
    case: (usize, Setup),
    began: Instant,
    longest: BTreeMap<(&'static str, Duration), BTreeMap<usize, Duration>>,
    late: Vec<String>,
}

impl Sheet {
    pub(super) fn new(operation: &'static str) -> Self {
        Self {
            operation,
            case: (0, Setup::Seeds),
            began: Instant::now(),
            longest: BTreeMap::new(),
            late: Vec::new(),
        }
    }

    /// The operation begins, in a cluster of this size and setup.
    pub(super) fn begin(&mut self, case: (usize, Setup)) {
        (self.case, self.began) = (case, Instant::now());
    }

    /// Records that the operation has had this outcome.
    pub(super) fn record(&mut self, outcome: &'static str, limit: Duration) {
        let (took, (size, setup)) = (self.began.elapsed(), self.case);
        let by_size = self.longest.entry((outcome, limit)).or_default();
        let longest = by_size.entry(size).or_default();
        *longest = took.max(*longest);
        if took > limit {
            self.late
                .push(format!("{outcome}: {size} members, {setup:?}: {took:?}"));
        }
    }

    /// Records when a condition holds for all running nodes.
    pub(super) async fn wait(
        &mut self,
        cluster: &Cluster,
        outcome: &'static str,
        limit: Duration,
        condition: impl FnMut(&Node) -> bool,
    ) {
        let waited = cluster.wait_for(PATIENCE, condition).await;
        self.late.extend(waited.err().map(|it| it.to_string()));
        self.record(outcome, limit);
    }

    pub(super) async fn ready(&mut self, cluster: &Cluster, limit: Duration) {
        self.wait(cluster, "ready", limit, is_ready).await;
    }

    /// Records when the node leads, if the setup has elections.
    pub(super) async fn leader(&mut self, node: &Node, limit: Duration) {
        if self.case.1.elects() {
            let leads = timeout(PATIENCE, node.campaign(&job(), LEASE_DEFAULT)).await;
            self.record("leader", limit);
            drop(leads.map(Result::unwrap));
            // Lets the release reach the voters.
            sleep(ms(20)).await;
        }
    }

    /// Records when all running nodes are ready, and then when the first one leads.
    pub(super) async fn serving(&mut self, cluster: &Cluster, ready: Duration, leader: Duration) {
        self.ready(cluster, ready).await;
        self.leader(&cluster.nodes()[0], leader).await;
    }
}

impl Drop for Sheet {
    #[expect(clippy::print_stdout, reason = "the rows of the published table")]
    fn drop(&mut self) {
        for ((outcome, limit), by_size) in &self.longest {
            let time = |size| by_size.get(&size).map(Duration::as_secs_f64);
            let times = [1, 2, 3, 13].map(|size| time(size).map(|it| format!("{it:.2}")));
            let times = times.map(Option::unwrap_or_default).join(" | ");
            let (operation, limit) = (self.operation, limit.as_secs_f64());
            println!("| {operation} | {outcome} | {times} | {limit} |");
        }
        assert!(
            self.late.is_empty() || std::thread::panicking(),
            "{}: too slow:\n{}",
            self.operation,
            self.late.join("\n")
        );
    }
}
