//! Which side moves when discovery brings two together.
//!
//! A request states a [`Claim`], and the lighter side yields by asking the heavier one in turn
//! ([`answer`]). Weights only break ties. A node moves only after a grant, when it knows the
//! [`Standing`] of both sides ([`follow`]): nobody moves down, and seeds do not carry keys between two
//! clusters. If it stays and the other side may move, it *invites* that side.

use crate::message::Claim;
use crate::voting::Standing;

/// A request that discovery has sent from another side.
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
    // Without discovery a node stays where it is, unless a whole cluster would have to move instead.
    let is_formed = request.weight > Claim::Entered.weight();
    let may_move = request.has_discovery || (request.is_unattached && is_formed);
    if outweighs && may_move && !request.is_invited {
        Answer::Yield
    } else {
        Answer::Admit
    }
}

/// One of the two sides of a meeting.
#[derive(Clone, Copy, Debug)]
pub(super) struct Side {
    pub(super) standing: Standing,
    /// Its seeds are in its own cluster too, and it knows no member of the other side.
    pub(super) is_bound: bool,
    pub(super) has_keys: bool,
    /// Its discovery has named a node of the other side.
    pub(super) lists_other: bool,
}

/// A seed has granted a request that discovery sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Meeting {
    pub(super) local: Side,
    pub(super) seed: Side,
    /// The two sides are parts of one cluster.
    pub(super) is_reunion: bool,
    /// The local node has a new secret, and would bring the keys of its old cluster to strangers.
    pub(super) is_reused_host: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Follow {
    Join,
    /// Make the seed's side join the local one.
    Invite,
    Stay,
}

pub(super) fn follow(meeting: &Meeting) -> Follow {
    let Meeting { local, seed, .. } = *meeting;
    // An equal side that has not asked would lose only the one node that is listed.
    let may_draw = seed.lists_other || seed.standing < local.standing;
    if meeting.is_reused_host {
        Follow::Stay
    } else if meeting.is_reunion || may_move(local, seed) {
        Follow::Join
    } else if may_draw && may_move(seed, local) {
        Follow::Invite
    } else {
        Follow::Stay
    }
}

fn may_move(from: Side, to: Side) -> bool {
    let loses_nothing = match from.standing {
        Standing::New => true,
        Standing::Lone => to.standing >= Standing::Lone,
        Standing::Stale | Standing::Forming => {
            matches!(to.standing, Standing::Forming | Standing::Established)
        }
        Standing::Established => to.standing == Standing::Established,
    };
    let imposes_keys = from.has_keys && to.has_keys && to.is_bound && !from.lists_other;
    loses_nothing && !from.is_bound && !imposes_keys
}

#[cfg(test)]
mod tests {
    use super::Answer::*;
    use super::*;
    use crate::voting::Standing::*;

    #[test]
    #[rustfmt::skip]
    fn the_lighter_cluster_yields() {
        type Row = (&'static str, fn(&mut Request), Answer);
        let table: [Row; 8] = [
            ("a tie with a higher id", |_| (), Admit),
            ("a tie with a lower id", |it| it.has_lower_id = true, Yield),
            ("new nodes", |it| (it.weight, it.has_lower_id) = (0, true), Admit),
            ("a larger cluster", |it| it.weight = 2, Yield),
            ("the same without discovery", |it| (it.weight, it.has_discovery) = (2, false), Admit),
            ("the same at a host with the defaults", |it| (it.weight, it.has_discovery, it.is_unattached) = (2, false, true), Yield),
            ("new nodes that list that host", |it| (it.has_lower_id, it.has_discovery, it.is_unattached) = (true, false, true), Admit),
            ("an invited side", |it| (it.is_invited, it.weight) = (true, 2), Admit),
        ];
        for (situation, change, expected) in table {
            let mut request = Request { weight: 1, local_weight: 1, has_discovery: true, ..Request::default() };
            change(&mut request);
            assert_eq!(answer(&request), expected, "{situation}");
        }
    }

    fn sides() -> impl Iterator<Item = Side> {
        let with_flags = |standing| {
            (0..8).map(move |flags| Side {
                standing,
                is_bound: flags & 1 != 0,
                has_keys: flags & 2 != 0,
                lists_other: flags & 4 != 0,
            })
        };
        let all = [New, Stale, Forming, Lone, Established].into_iter();
        all.flat_map(with_flags)
            .filter(|side| side.standing.has_voted() || !side.is_bound)
    }

    fn decide(local: Side, seed: Side) -> Follow {
        follow(&Meeting {
            local,
            seed,
            is_reunion: false,
            is_reused_host: false,
        })
    }

    #[test]
    fn no_meeting_takes_anything_from_a_side() {
        for (a, b) in sides().flat_map(|a| sides().map(move |b| (a, b))) {
            let (from, to) = match decide(a, b) {
                Follow::Join => (a, b),
                Follow::Invite => (b, a),
                Follow::Stay => continue,
            };
            assert!(
                to.standing >= from.standing && !from.is_bound,
                "{a:?} {b:?}"
            );
            let has_voters = matches!(to.standing, Forming | Established);
            assert!(has_voters || !from.standing.has_voted(), "{a:?} {b:?}");
            assert!(
                from.lists_other || !(from.has_keys && to.has_keys && to.is_bound),
                "{a:?} {b:?}"
            );
        }
    }

    #[test]
    fn an_invited_side_accepts() {
        for (a, b) in sides().flat_map(|a| sides().map(move |b| (a, b))) {
            if decide(a, b) == Follow::Invite {
                assert_eq!(decide(b, a), Follow::Join, "{a:?} {b:?}");
            }
        }
    }

    #[test]
    fn the_manual_has_the_table_of_moves() {
        let page = include_str!("../../docs/meetings.md");
        let is_plain = |side: &Side| !(side.is_bound || side.has_keys || side.lists_other);
        for from in sides().filter(is_plain) {
            let targets = sides().filter(|to| is_plain(to) && may_move(from, *to));
            let targets = Vec::from_iter(targets.map(|to| format!("{:?}", to.standing)));
            let (start, end) = (
                format!("| {:?} |", from.standing),
                format!("| {} |", targets.join(", ")),
            );
            let is_row = |line: &str| line.starts_with(&start) && line.ends_with(&end);
            assert!(page.lines().any(is_row), "{start} ... {end}");
        }
    }
}
