//! Which side asks the other for admission. The lighter [`Claim`] yields, by asking the heavier one in turn.
//!
//! Weights only break ties: nobody moves before the decision on a grant.

use crate::message::Claim;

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

#[cfg(test)]
mod tests {
    use super::Answer::*;
    use super::*;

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
}
