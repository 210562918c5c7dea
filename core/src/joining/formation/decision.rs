//! Whether a new node founds a cluster.
//!
//! A running cluster has keys, leaders and removals to lose, and new nodes have nothing. So a new node
//! founds a cluster only when no other can be within reach.
//!
//! A cluster of one restarts without waiting. It does wait if it has since been given discovery, or if
//! it may form a cluster but is no majority of its seeds or of `cluster.expect`.
//!
//! Seeds that are replaced together list only each other, so a new seed also waits for a running
//! cluster to dial it. A node that its own discovery lists listens after its start for twice
//! `probe_timeout_max`, but between 1 and 4 s. The only seed listens for one discovery interval while
//! it is alone, 7 s in all, unless `cluster.expect = 1`.

use super::Stage;

/// What a node without a voter set knows.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NewNode {
    /// It has just restarted, and was a cluster of one without a vote.
    pub(super) was_alone: bool,
    /// It ran without discovery and now has it, as when a package started it with the defaults.
    pub(super) has_gained_discovery: bool,
    pub(super) is_withdrawn: bool,
    pub(super) has_discovery: bool,
    /// Discovery may still name its first seeds.
    pub(super) awaits_discovery: bool,
    /// A seed may still turn out to have a cluster.
    pub(super) awaits_seeds: bool,
    /// Its source has never answered, so it can only follow a node whose source has.
    pub(super) lacks_answer: bool,
    /// It is a seed, and the members of a cluster have not had the time to notice that it runs.
    pub(super) awaits_probe: bool,
    /// It is the only seed, and the members have not had the time for a discovery pass.
    pub(super) awaits_dial: bool,
    pub(super) has_peers: bool,
    pub(super) is_join_only: bool,
    /// It meets its bootstrap condition by itself.
    pub(super) suffices: bool,
    /// It met that condition by itself at its first start, and has since neither voted nor changed its cluster.
    pub(super) is_untouched: bool,
    /// It has come from another cluster, whose voter set it has given up.
    pub(super) has_moved_in: bool,
    /// It is the founder, or its bootstrap condition needs other nodes.
    pub(super) is_expected_to_found: bool,
    /// Its member list is still filling.
    pub(super) is_learning: bool,
}

/// What a new node waits for, or else its part in founding a cluster.
pub(super) fn stage(node: &NewNode) -> Stage {
    let keeps_its_role = !node.has_gained_discovery && (node.suffices || node.is_join_only);
    // A node that ran alone would make a second cluster of those that wait for the real one.
    let may_found_here = node.is_expected_to_found && node.has_peers && !node.is_learning;
    // Without a vote, a node that has gained discovery would count as new at every later start too.
    let needs_no_vote = node.is_untouched && node.suffices && !node.has_gained_discovery;
    if node.was_alone && (node.is_withdrawn || keeps_its_role) {
        Stage::Alone
    } else if node.is_withdrawn {
        Stage::Removed
    } else if let Some(wait) = wait(node).filter(|_| node.has_discovery) {
        wait
    } else if node.has_discovery && node.lacks_answer {
        Stage::Following
    } else if needs_no_vote && !node.has_peers {
        Stage::Alone
    } else if node.is_join_only || (node.has_moved_in && !may_found_here) {
        Stage::Following
    } else {
        Stage::Founding
    }
}

/// The first of the ways in which a running cluster may still turn up.
fn wait(node: &NewNode) -> Option<Stage> {
    let waits = [
        (node.awaits_discovery, Stage::Discovering),
        (node.awaits_seeds, Stage::Asking),
        (node.awaits_dial && !node.has_peers, Stage::ListeningAlone),
        (node.awaits_probe, Stage::Listening),
    ];
    waits
        .into_iter()
        .find_map(|(holds, stage)| holds.then_some(stage))
}

#[cfg(test)]
mod tests {
    use super::Stage::*;
    use super::*;

    #[rustfmt::skip]
    fn all_nodes() -> impl Iterator<Item = NewNode> {
        (0..1 << 16).map(|bits| {
            let bit = |place: u32| bits >> place & 1 == 1;
            NewNode {
                was_alone: bit(0), has_gained_discovery: bit(1), is_withdrawn: bit(2), has_discovery: bit(3),
                awaits_discovery: bit(4), awaits_seeds: bit(5), awaits_probe: bit(6), awaits_dial: bit(7),
                has_peers: bit(8), is_join_only: bit(9), suffices: bit(10), is_untouched: bit(11),
                has_moved_in: bit(12), is_expected_to_found: bit(13), is_learning: bit(14), lacks_answer: bit(15),
            }
        })
    }

    #[test]
    fn no_node_forms_a_cluster_while_one_may_be_near_and_none_waits_without_a_reason() {
        for node in all_nodes() {
            let searches = node.has_discovery && !node.is_withdrawn;
            let may_be_dialed = node.awaits_probe || (node.awaits_dial && !node.has_peers);
            let may_find =
                searches && (node.awaits_discovery || node.awaits_seeds || may_be_dialed);
            let is_free = !may_find && !node.is_withdrawn;
            let knows_its_peers = node.has_peers && !node.is_learning;
            let is_blind = searches && node.lacks_answer;
            let may_propose = !node.is_join_only
                && !is_blind
                && (!node.has_moved_in || (node.is_expected_to_found && knows_its_peers));
            let is_justified = match stage(&node) {
                Discovering => searches && node.awaits_discovery,
                Asking => searches && node.awaits_seeds,
                Listening | ListeningAlone => searches && may_be_dialed,
                Removed => node.is_withdrawn && !node.was_alone,
                Alone if node.was_alone => node.is_withdrawn || !node.has_gained_discovery,
                Alone => {
                    is_free && !is_blind && node.suffices && node.is_untouched && !node.has_peers
                }
                Founding => is_free && may_propose,
                Following => is_free && !may_propose,
                Reaching | Reached => false,
            };
            assert!(is_justified, "{:?} {node:?}", stage(&node));
        }
    }

    #[test]
    fn a_cluster_of_one_restarts_without_a_wait() {
        for node in all_nodes().filter(|it| it.was_alone && it.suffices && !it.has_gained_discovery)
        {
            assert_eq!(stage(&node), Alone, "{node:?}");
        }
    }

    type Row = (&'static str, fn(&mut NewNode), Stage);

    #[test]
    #[rustfmt::skip]
    fn a_new_node_founds_only_when_it_has_nothing_to_wait_for() {
        let table: &[Row] = &[
            ("all seeds have answered", |_| (), Founding),
            ("discovery has not", |it| it.awaits_discovery = true, Discovering),
            ("its source keeps failing", |it| (it.lacks_answer, it.is_untouched, it.suffices) = (true, true, true), Following),
            ("there is no discovery", |it| (it.awaits_discovery, it.has_discovery) = (true, false), Founding),
            ("a seed is silent", |it| it.awaits_seeds = true, Asking),
            ("a seed has just started", |it| (it.awaits_probe, it.has_peers) = (true, true), Listening),
            ("the only seed is alone", |it| it.awaits_dial = true, ListeningAlone),
            ("it has met a node", |it| (it.awaits_dial, it.has_peers) = (true, true), Founding),
            ("it needs nobody", |it| (it.is_untouched, it.suffices) = (true, true), Alone),
            ("it needs nobody, but has a peer", |it| (it.is_untouched, it.suffices, it.has_peers) = (true, true, true), Founding),
            ("it may only join", |it| it.is_join_only = true, Following),
            ("the founder has joined the others", |it| (it.has_moved_in, it.has_peers) = (true, true), Founding),
            ("it is still learning of them", |it| (it.has_moved_in, it.has_peers, it.is_learning) = (true, true, true), Following),
            ("any other node has joined them", |it| (it.has_moved_in, it.has_peers, it.is_expected_to_found) = (true, true, false), Following),
            ("it was removed", |it| it.is_withdrawn = true, Removed),
            ("it left, and restarts", |it| (it.is_withdrawn, it.was_alone) = (true, true), Alone),
            ("a cluster of one restarts", |it| (it.was_alone, it.suffices, it.awaits_seeds) = (true, true, true), Alone),
            ("it first ran with the defaults", |it| (it.was_alone, it.suffices, it.has_gained_discovery, it.awaits_seeds) = (true, true, true, true), Asking),
            ("it then finds nobody", |it| (it.is_untouched, it.suffices, it.has_gained_discovery) = (true, true, true), Founding),
        ];
        for (situation, change, expected) in table {
            let mut node = NewNode { has_discovery: true, is_expected_to_found: true, ..NewNode::default() };
            change(&mut node);
            assert_eq!(stage(&node), *expected, "{situation}");
        }
    }
}
