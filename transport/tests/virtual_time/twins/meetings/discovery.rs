//! Every pair of pasts that discovery can bring together.

use convoke::engine::config::QuorumRule;
use convoke::{Hazard, View};
use tokio::time::sleep;

use super::pasts::{HOSTS, Past, Side, Standing, prepare};
use super::{Testbed, is_ready};
use crate::common::secs;

/// Who moves if side A lists side B. The columns are the pasts of B, in the order of [`Past::ALL`]. `A` and
/// `B` are the side that moves, `?` is either, and `.` is neither.
#[rustfmt::skip]
const MOVES: [(Past, &str); 8] = [
    //               New Solo Fresh Keyed Young Aged Seeded Manual Stale Left Removed
    (Past::New,     "?   A    A     A     A     A    A      A      A     .    ."),
    (Past::Solo,    "B   ?    A     A     A     A    A      A      .     .    ."),
    (Past::Young,   "B   .    B     .     ?     A    A      A      .     .    ."),
    (Past::Aged,    "B   .    B     .     B     .    .      .      .     .    ."),
    (Past::Seeded,  "B   .    B     .     B     .    .      .      .     .    ."),
    (Past::Stale,   "B   .    .     .     .     .    .      .      .     .    ."),
    (Past::Left,    ".   .    .     .     .     .    .      .      .     .    ."),
    (Past::Removed, ".   .    .     .     .     .    .      .      .     .    ."),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mover {
    A,
    B,
    Either,
    Neither,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Link {
    /// Every node of A lists the first node of B.
    Lists,
    Mutual,
    /// B has the names and addresses of lost members of A, which A still lists.
    Replaced,
}

fn mover(a: Past, b: Past) -> Mover {
    let (_, row) = MOVES.iter().find(|(past, _)| *past == a).unwrap();
    let mut cells = Past::ALL.into_iter().zip(row.split_whitespace());
    match cells.find(|(past, _)| *past == b).unwrap().1 {
        "A" => Mover::A,
        "B" => Mover::B,
        "?" => Mover::Either,
        _ => Mover::Neither,
    }
}

/// Lets two sides meet, and describes what is wrong with the result.
async fn meet(rule: QuorumRule, a: Past, link: Link, b: Past, mover: Mover) -> Option<String> {
    let testbed = Testbed::new(2 * HOSTS, |options| options.engine.quorum = rule);
    let side = |name, past, first, lists: Option<usize>| Side {
        name,
        past,
        first,
        lists: lists.into_iter().collect(),
    };
    let sides = match link {
        Link::Lists => [side("a", a, 0, Some(HOSTS)), side("b", b, HOSTS, None)],
        Link::Mutual => [side("a", a, 0, Some(HOSTS)), side("b", b, HOSTS, Some(0))],
        Link::Replaced => [side("a", a, 0, None), side("b", b, 1, None)],
    };
    let standings = async || {
        let first = sides[0].standings(&testbed).await;
        [first, sides[1].standings(&testbed).await]
    };
    prepare(&testbed, &sides).await;
    let before = standings().await;
    testbed.heal();
    // A side without keys is unready while it fetches those that another brings.
    let steady = (sides.iter()).filter(|side| side.past.is_bound() && side.past.has_keys());
    let steady = steady
        .flat_map(Side::running)
        .filter(|&n| is_ready(&testbed.node(n)));
    let stays_ready = |n, _: &View| is_ready(&testbed.node(n));
    testbed.keep(secs(20), steady, stays_ready).await;
    sleep(secs(10)).await;
    let after = standings().await;
    let view = testbed.node(0).view();
    let is_reported = (view.hazards().iter()).any(|it| matches!(it, Hazard::ForeignSeed(_)));
    let has_moved = |from: usize, to: usize| is_merged(&before[from], &before[to], &after.concat());
    let is_right = match mover {
        Mover::A => has_moved(0, 1),
        Mover::B => has_moved(1, 0),
        Mover::Either => has_moved(0, 1) || has_moved(1, 0),
        Mover::Neither => after == before && (is_reported || a.is_out() || b.is_out()),
    };
    let case = format!("{a:?} {link:?} {b:?}, where {mover:?} moves");
    (!is_right).then(|| format!("{case}: {:?}\n  {before:?}\n  {after:?}", view.hazards()))
}

/// Whether all nodes are in the cluster that has stayed. The keys of the other fill its gaps.
fn is_merged(moved: &[Standing], stayed: &[Standing], after: &[Standing]) -> bool {
    let (moved, stayed) = (&moved[0], &stayed[0]);
    let mut members = [moved.members.clone(), stayed.members.clone()].concat();
    members.sort_unstable();
    let is_brought = |word: &&str| stayed.keys.is_empty() || !word.starts_with("db=");
    let brought = moved.keys.split_whitespace().filter(is_brought);
    let mut keys: Vec<_> = brought.chain(stayed.keys.split_whitespace()).collect();
    keys.sort_unstable();
    let expected = Standing {
        identity: stayed.identity.or(after[0].identity),
        members,
        keys: keys.join(" "),
        // Hosts that take the place of lost voters may restore quorum.
        is_ready: stayed.is_ready || after[0].is_ready,
    };
    after.iter().all(|standing| *standing == expected)
}

async fn check(rule: QuorumRule, cells: impl IntoIterator<Item = (Past, Link, Past, Mover)>) {
    let mut wrong = Vec::new();
    for (a, link, b, mover) in cells {
        wrong.extend(meet(rule, a, link, b, mover).await);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test(start_paused = true)]
async fn one_side_lists_the_other() {
    let row = |(a, _)| Past::ALL.map(|b| (a, Link::Lists, b, mover(a, b)));
    check(QuorumRule::Majority, MOVES.into_iter().flat_map(row)).await;
}

/// A side moves if it does so under either of the two listings.
#[tokio::test(start_paused = true)]
async fn both_sides_list_each_other() {
    let pasts = MOVES.map(|(past, _)| past);
    let pasts: Vec<_> = pasts.into_iter().filter(|past| !past.is_out()).collect();
    let mut cells = Vec::new();
    for (row, &a) in pasts.iter().enumerate() {
        // The pasts ascend in rank, and the lower side moves whenever the higher one can draw it.
        cells.extend(
            pasts[row..]
                .iter()
                .map(|&b| (a, Link::Mutual, b, mover(a, b))),
        );
    }
    check(QuorumRule::Majority, cells).await;
}

#[tokio::test(start_paused = true)]
async fn a_host_of_an_earlier_cluster_meets_the_new_uses_of_its_lost_members() {
    use Past::*;
    let cells = [Solo, Fresh, Keyed, Young, Aged, Seeded, Manual];
    // They have seats there, so they follow it as they would a cluster with quorum.
    let cells = cells.map(|b| (Stale, Link::Replaced, b, mover(Seeded, b)));
    check(QuorumRule::Majority, cells).await;
}

#[tokio::test(start_paused = true)]
async fn without_a_quorum_rule_keys_bind_and_age_does_not() {
    use Past::*;
    let cells = [
        (Aged, Link::Lists, Aged, Mover::Either),
        (Aged, Link::Lists, Seeded, Mover::A),
        (Seeded, Link::Lists, Aged, Mover::B),
        (Seeded, Link::Mutual, Seeded, Mover::Neither),
        (Solo, Link::Lists, Seeded, Mover::A),
    ];
    check(QuorumRule::None, cells).await;
}
