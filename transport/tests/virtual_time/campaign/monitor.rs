//! The promises that concern several nodes at once. They are checked many times a second, throughout a history.

use std::collections::BTreeSet;
use std::time::Duration;

use convoke::engine::Identity;
use convoke::{Health, NoQuorum, Node, Phase, Uncertainty};
use tokio::time::{Instant, sleep};

use super::facts::{Facts, Shared};
use super::findings::{Exception, Finding, Promise};
use super::history::Step::*;
use super::history::{Machines, Rule, on};
use crate::common::{ms, secs};

const INTERVAL: Duration = ms(100);
/// Twice `suspicion_max`.
const QUORUM_BOUND: Duration = secs(24);
/// How long after the last step a majority must be ready.
const READY_WITHIN: Duration = secs(30);

/// Returns when a promise is broken.
pub(super) async fn run(facts: Shared) {
    let mut clusters = BTreeSet::new();
    while !facts.lock().has_failed() {
        sleep(INTERVAL).await;
        let facts = &mut *facts.lock();
        facts.machines.iter_mut().for_each(|it| it.observe());
        let nodes = facts.awake();
        for (n, node) in &nodes {
            if matches!(node.health(), Health::Stopped | Health::Panicked) {
                facts.find(
                    Promise::Runs,
                    format_args!("{n} has ended: {:?}", node.health()),
                );
            }
            if node
                .view()
                .identity()
                .is_some_and(|it| clusters.insert(it) && Some(it) != facts.round.cluster)
            {
                check_founding(facts, *n);
            }
        }
        check_members_resume(facts, &nodes);
        check_removals(facts);
        check_sides(facts, &nodes);
        check_planned_changes(facts, &nodes);
        if facts.round.changed_at.elapsed() >= READY_WITHIN {
            check_majority(facts, &nodes);
            check_keys(facts, &nodes);
        }
    }
}

/// The condition of the agent's `/readyz`.
pub(super) fn is_ready(node: &Node) -> bool {
    let view = node.view();
    node.lifecycle().phase == Phase::Ready
        && view.quorum()
        && view.uncertainty() != Some(Uncertainty::NotReached)
}

pub(super) fn describe(n: usize, node: &Node) -> String {
    let view = node.view();
    let status = view.quorum_status();
    let voters: Vec<_> = status.voters().map(|it| it.as_str()).collect();
    let running: Vec<_> = view.running().map(|it| it.as_str()).collect();
    format!(
        "\n    {n} ({}) in {:?}: {:?}, quorum {}, awaits {:?}, epoch {:?} of {voters:?}, running {running:?}, hazards {:?}, missing keys {:?}",
        node.name(),
        view.identity().map(|it| it.to_string()),
        node.lifecycle().phase,
        view.quorum(),
        status.awaited(),
        status.epoch(),
        view.hazards(),
        node.missing_keys().map(|it| it.cause()),
    )
}

pub(super) fn describe_all(nodes: &[(usize, Node)]) -> String {
    nodes.iter().map(|(n, node)| describe(*n, node)).collect()
}

/// A new cluster has appeared on this machine. No seed of the old one may have been running all along.
fn check_founding(facts: &mut Facts, n: usize) {
    let round = &facts.round;
    let was_away = round.touched(|it| {
        it.may_erase()
            || matches!(
                it,
                Stop(_) | Kill(_) | DamageLog(..) | PowerOff(_) | Leave(_) | Remove(..) | Retire(_)
            )
    });
    let was_unlisted = round
        .touched(|it| matches!(it, EmptyDiscovery(_) | Retire(_) | RunWithoutSeeds(_)))
        .len()
        > 0;
    let mut steady = facts
        .seeds()
        .without(was_away)
        .iter()
        .filter(|&it| round.voters.has(it));
    if let Some(seed) = steady.next()
        && round.cluster.is_some()
        && facts.setup.awaits_silent_seeds()
        && !was_unlisted
        && !facts.machines[n].may_be_out
    {
        facts.find(
            Promise::Recovery,
            format_args!(
                "{n} is in a new cluster, although the seed {seed} has been running in the old one"
            ),
        );
    }
}

/// A member that has its data never waits for a first start. Under a rule that one node meets, it needs no other.
fn check_members_resume(facts: &mut Facts, nodes: &[(usize, Node)]) {
    let round = &facts.round;
    let is_stuck = |(n, node): &&(usize, Node)| {
        let view = node.view();
        let is_new = matches!(
            view.quorum_status().awaited(),
            Some(
                NoQuorum::Bootstrap { .. }
                    | NoQuorum::Seeds(_)
                    | NoQuorum::JoinOnly
                    | NoQuorum::OnlySeed
            )
        );
        let is_due = facts.machines[*n]
            .sound_since
            .is_some_and(|it| it.elapsed() >= READY_WITHIN);
        let lacks_quorum = facts.setup.rule != Rule::Majority && is_due && !view.quorum();
        round.voters.has(*n) && !round.gone.contains(node.name()) && (is_new || lacks_quorum)
    };
    if let Some((n, _)) = nodes.iter().find(is_stuck) {
        facts.find(
            Promise::Recovery,
            format_args!("{n} has its data, but waits:{}", describe_all(nodes)),
        );
    }
}

fn check_removals(facts: &mut Facts) {
    for n in facts.select(|it| it.removal.is_some()).iter() {
        let removal = facts.machines[n].removal.unwrap();
        let Some(view) = facts.machines[removal.by].node.as_ref().map(Node::view) else {
            continue;
        };
        let is_back = view.running().any(|it| *it == facts.machines[n].name);
        if is_back && view.identity() == Some(removal.cluster) {
            facts.machines[n].removal = None;
            let details = format!("{n} is back, after {} removed it", removal.by);
            facts.find(Promise::Removals, details);
        }
    }
}

fn check_sides(facts: &mut Facts, nodes: &[(usize, Node)]) {
    let is_old = |since: Option<Instant>| since.is_some_and(|it| it.elapsed() >= QUORUM_BOUND);
    if facts.setup.rule != Rule::Majority || !is_old(facts.network.cut_at) {
        return;
    }
    let clusters_with_quorum = |side: bool| -> BTreeSet<Identity> {
        let nodes = nodes
            .iter()
            .filter(|(n, _)| facts.network.cut.has(*n) == side);
        // A node that has just resumed still has its view from before the pause.
        let was_paused = facts.round.touched(|it| matches!(it, Pause(_)));
        let nodes =
            nodes.filter(|(n, _)| !was_paused.has(*n) || is_old(facts.machines[*n].awake_since));
        let views = nodes.map(|(_, node)| node.view());
        views
            .filter(|it| it.quorum())
            .filter_map(|it| it.identity())
            .collect()
    };
    if !clusters_with_quorum(true).is_disjoint(&clusters_with_quorum(false)) {
        facts.find(
            facts.round.split_brain(),
            format_args!("both sides have quorum:{}", describe_all(nodes)),
        );
    }
}

fn check_planned_changes(facts: &mut Facts, nodes: &[(usize, Node)]) {
    let staying = facts.round.undisturbed();
    if let Some((n, _)) = nodes
        .iter()
        .find(|(n, node)| staying.has(*n) && !is_ready(node))
    {
        let round = &facts.round;
        let finding = match round.follows_lost_votes && round.began.elapsed() < QUORUM_BOUND / 2 {
            true => Finding::from(Exception::VotesLost),
            false => Promise::Availability.into(),
        };
        facts.find(
            finding,
            format_args!(
                "a planned change has made {n} unready:{}",
                describe_all(nodes)
            ),
        );
    }
}

/// Checks that a majority of a known number of hosts has quorum.
fn check_majority(facts: &mut Facts, nodes: &[(usize, Node)]) {
    let setup = facts.setup;
    let round = &facts.round;
    let voters = on(0..setup.voters);
    let is_same_fleet = facts.wanted_voters() == voters
        && round.gone.is_empty()
        && (round.is_first_start() || round.voters == voters);
    // Stops cost no quorum, so they must shrink the voter set. Three voters have room to keep one seat.
    let stopped = round.touched(|it| matches!(it, Stop(_)));
    let stops = stopped.iter().filter(|&n| voters.has(n)).count();
    if !setup.has_known_size() || !is_same_fleet || stops > usize::from(setup.voters == 3) {
        return;
    }
    let Some(majority) = majority(facts, voters) else {
        return;
    };
    let members = || nodes.iter().filter(|(n, _)| majority.has(*n));
    if members().all(|(_, node)| node.view().quorum()) {
        return;
    }
    let details = format!(
        "the nodes {majority:?} have no quorum:{}",
        describe_all(nodes)
    );
    let has_discovery_faults = round
        .touched(|it| {
            matches!(
                it,
                DelayDiscovery(..) | FailDiscovery(_) | EmptyDiscovery(_) | Unresolve(_)
            )
        })
        .len()
        > 0;
    let has_moves = round.touched(|it| matches!(it, Move(_))).len() > 0;
    if round.is_first_start() {
        if majority != voters || has_discovery_faults {
            facts.find(Exception::SilentSeed, details);
        } else {
            facts.find(Promise::Recovery, details);
        }
    } else if !(has_discovery_faults && has_moves) {
        // Nodes at new addresses need discovery to reach each other.
        facts.find(Promise::Recovery, details);
    }
}

/// More than half of the voters, if so many work and reach each other.
fn majority(facts: &Facts, voters: Machines) -> Option<Machines> {
    let since = facts.round.changed_at;
    let side_of = |n| {
        on(voters
            .iter()
            .filter(|&other| facts.are_linked(n, other, since)))
    };
    voters
        .iter()
        .map(side_of)
        .find(|side| 2 * side.len() > voters.len())
}

/// Checks that a working node with quorum has the keys, unless they are out of its reach.
fn check_keys(facts: &mut Facts, nodes: &[(usize, Node)]) {
    let since = facts.round.changed_at;
    for (n, node) in nodes {
        let view = node.view();
        if !view.quorum()
            || node.lifecycle().phase == Phase::Ready
            || !facts.are_linked(*n, *n, since)
        {
            continue;
        }
        let reaches_holder = nodes.iter().any(|(other, peer)| {
            facts.are_linked(*n, *other, since)
                && peer.lifecycle().phase == Phase::Ready
                && peer.stats().services.kv_keys > 0
                && view.running().any(|it| it == peer.name())
        });
        let details = || format!("{n} lacks the keys:{}", describe_all(nodes));
        if reaches_holder {
            facts.find(Promise::Recovery, details());
        } else if awaits_failed_first_write(facts, node) {
            facts.find(Promise::Availability, details());
        } else if node.lifecycle().phase == Phase::Synchronizing {
            facts.find(Exception::HoldersAway, details());
        }
    }
}

/// Whether the node waits only for a writer that has acknowledged nothing. One that has restarted cannot know that.
fn awaits_failed_first_write(facts: &Facts, node: &Node) -> bool {
    let (Some(writer), Some(missing)) = (facts.ledger.only_writer(), node.missing_keys()) else {
        return false;
    };
    !facts.ledger.has_acknowledged
        && !facts.round.touched(|it| matches!(it, Start(_))).has(writer)
        && missing.holders().eq([&facts.machines[writer].name])
}
