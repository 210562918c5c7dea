//! Finds the members that conditions and metrics are about. It takes one pass, because each pass
//! over a large view adds milliseconds to every scrape.

use convoke::{MemberState, MemberView, NotServing, View};
use convoke_core::NodeName;
use convoke_core::services::knows_nonvoters;

use crate::model::role::{Role, Seats};

/// The lists are sorted by name.
#[derive(Default)]
pub(super) struct Census<'a> {
    pub(super) nonvoters: usize,
    pub(super) old: Option<&'a NodeName>,
    /// A running member of release 0.1.6 that may vote.
    pub(super) of_0_1_6: Option<&'a NodeName>,
    pub(super) failed: Vec<&'a MemberView>,
    /// Listed only without quorum.
    pub(super) running_standbys: Vec<NodeName>,
    pub(super) absent_standbys: Vec<NodeName>,
    pub(super) not_serving: Vec<(&'a NodeName, NotServing)>,
}

impl<'a> Census<'a> {
    pub(super) fn of(view: &'a View) -> Self {
        let seats = Seats::of(view);
        let (mut census, has_quorum) = (Self::default(), view.quorum());
        for member in view.members() {
            let (name, version) = (&member.name, &member.version);
            let is_standby = || seats.role(member) == Some(Role::Standby);
            if census.old.is_none() && is_old(member.state, version) {
                census.old = Some(name);
            }
            if member.state == MemberState::Failed {
                census.failed.push(member);
            }
            if !member.state.is_running() {
                (census.absent_standbys).extend(is_standby().then(|| name.clone()));
                continue;
            }
            if !member.may_vote() {
                census.nonvoters += 1;
            } else if census.of_0_1_6.is_none() && version.split('+').next() == Some("0.1.6") {
                census.of_0_1_6 = Some(name);
            }
            if !has_quorum && is_standby() {
                census.running_standbys.push(name.clone());
            }
            (census.not_serving).extend(member.not_serving().map(|reason| (name, reason)));
        }
        census
    }

    /// Beside workers, a member that has no seat and is known only from before a restart counts as one.
    pub(super) fn failed_workers(&self, seats: &Seats) -> Vec<NodeName> {
        let workers = self.failed.iter().filter(|it| match seats.role(it) {
            Some(role) => role == Role::Worker,
            None => self.nonvoters > 0,
        });
        workers.map(|it| it.name.clone()).collect()
    }
}

/// Whether a member's release gives votes to workers. An empty version is unknown, not old.
fn is_old(state: MemberState, version: &str) -> bool {
    state != MemberState::Left && !version.is_empty() && !knows_nonvoters(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_known_release_is_blamed_for_the_votes_of_workers() {
        for state in MemberState::ALL {
            assert_eq!(is_old(state, "0.1.5"), state != MemberState::Left);
            assert!(!is_old(state, "0.1.6") && !is_old(state, ""));
        }
    }
}
