//! Which of two separate clusters may move: nobody moves down in [`SideStanding`], and seeds do not carry keys
//! between two clusters. A node that stays *invites* the other side, if that may move.

use crate::voting::SideStanding;

/// One of the two sides of a meeting.
#[derive(Clone, Copy, Debug)]
pub(super) struct Side {
    pub(super) standing: SideStanding,
    /// Its seeds are in its own cluster too, and it knows no member of the other side.
    pub(super) is_bound: bool,
    pub(super) has_keys: bool,
    /// Its discovery has named a node of the other side.
    pub(super) lists_other: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Follow {
    Join,
    /// Make the seed's side join the local one.
    Invite,
    Stay,
}

pub(super) fn follow(local: Side, seed: Side) -> Follow {
    // An equal side that has not asked would lose only the one node that is listed.
    let may_draw = seed.lists_other || seed.standing < local.standing;
    if may_move(local, seed) {
        Follow::Join
    } else if may_draw && may_move(seed, local) {
        Follow::Invite
    } else {
        Follow::Stay
    }
}

fn may_move(from: Side, to: Side) -> bool {
    let loses_nothing = match from.standing {
        SideStanding::New => true,
        SideStanding::Lone => to.standing >= SideStanding::Lone,
        SideStanding::Stale | SideStanding::Forming => {
            matches!(
                to.standing,
                SideStanding::Forming | SideStanding::Established
            )
        }
        SideStanding::Established => to.standing == SideStanding::Established,
    };
    let imposes_keys = from.has_keys && to.has_keys && to.is_bound && !from.lists_other;
    loses_nothing && !from.is_bound && !imposes_keys
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::voting::SideStanding::*;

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

    /// The local side is the row and the seed is the column, both from `New` to `Established`. The
    /// letters are the initials of [`Follow`].
    #[test]
    #[rustfmt::skip]
    fn sides_merge_unless_one_would_lose_by_it() {
        type Row = (&'static str, fn(&mut Side, &mut Side), &'static str);
        let table: [Row; 5] = [
            ("free sides", |_, _| (), "JJJJJ ISJSJ IIJSJ ISSJJ IIIIJ"),
            ("a bound node", |local, _| local.is_bound = true, "JJJJJ ISSSS IISSS ISSJJ IIIIS"),
            ("the seed lists it", |local, seed| (local.is_bound, seed.lists_other) = (true, true), "JJJJJ ISSSS IIISS ISSJJ IIIII"),
            ("both are bound", |local, seed| (local.is_bound, seed.is_bound) = (true, true), "JJJJJ ISSSS ISSSS ISSJJ ISSIS"),
            ("a bound node, and both have keys", |local, seed| (local.is_bound, local.has_keys, seed.has_keys) = (true, true, true), "JJJJJ SSSSS SSSSS ISSJJ SSSSS"),
        ];
        let plain = || sides().filter(|side| !(side.is_bound || side.has_keys || side.lists_other));
        for (situation, change, expected) in table {
            let cell = |mut local: Side, mut seed: Side| {
                change(&mut local, &mut seed);
                local.is_bound &= local.standing.has_voted();
                seed.is_bound &= seed.standing.has_voted();
                format!("{:?}", follow(local, seed)).remove(0)
            };
            let rows: Vec<String> = plain().map(|local| plain().map(|seed| cell(local, seed)).collect()).collect();
            assert_eq!(rows.join(" "), expected, "{situation}");
        }
    }

    #[test]
    fn no_meeting_takes_anything_from_a_side() {
        for (a, b) in sides().flat_map(|a| sides().map(move |b| (a, b))) {
            let (from, to) = match follow(a, b) {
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
            if follow(a, b) == Follow::Invite {
                assert_eq!(follow(b, a), Follow::Join, "{a:?} {b:?}");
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
