//! Every pair of pasts that discovery can bring together, under each quorum rule.
//!
//! | Cell | Meaning |
//! |---|---|
//! | `a>b` | Every node of A lists the first node of B |
//! | `a=b` | Each side lists the other |
//! | `a@b` | B has the names and addresses of lost members of A, which A still lists |
//! | `/low`, `/high` | A random cluster ID (B's, if both have one) is below or above the other ID |
//! | `/quiet` | The sides meet after more than a minute |
//!
//! The files in `outcomes` record how each cell ends, so that a change of the rules shows what it moves.
//! `UPDATE_EXAMPLES=1` rewrites them. `MEETINGS=CELL` runs one cell.
//!
//! `--long` plays every cell. The default run plays the first cell with each combination of a link and an
//! outcome, and a fifth of the others. Five consecutive values of `TESTS_SEED` cover them all.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use convoke::engine::config::QuorumRule;
use tokio::time::sleep;

use super::pasts::HOSTS;
use super::promises::{Party, broken_between, broken_for};
use super::{Outcome, Past, Side, Testbed, compare_with_record, prepare, record_path, watch};
use crate::common::{history_seeds, is_long, secs};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Link {
    Lists,
    Mutual,
    Replaced,
}

#[derive(Clone, Copy, Debug)]
struct Cell {
    a: Past,
    link: Link,
    b: Past,
    /// `None` if the IDs break no tie.
    is_low: Option<bool>,
    is_quiet: bool,
}

fn cells() -> Vec<Cell> {
    let mut cells = Vec::new();
    for (row, a) in Past::ALL.into_iter().enumerate() {
        for (column, b) in Past::ALL.into_iter().enumerate() {
            let is_settled = |past| matches!(past, Past::Three | Past::Manual);
            let kinds = [
                (Link::Lists, false, a.has_discovery()),
                (Link::Lists, true, is_settled(a) && is_settled(b)),
                (
                    Link::Mutual,
                    false,
                    a.has_discovery() && b.has_discovery() && row <= column,
                ),
                (
                    Link::Replaced,
                    false,
                    a.has_lost_members() && !b.has_lost_members() && b != Past::Removed,
                ),
            ];
            let is_tie = (a.has_random_id() || b.has_random_id())
                && a.running() == b.running()
                && !(a.is_new() || b.is_new());
            let orders: &[_] = if is_tie {
                &[Some(true), Some(false)]
            } else {
                &[None]
            };
            for (link, is_quiet, _) in kinds.into_iter().filter(|&(.., exists)| exists) {
                cells.extend(orders.iter().map(|&is_low| Cell {
                    a,
                    link,
                    b,
                    is_low,
                    is_quiet,
                }));
            }
        }
    }
    cells
}

impl Cell {
    fn label(self) -> String {
        let link = match self.link {
            Link::Lists => '>',
            Link::Mutual => '=',
            Link::Replaced => '@',
        };
        let order = self
            .is_low
            .map_or("", |is_low| if is_low { "/low" } else { "/high" });
        let quiet = if self.is_quiet { "/quiet" } else { "" };
        format!("{:?}{link}{:?}{order}{quiet}", self.a, self.b).to_lowercase()
    }

    fn sides(self) -> [Side; 2] {
        let is_replaced = self.link == Link::Replaced;
        let lost = (self.a.running()..self.a.size()).filter(|_| is_replaced);
        let is_low = self.is_low == Some(true);
        let a = Side {
            past: self.a,
            hosts: (0..self.a.size()).collect(),
            lists: Vec::from_iter((!is_replaced).then_some(HOSTS)),
            has_low_id: is_low != self.b.has_random_id(),
            key: "a",
        };
        let b = Side {
            past: self.b,
            hosts: lost.chain(HOSTS..).take(self.b.size()).collect(),
            lists: Vec::from_iter((self.link == Link::Mutual).then_some(0)),
            has_low_id: is_low,
            key: "b",
        };
        [a, b]
    }

    /// Returns the outcome in words, and the promises that it breaks.
    async fn play(self, rule: QuorumRule) -> (String, BTreeSet<&'static str>) {
        let testbed = Testbed::new(2 * HOSTS, |options| options.engine.quorum = rule);
        let sides = self.sides();
        prepare(&testbed, &sides).await;
        sleep(secs(70) * u32::from(self.is_quiet)).await;
        testbed.heal();
        let Some(outcomes) = watch(&testbed, &sides).await else {
            return (String::new(), ["The meeting ends"].into());
        };
        let [a, b] = [0, 1].map(|n| Party(&sides[n], &outcomes[n]));
        let broken = [(a, b), (b, a)].into_iter().flat_map(|(this, other)| {
            [
                broken_for(this, &outcomes),
                broken_between(rule, this, other),
            ]
            .concat()
        });
        (describe(a.has_merged_with(b), &outcomes), broken.collect())
    }
}

fn describe(has_merged: bool, outcomes: &[Outcome]) -> String {
    let side = |outcome: &Outcome| {
        let state = if outcome.is_ready { "ready" } else { "unready" };
        format!(
            "{state}{}",
            if outcome.has_other_id { ", moved" } else { "" }
        )
    };
    let hazards = outcomes.iter().flat_map(|it| it.hazards.iter().copied());
    let hazards: BTreeSet<_> = hazards.filter(|&kind| kind != "static_quorum").collect();
    format!(
        "{:6} | A {:14} | B {:14} | {}",
        if has_merged { "merged" } else { "apart" },
        side(&outcomes[0]),
        side(&outcomes[1]),
        Vec::from_iter(hazards).join(" ")
    )
}

/// The cells that this run plays.
fn select(file: &str) -> Vec<Cell> {
    let mut all = cells();
    if let Ok(only) = std::env::var("MEETINGS") {
        all.retain(|cell| cell.label() == only);
        return all;
    }
    if is_long() || std::env::var_os("UPDATE_EXAMPLES").is_some() {
        return all;
    }
    let recorded = std::fs::read_to_string(record_path(file)).unwrap();
    assert_eq!(
        recorded.lines().count(),
        all.len(),
        "{file} has other cells"
    );
    let mut kinds = BTreeSet::new();
    let mut selected = Vec::new();
    for (index, (cell, line)) in all.into_iter().zip(recorded.lines()).enumerate() {
        let outcome = line.strip_prefix(&cell.label()).expect(line).trim();
        if kinds.insert((cell.link, outcome)) || index as u64 % 5 == history_seeds(1).start % 5 {
            selected.push(cell);
        }
    }
    selected
}

async fn check(rule: QuorumRule, file: &str) {
    let selected = select(file);
    let is_complete = selected.len() == cells().len();
    let (mut found, mut wrong) = (String::new(), String::new());
    for cell in selected {
        let label = cell.label();
        let (outcome, broken) = cell.play(rule).await;
        let mut line = format!("{label:26} {outcome}").trim_end().to_owned();
        if !broken.is_empty() {
            write!(line, " WRONG: {}", Vec::from_iter(broken).join("; ")).unwrap();
            writeln!(wrong, "{line}").unwrap();
        }
        writeln!(found, "{line}").unwrap();
    }
    assert!(wrong.is_empty(), "these break a promise:\n{wrong}");
    compare_with_record(file, &found, is_complete);
}

#[tokio::test(start_paused = true)]
async fn under_the_majority_rule() {
    check(QuorumRule::Majority, "majority").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "long: twin is under_the_majority_rule"]
async fn without_a_quorum_rule() {
    check(QuorumRule::None, "none").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "long: twin is under_the_majority_rule"]
async fn under_a_static_quorum_of_one() {
    check(QuorumRule::Static(1), "static-1").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "long: twin is under_the_majority_rule"]
async fn under_a_static_quorum_of_three() {
    check(QuorumRule::Static(3), "static-3").await;
}
