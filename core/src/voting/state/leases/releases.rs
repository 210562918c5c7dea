//! Releases that do not come straight from a campaign: relayed ones, and those after a restart.

use std::collections::BTreeSet;

use super::VotingState;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::fleet::Fleet;
use crate::voting::lease::{
    ELECTIONS_MAX, ElectionName, LEASE_MAX, Lease, LeaseMessage, recipients,
};

/// A release that goes to each voter as soon as the node knows it to be running.
#[derive(Debug)]
pub(super) struct LateRelease {
    lease: Lease,
    told: BTreeSet<NodeId>,
    /// When to stop sending the release, because the lease has expired by then.
    until: Instant,
}

impl VotingState {
    /// Releases a grant whose campaign has ended, in this run or an earlier one.
    pub(crate) fn release(&mut self, fleet: Fleet<'_>, name: ElectionName, token: u64, key: u64) {
        let leases = &mut self.leases;
        if (leases.campaigns.values()).any(|it| it.lease().campaign == key) {
            return;
        }
        if leases.late_releases.len() == ELECTIONS_MAX {
            leases.late_releases.remove(0);
        }
        leases.resigned = Some(name.clone());
        leases.late_releases.push(LateRelease {
            // Sent as the release of a claim, which affects only its own campaign, so a wrong token
            // is harmless.
            lease: Lease {
                name,
                campaign: key,
                holder: fleet.local.name.clone(),
                token,
                term_ms: 0,
                granted: false,
            },
            told: BTreeSet::new(),
            until: fleet.now + LEASE_MAX,
        });
    }

    pub(super) fn send_late_releases(&mut self, fleet: Fleet<'_>) {
        let mut releases = std::mem::take(&mut self.leases.late_releases);
        releases.retain_mut(|release| {
            let set = self.record.set().cloned();
            let mut voters = recipients(fleet, set.as_deref());
            voters.retain(|&id| fleet.is_healthy(id) && release.told.insert(id));
            self.send_lease(fleet, voters, LeaseMessage::Release(release.lease.clone()));
            let is_told = |id| release.told.contains(&id);
            let is_done = set.is_some_and(|set| set.voters.iter().all(|it| is_told(it.id())));
            fleet.now < release.until && !(is_done && self.outcome.confirmed)
        });
        self.leases.late_releases = releases;
    }

    /// A holder's renewal or release, for this node or to be passed on `to` others.
    pub(super) fn on_relay(
        &mut self,
        fleet: Fleet<'_>,
        lease: Lease,
        remaining_ms: Option<u32>,
        mut to: Vec<NodeId>,
    ) {
        let (grantor, ledger) = (&mut self.leases.grantor, self.record.ledger_mut());
        match remaining_ms {
            _ if !to.is_empty() => {
                to.sort_unstable();
                to.dedup();
                to.retain(|&id| fleet.may_answer(id));
                let relay = LeaseMessage::Relay {
                    lease,
                    remaining_ms,
                    to: Vec::new(),
                };
                self.send_lease(fleet, to, relay);
            }
            Some(remaining_ms) => {
                grantor.on_relay(fleet.now, ledger, &lease, remaining_ms);
                grantor.store_inherited(&mut self.outbox);
            }
            None => grantor.on_release(ledger, &lease),
        }
    }
}
