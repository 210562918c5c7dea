//! Every asker with every target, under each quorum rule.
//!
//! | Cell | Meaning |
//! |---|---|
//! | `a>b` | A joins B |
//! | `a>>b` | Every member of A's cluster joins B at once |
//! | `a<>b/low`, `a<>b/high` | They join each other at once, and B has the lower or the higher cluster ID |
//! | `+` | That side has a key |
//!
//! The files `outcomes/joins-*` record the result of the commands, the [clusters](Scene::clusters) in the end,
//! and whether two leaders ran, which only the majority rule can show. If a member with discovery moves to a
//! single ready node, the rest depends on the next discovery pass. Such a line only says that its cluster reunites.
//!
//! `UPDATE_EXAMPLES=1` rewrites them. `MEETINGS=CELL` runs one cell.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use convoke::engine::config::QuorumRule;
use convoke::engine::output::JoinError::Refused;
use convoke::{JoinError, Received, Subscription};
use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::super::{STABLE, WATCH_MAX, compare_with_record};
use super::scene::{ASKER, Asker, Cast, Scene, Target};
use crate::common::{ms, secs};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TypedOn {
    Asker,
    AllMembers,
    BothEnds,
}

#[derive(Clone, Copy, Debug)]
struct Cell {
    cast: Cast,
    typed: TypedOn,
}

fn cells() -> Vec<Cell> {
    use {Asker::*, Target::*};
    let mut cells = Vec::new();
    for asker in [Single, Manual, Seed, Member, Worker] {
        for target in [Fresh, Left, Last, Seeded, Solo, Waiting, Removed, Cluster] {
            let mut ways = vec![(TypedOn::Asker, true)];
            if matches!(target, Fresh | Left) {
                ways.extend([(TypedOn::BothEnds, true), (TypedOn::BothEnds, false)]);
                ways.extend(matches!(asker, Manual | Seed).then_some((TypedOn::AllMembers, true)));
            }
            for (typed, is_low) in ways {
                // A removed node refuses writes.
                for keys in 0..if target == Removed { 2 } else { 4 } {
                    let cast = Cast {
                        asker,
                        asker_has_key: keys & 1 != 0,
                        target,
                        target_has_key: keys & 2 != 0,
                        is_low,
                    };
                    cells.push(Cell { cast, typed });
                }
            }
        }
    }
    cells
}

impl Cell {
    fn label(self) -> String {
        let Cast { asker, target, .. } = self.cast;
        let [a, b] = [self.cast.asker_has_key, self.cast.target_has_key]
            .map(|has_key| if has_key { "+" } else { "" });
        let (link, order) = match self.typed {
            TypedOn::Asker => (">", ""),
            TypedOn::AllMembers => (">>", ""),
            TypedOn::BothEnds => ("<>", if self.cast.is_low { "/low" } else { "/high" }),
        };
        format!("{asker:?}{a}{link}{target:?}{b}{order}").to_lowercase()
    }

    async fn play(self, rule: QuorumRule) -> String {
        let scene = Scene::new(self.cast, self.cast.asker.usual_size(), rule).await;
        let joins = match self.typed {
            TypedOn::Asker => vec![(ASKER, scene.target)],
            TypedOn::AllMembers => scene.members().map(|n| (n, scene.target)).collect(),
            TypedOn::BothEnds => vec![(ASKER, scene.target), (scene.target, ASKER)],
        };
        // The requests cross, although a node with keys first hands those to a member.
        let address = scene.testbed[scene.target].address();
        scene.testbed.faults().set_delay_at(address, ms(20));
        let asker = scene.testbed.node(ASKER);
        let id = asker.view().cluster_id();
        let action = async {
            let events = asker.subscribe();
            let results = join_all(joins.iter().map(|&(from, to)| scene.join(from, to))).await;
            // Discovery may bring the asker back even before the join has returned.
            let has_moved = asker.view().cluster_id() != id || count_moves(events) > 1;
            let has_strayed = asker.discovery_enabled() && has_moved;
            (results, has_strayed, final_clusters(&scene).await)
        };
        let ((results, has_strayed, clusters), terms) = scene.with_job(action).await;
        let results: BTreeSet<_> = results.iter().map(describe).collect();
        let results = results.into_iter().collect::<Vec<_>>().join(", ");
        let is_reunited = clusters.starts_with(&format!("A{}", "a".repeat(scene.target - 1)));
        if has_strayed
            && self.cast.target != Target::Removed
            && is_reunited
            && !clusters.contains('!')
        {
            return format!("{results:7} | moves, reunites  | two leaders possible");
        }
        let leaders = if terms.have_overlapped.get() {
            "two leaders"
        } else {
            ""
        };
        format!("{results:7} | {clusters:16} | {leaders}")
    }
}

/// How often the node has changed its cluster. Each change is announced as a gap of no events.
fn count_moves(mut events: Subscription) -> usize {
    let received = std::iter::from_fn(|| events.next().now_or_never().flatten());
    received
        .filter(|it| matches!(it, Received::Missed(0)))
        .count()
}

fn describe(result: &Result<(), JoinError>) -> String {
    match result {
        Ok(()) => "ok".into(),
        Err(JoinError::Cluster(Refused { .. })) => "refused".into(),
        Err(error) => error.to_string(),
    }
}

async fn final_clusters(scene: &Scene) -> String {
    let began = Instant::now();
    let mut changed = began;
    let mut clusters = String::new();
    while changed.elapsed() < STABLE {
        assert!(began.elapsed() < WATCH_MAX, "still changing: {clusters}");
        let current = scene.clusters().await;
        if current != clusters {
            (clusters, changed) = (current, Instant::now());
        }
        sleep(secs(1)).await;
    }
    clusters
}

async fn check(rule: QuorumRule, file: &str, is_chosen: impl Fn(Cast) -> bool) {
    let only = std::env::var("MEETINGS").ok();
    let cells = cells();
    let mut found = String::new();
    for cell in cells.iter().filter(|cell| is_chosen(cell.cast)) {
        let label = cell.label();
        if only.as_ref().is_none_or(|only| *only == label) {
            let line = format!("{label:22} {}", cell.play(rule).await);
            writeln!(found, "{}", line.trim_end()).unwrap();
        }
    }
    let is_complete = found.lines().count() == cells.len();
    compare_with_record(&format!("joins-{file}"), &found, is_complete);
}

#[tokio::test(start_paused = true)]
async fn on_a_seed_with_keys() {
    let is_chosen = |cast: Cast| cast.asker == Asker::Seed && cast.asker_has_key;
    check(QuorumRule::Majority, "majority", is_chosen).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "long: twin is on_a_seed_with_keys"]
async fn under_the_majority_rule() {
    check(QuorumRule::Majority, "majority", |_| true).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "long: twin is on_a_seed_with_keys"]
async fn without_a_quorum_rule() {
    check(QuorumRule::None, "none", |_| true).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "long: twin is on_a_seed_with_keys"]
async fn under_a_static_quorum_of_one() {
    check(QuorumRule::Static(1), "static-1", |_| true).await;
}
