//! Decides a campaign's next change of phase. Nothing here sends a message or changes state.
//!
//! ```text
//!   Blocked ──► Due ──► Claiming ──► Leading ◄──► Renewing
//!      ▲        │ ▲        │            │            │
//!      └────────┘ └────────┘            └──► Ended ◄─┘
//! ```

use super::{Campaign, Circumstances, Phase};
use crate::model::time::Instant;
use crate::voting::lease::{Lease, WaitReason};

#[derive(Debug)]
pub(super) enum Transition {
    Block(WaitReason),
    /// The lease looks free.
    AwaitTurn,
    Claim,
    /// The claim has failed.
    Withdraw,
    /// A quorum has consented to the claim that was first sent at `asked`.
    Lead {
        asked: Instant,
    },
    /// The lease, which is good `until` then, is due for renewal.
    Renew {
        until: Instant,
    },
    /// A quorum has consented to the renewal that was first sent at `asked`.
    Extend {
        asked: Instant,
    },
    /// The lease is lost.
    End,
}

impl Campaign {
    pub(super) fn next_transition(&self, cx: &Circumstances<'_>) -> Option<Transition> {
        let now = cx.fleet.now;
        match &self.phase {
            Phase::Blocked(before) => match self.hindrance(cx) {
                Some(reason) if reason == *before => None,
                Some(reason) => Some(Transition::Block(reason)),
                None => Some(Transition::AwaitTurn),
            },
            Phase::Due(at) => match self.hindrance(cx) {
                Some(reason) => Some(Transition::Block(reason)),
                None if *at <= now && cx.set.is_some() => Some(Transition::Claim),
                None => None,
            },
            Phase::Claiming { poll, give_up_at } => {
                if *give_up_at <= now || poll.is_lost(cx) {
                    return Some(Transition::Withdraw);
                }
                let asked = poll.began;
                poll.is_won(cx).then_some(Transition::Lead { asked })
            }
            Phase::Leading { until, .. } | Phase::Renewing { until, .. }
                if *until <= now || self.has_successor(cx) =>
            {
                Some(Transition::End)
            }
            &Phase::Leading { until, renew_at } => {
                (renew_at <= now).then_some(Transition::Renew { until })
            }
            Phase::Renewing { poll, .. } => {
                let asked = poll.began;
                poll.is_won(cx).then_some(Transition::Extend { asked })
            }
            Phase::Ended => None,
        }
    }

    /// The lease of another campaign in this election, or else its highest claim.
    pub(super) fn rival<'a>(&self, cx: &Circumstances<'a>) -> Option<&'a Lease> {
        let own = &self.lease;
        cx.leases
            .iter()
            .filter(|lease| lease.name == own.name && lease.campaign != own.campaign)
            .max_by_key(|lease| (lease.granted, lease.token))
    }

    /// Why the lease cannot be claimed now.
    fn hindrance(&self, cx: &Circumstances<'_>) -> Option<WaitReason> {
        if let Some(obstacle) = cx.obstacle {
            return Some(obstacle.clone());
        }
        let rival = self.rival(cx)?;
        if rival.granted {
            Some(WaitReason::HeldBy(rival.holder.clone()))
        } else {
            Some(WaitReason::Claiming)
        }
    }

    /// The host was paused together with its clock, and the lease has expired elsewhere.
    fn has_successor(&self, cx: &Circumstances<'_>) -> bool {
        cx.leases.iter().any(|lease| lease.succeeds(&self.lease))
    }
}
