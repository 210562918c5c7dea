//! Whether a node founds a cluster, joins another one, or makes the other node join.
//!
//! A running cluster has keys, leaders and removals to lose, and new nodes have nothing. So a new node
//! founds a cluster only when no other can be within reach ([`stage`]). When discovery brings two
//! clusters together, the one with the lower [`weight`] yields ([`answer`]). Weights cannot tell a
//! cluster of one from new nodes, so the node that is to move also looks at the grant ([`follow`]).

use super::Stage;

/// The highest weight of nodes that have not formed a cluster.
pub(super) const UNFORMED_WEIGHT_MAX: u32 = 1;
/// The weight of an invitation, to which such nodes yield.
pub(super) const INVITATION_WEIGHT: u32 = UNFORMED_WEIGHT_MAX + 1;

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
    /// It is a seed, and the members of a cluster have not had the time to notice that it runs.
    pub(super) awaits_probe: bool,
    /// It is the only seed, and the members have not had the time for a discovery pass.
    pub(super) awaits_dial: bool,
    pub(super) has_peers: bool,
    pub(super) is_join_only: bool,
    /// It meets its bootstrap condition by itself.
    pub(super) suffices: bool,
    /// It did so at its first start, and has since neither voted nor changed its cluster.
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
    match node.has_discovery {
        _ if node.was_alone && (node.is_withdrawn || keeps_its_role) => Stage::Alone,
        _ if node.is_withdrawn => Stage::Removed,
        true if node.awaits_discovery => Stage::Discovering,
        true if node.awaits_seeds => Stage::Asking,
        true if node.awaits_dial && !node.has_peers => Stage::ListeningAlone,
        true if node.awaits_probe => Stage::Listening,
        _ if needs_no_vote && !node.has_peers => Stage::Alone,
        _ if node.is_join_only || (node.has_moved_in && !may_found_here) => Stage::Following,
        _ => Stage::Founding,
    }
}

/// The weight that a node states in its requests. A new node weighs 0, so that no number of them draws
/// members out of a cluster. It weighs 1 once it `has_entered` a cluster with another id, so that other
/// new nodes do not draw it back.
pub(super) fn weight(is_new: bool, has_entered: bool, members: u32) -> u32 {
    match is_new {
        true => UNFORMED_WEIGHT_MAX * u32::from(has_entered),
        false => members,
    }
}

/// A request that discovery has sent from another cluster.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Request {
    pub(super) weight: u32,
    pub(super) local_weight: u32,
    /// Of two clusters with one weight, the one with the lower id stays.
    pub(super) has_lower_id: bool,
    pub(super) is_invited: bool,
    pub(super) has_discovery: bool,
    /// The local node is new, or has always been alone, as a host that runs with the defaults has.
    pub(super) is_unattached: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Admit,
    /// Refuse, and ask the sender for admission instead.
    Yield,
}

pub(super) fn answer(request: &Request) -> Answer {
    let outweighs = (request.weight, request.has_lower_id) > (request.local_weight, false);
    let is_expected = request.is_invited && request.weight <= UNFORMED_WEIGHT_MAX;
    // Without discovery a node stays where it is, unless a whole cluster would have to move instead.
    let is_formed = request.weight > UNFORMED_WEIGHT_MAX;
    match outweighs
        && !is_expected
        && (request.has_discovery || (request.is_unattached && is_formed))
    {
        true => Answer::Yield,
        false => Answer::Admit,
    }
}

/// A seed's grant of a request that discovery sent, and the node that has received it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Offer {
    pub(super) has_other_id: bool,
    pub(super) seed_has_quorum: bool,
    pub(super) seed_is_alone: bool,
    /// The seed was found in another cluster before.
    pub(super) seed_is_foreign: bool,
    /// The node's own discovery named the seed. Otherwise the seed asked first.
    pub(super) seed_is_listed: bool,
    /// The node has just invited the seed. If it moved too, the two would swap their clusters.
    pub(super) seed_is_invited: bool,
    /// The seed has granted that invitation, instead of yielding.
    pub(super) answers_invitation: bool,
    /// The seed asked first, with a weight that only a formed cluster states.
    pub(super) seed_has_asked_as_cluster: bool,
    /// The node knows a member of the seed's cluster, which therefore split from its own or replaced it.
    pub(super) knows_member: bool,

    pub(super) is_new: bool,
    pub(super) has_voted: bool,
    /// It founded its cluster because its present seeds led to none.
    pub(super) is_founder: bool,
    pub(super) has_quorum: bool,
    pub(super) is_alone: bool,
    /// It was alone when it asked. Others may have joined it since, which the seed could not weigh.
    pub(super) has_asked_alone: bool,
    /// Discovery lists a member of its own cluster, or may be about to.
    pub(super) has_own_seed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Follow {
    Join,
    /// Ask again with [`INVITATION_WEIGHT`], and admit the seed when it yields.
    Invite,
    /// Stay, because the node has more to lose than the seed.
    Keep,
    /// Stay, because a node with seeds in two clusters would carry keys between them.
    Ignore,
}

pub(super) fn follow(offer: &Offer) -> Follow {
    let would_move = offer.has_other_id && !offer.is_new;
    let would_lose = match offer.seed_has_quorum {
        false => offer.has_quorum || (offer.has_voted && offer.is_alone),
        // A lone seed may be a host that runs with the defaults. It gets one chance to yield.
        true => {
            let is_first_try = offer.seed_is_listed && !offer.answers_invitation;
            let are_lone = offer.has_asked_alone && offer.seed_is_alone;
            offer.has_quorum && offer.has_voted && are_lone && is_first_try
        }
    };
    // Clusters with one name may share an id, so such a seed needs further evidence.
    let is_cluster = offer.has_other_id
        || (offer.seed_has_quorum && !offer.seed_is_alone)
        || offer.seed_is_foreign;
    let was_founded_twice = offer.is_founder && offer.seed_is_listed;
    let is_bound = offer.has_voted && offer.has_own_seed && !was_founded_twice;
    // Only the node's own discovery repeats an invitation, or two nodes could ask each other forever.
    let may_invite = !offer.answers_invitation && (offer.seed_is_listed || !offer.seed_is_invited);
    // Such a seed has a cluster, which a node that has always been alone may join without quorum.
    let is_formed =
        offer.seed_has_asked_as_cluster || (offer.answers_invitation && !offer.seed_is_alone);
    let may_yield = offer.seed_is_invited && !offer.answers_invitation;
    match would_move {
        true if is_formed && !offer.has_voted => Follow::Join,
        true if would_lose && offer.is_alone && may_invite => Follow::Invite,
        true if would_lose || may_yield => Follow::Keep,
        _ if is_bound && is_cluster && !offer.knows_member => Follow::Ignore,
        _ => Follow::Join,
    }
}

#[cfg(test)]
mod tests {
    use super::Answer::*;
    use super::Follow::*;
    use super::Stage::*;
    use super::*;

    type Row<Facts, Outcome> = (&'static str, fn(&mut Facts), Outcome);

    #[track_caller]
    fn check<Facts: Copy, Outcome: Copy + PartialEq + std::fmt::Debug>(
        base: Facts,
        decide: fn(&Facts) -> Outcome,
        table: &[Row<Facts, Outcome>],
    ) {
        for &(situation, change, expected) in table {
            let mut facts = base;
            change(&mut facts);
            assert_eq!(decide(&facts), expected, "{situation}");
        }
    }

    #[test]
    #[rustfmt::skip]
    fn a_new_node_founds_only_when_it_has_nothing_to_wait_for() {
        let node = NewNode { has_discovery: true, is_expected_to_found: true, ..NewNode::default() };
        check(node, stage, &[
            ("all seeds have answered", |_| (), Founding),
            ("discovery has not", |it| it.awaits_discovery = true, Discovering),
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
        ]);
    }

    #[test]
    #[rustfmt::skip]
    fn the_lighter_cluster_yields() {
        assert_eq!([weight(true, false, 9), weight(true, true, 9), weight(false, true, 9)], [0, 1, 9]);
        let request = Request { weight: 1, local_weight: 1, has_discovery: true, ..Request::default() };
        check(request, answer, &[
            ("a tie with a higher id", |_| (), Admit),
            ("a tie with a lower id", |it| it.has_lower_id = true, Yield),
            ("new nodes", |it| (it.weight, it.has_lower_id) = (0, true), Admit),
            ("a larger cluster", |it| it.weight = 2, Yield),
            ("the same without discovery", |it| (it.weight, it.has_discovery) = (2, false), Admit),
            ("the same at a host with the defaults", |it| (it.weight, it.has_discovery, it.is_unattached) = (2, false, true), Yield),
            ("new nodes that list that host", |it| (it.has_lower_id, it.has_discovery, it.is_unattached) = (true, false, true), Admit),
            ("an invited node", |it| (it.is_invited, it.has_lower_id) = (true, true), Admit),
            ("an invited node that has a cluster", |it| (it.is_invited, it.weight) = (true, 2), Yield),
        ]);
    }

    /// An invitation is a join request that states this weight. Release 0.1.5 sends it, and new nodes of
    /// every release since 0.1.3 yield to it.
    #[test]
    fn an_invitation_has_the_released_weight() {
        assert_eq!((UNFORMED_WEIGHT_MAX, INVITATION_WEIGHT), (1, 2));
    }

    /// Each row changes the facts of a lone survivor whose seed has a running cluster.
    #[test]
    #[rustfmt::skip]
    fn a_node_follows_a_grant_only_if_it_loses_nothing() {
        let offer = Offer {
            has_other_id: true, seed_has_quorum: true, seed_is_listed: true,
            has_voted: true, has_quorum: true, is_alone: true, has_asked_alone: true,
            ..Offer::default()
        };
        check(offer, follow, &[
            ("a running cluster", |_| (), Join),
            ("new nodes", |it| it.seed_has_quorum = false, Invite),
            ("the same, for a node that never voted", |it| (it.seed_has_quorum, it.has_voted) = (false, false), Invite),
            ("the same, for one without quorum", |it| (it.seed_has_quorum, it.has_quorum) = (false, false), Invite),
            ("the same, for one with neither", |it| (it.seed_has_quorum, it.has_quorum, it.has_voted) = (false, false, false), Join),
            ("the same, for a new node", |it| (it.seed_has_quorum, it.is_new, it.has_voted) = (false, true, false), Join),
            ("new nodes with the same id", |it| (it.seed_has_quorum, it.has_other_id) = (false, false), Join),
            ("the seed may be about to yield", |it| it.seed_is_invited = true, Keep),
            ("an invited seed is found again", |it| (it.seed_has_quorum, it.seed_is_invited) = (false, true), Invite),
            ("it has a cluster without quorum", |it| (it.seed_has_quorum, it.answers_invitation) = (false, true), Keep),
            ("the same, for a node that never voted", |it| (it.seed_has_quorum, it.answers_invitation, it.has_voted) = (false, true, false), Join),
            ("that cluster asked first", |it| (it.seed_has_quorum, it.seed_has_asked_as_cluster, it.has_voted) = (false, true, false), Join),
            ("a larger cluster without quorum", |it| (it.seed_has_quorum, it.is_alone) = (false, false), Keep),
            ("neither cluster has quorum", |it| (it.seed_has_quorum, it.has_quorum, it.is_alone) = (false, false, false), Join),
            ("a lone seed", |it| it.seed_is_alone = true, Invite),
            ("others joined while a lone seed answered", |it| (it.seed_is_alone, it.is_alone) = (true, false), Keep),
            ("a lone seed admits a whole cluster", |it| (it.seed_is_alone, it.is_alone, it.has_asked_alone) = (true, false, false), Join),
            ("a lone seed that asked first", |it| (it.seed_is_alone, it.seed_is_listed) = (true, false), Join),
            ("a lone seed that does not yield", |it| (it.seed_is_alone, it.seed_is_invited, it.answers_invitation) = (true, true, true), Join),
            ("seeds in two clusters", |it| it.has_own_seed = true, Ignore),
            ("two clusters with one id", |it| (it.has_own_seed, it.has_other_id) = (true, false), Ignore),
            ("the other one split off", |it| (it.has_own_seed, it.knows_member) = (true, true), Join),
            ("the cluster was founded twice", |it| (it.has_own_seed, it.is_founder) = (true, true), Join),
        ]);
    }
}
