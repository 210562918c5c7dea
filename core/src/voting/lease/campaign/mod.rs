//! One candidate in one election: when it claims the lease, and how it renews it.

mod transition;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;

use self::transition::Transition;
use super::audience::{future_voters, recipients};
use super::detour::Detour;
use super::message::to_millis;
use super::poll::Poll;
use super::turn::{self, step};
use super::{
    CandidacyState, Consent, Consents, Demands, ElectionName, Lease, LeaseMessage, Refusal,
    Request, WaitReason,
};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::fleet::Fleet;
use crate::voting::voters::VoterSet;

/// The part of a term that the holder relies on, in tenths. This is safe even if the holder's clock
/// is 5% slow and a voter's is 5% fast.
const TRUSTED_TENTHS: u32 = 9;
const RENEWALS_PER_TERM: u32 = 3;
/// A claim is given up in time for this many to fit into a term.
const CLAIMS_PER_TERM: u32 = 2;
/// This many of the longest pauses between two claims fit into a term.
const BACKOFFS_PER_TERM: u32 = 5;
/// This many of the longest pauses between two copies of a request fit into a term.
const RETRANSMISSIONS_PER_TERM: u32 = 10;
/// Limits the rate of claims per `turn::step`, even if each fails at once.
const CLAIMS_PER_STEP_MAX: u32 = 10;
/// The minimum wait before a retransmission, as a multiple of `turn::step`. A claim also waits at
/// least this long for more consents after its first refusal.
const ANSWER_STEPS: u32 = 5;

#[derive(Debug)]
pub(in crate::voting) struct Campaign {
    /// The latest claim, or the grant.
    lease: Lease,
    serial: u32,
    /// The highest token of the name that this node has seen.
    seen: u64,
    /// The last holder. Its turn to claim comes after those of all other candidates.
    predecessor: Option<NodeId>,
    /// Claims that have failed in a row.
    failures: u32,
    /// Why the last claim failed.
    refusal: Option<Refusal>,
    /// When a claim first failed because its token was too low.
    too_low_since: Option<Instant>,
    withdrawn: Option<Withdrawn>,
    /// The voter set has changed, so the release of `withdrawn` must be sent again: the new voters
    /// may have inherited that claim.
    repeats_release: bool,
    detour: Detour,
    phase: Phase,
}

/// The last claim that failed.
#[derive(Debug)]
struct Withdrawn {
    claim: Lease,
    /// Until then, a voter may still back it.
    backed_until: Instant,
}

#[derive(Debug)]
enum Phase {
    Blocked(WaitReason),
    /// The lease looks free. The claim waits for this node's turn.
    Due(Instant),
    Claiming {
        poll: Poll,
        give_up_at: Instant,
    },
    Leading {
        until: Instant,
        renew_at: Instant,
    },
    Renewing {
        until: Instant,
        poll: Poll,
    },
    Ended,
}

/// What a campaign knows of its surroundings.
pub(in crate::voting) struct Circumstances<'a> {
    pub(in crate::voting) fleet: Fleet<'a>,
    pub(in crate::voting) set: Option<&'a VoterSet>,
    /// The known proposals for the next set.
    pub(in crate::voting) successors: &'a [Arc<VoterSet>],
    /// Why this node can claim no lease at present.
    pub(in crate::voting) obstacle: Option<&'a WaitReason>,
    /// The claims and leases that this node knows of.
    pub(in crate::voting) leases: &'a [Lease],
    /// The latest of the clocks of other members.
    pub(in crate::voting) peer_clock: Option<Instant>,
    /// The highest token that this node would refuse as a voter, and the highest that it has seen released.
    pub(in crate::voting) consented: u64,
    pub(in crate::voting) released: u64,
}

/// What a campaign asks its node to do.
#[derive(Debug, Default)]
pub(in crate::voting) struct Effects {
    /// The messages to send, each with its recipients.
    pub(in crate::voting) messages: Vec<(Vec<NodeId>, LeaseMessage)>,
    /// The token floor to ask for, if a claim failed because its token was too low. Otherwise 0.
    pub(in crate::voting) floor: u64,
}

impl Campaign {
    pub(in crate::voting) fn new(
        fleet: Fleet<'_>,
        name: ElectionName,
        term: Duration,
        id: u64,
        predecessor: Option<NodeId>,
    ) -> Self {
        Self {
            lease: Lease {
                name,
                campaign: id,
                holder: fleet.local.name.clone(),
                token: 0,
                term_ms: to_millis(term),
                granted: false,
            },
            serial: 0,
            seen: 0,
            predecessor,
            failures: 0,
            refusal: None,
            too_low_since: None,
            withdrawn: None,
            repeats_release: false,
            detour: Detour::default(),
            phase: Phase::Blocked(WaitReason::Claiming),
        }
    }

    pub(in crate::voting) fn lease(&self) -> &Lease {
        &self.lease
    }

    /// `None` once the lease has been lost.
    pub(in crate::voting) fn state(&self) -> Option<CandidacyState> {
        let token = self.lease.token;
        let key = self.lease.campaign;
        Some(CandidacyState::Waiting(match &self.phase {
            Phase::Ended => return None,
            &Phase::Leading { until, .. } | &Phase::Renewing { until, .. } => {
                return Some(CandidacyState::Leading { token, until, key });
            }
            Phase::Blocked(reason) => reason.clone(),
            _ if self.refusal == Some(Refusal::Full) => WaitReason::TooManyElections,
            _ => WaitReason::Claiming,
        }))
    }

    pub(in crate::voting) fn deadline(&self) -> Option<Instant> {
        match &self.phase {
            Phase::Blocked(_) | Phase::Ended => None,
            Phase::Due(at) => Some(*at),
            &Phase::Leading { renew_at, .. } => Some(
                self.detour
                    .deadline(&self.lease)
                    .map_or(renew_at, |at| at.min(renew_at)),
            ),
            Phase::Claiming {
                poll,
                give_up_at: end,
            }
            | Phase::Renewing { poll, until: end } => Some(poll.send_at.min(*end)),
        }
    }

    /// Whether voters may back a claim or a lease of this campaign.
    pub(in crate::voting) fn is_backed(&self) -> bool {
        self.lease.granted || matches!(self.phase, Phase::Claiming { .. })
    }

    /// Counts the answer of a node that has this node's voter set.
    pub(in crate::voting) fn on_answer(
        &mut self,
        fleet: Fleet<'_>,
        from: NodeId,
        serial: u32,
        answer: Result<Consent, Refusal>,
    ) {
        let grace = self.grace(fleet);
        if serial == self.serial && answer.is_ok() {
            self.detour.on_consent(from);
        }
        match (&mut self.phase, answer) {
            _ if serial != self.serial => {}
            (Phase::Claiming { poll, .. } | Phase::Renewing { poll, .. }, Ok(consent)) => {
                poll.consents.insert(from, consent);
            }
            // Not a final refusal: the claim is sent again, under whichever voter set is then current.
            (_, Err(Refusal::Replaced)) => {}
            (Phase::Claiming { poll, .. }, Err(Refusal::Floor(floor))) => {
                poll.demands.insert(from, floor);
            }
            (Phase::Claiming { poll, give_up_at }, Err(refusal)) => {
                poll.refusers.insert(from);
                *give_up_at = (fleet.now + grace).min(*give_up_at);
                self.refusal = Some(refusal);
                if let Refusal::Token(token) = refusal {
                    self.seen = self.seen.max(token);
                }
            }
            _ => {}
        }
    }

    /// The messages that release the claim or the lease, each with its recipients.
    pub(in crate::voting) fn releases(
        &self,
        fleet: Fleet<'_>,
        set: Option<&VoterSet>,
    ) -> impl Iterator<Item = (Vec<NodeId>, LeaseMessage)> + use<> {
        let release = LeaseMessage::Release(self.lease.clone());
        let mut backers = recipients(fleet, set);
        if self.lease.granted {
            backers.extend(future_voters(fleet, set, &[]));
        }
        std::iter::once((backers, release)).chain(self.detour.relay(&self.lease, None))
    }

    /// Ends the campaign if it holds `lease`. The lease is not released, but left to expire.
    pub(in crate::voting) fn on_outranked(&mut self, lease: &Lease) {
        if self.lease == *lease {
            self.phase = Phase::Ended;
        }
    }

    /// Renews a granted lease now, to learn whether it has a successor.
    pub(in crate::voting) fn renew_now(&mut self, now: Instant) {
        if let Phase::Leading { renew_at, .. } = &mut self.phase {
            *renew_at = now;
        }
    }

    /// The voter set changed, so the answers are void.
    pub(in crate::voting) fn on_set_changed(&mut self, now: Instant) {
        self.repeats_release = true;
        match self.phase {
            Phase::Claiming { .. } => {
                self.phase = Phase::Claiming {
                    poll: self.poll(now),
                    give_up_at: now,
                }
            }
            Phase::Renewing { until, .. } => {
                self.phase = Phase::Leading {
                    until,
                    renew_at: now,
                }
            }
            _ => {}
        }
    }

    /// The node moved to another cluster. A lease is left to expire, because its user may still
    /// rely on it.
    pub(in crate::voting) fn on_cluster_changed(&mut self) {
        self.seen = 0;
        self.lease.token = 0;
        self.withdrawn = None;
        self.phase = if self.lease.granted {
            Phase::Ended
        } else {
            Phase::Blocked(WaitReason::Claiming)
        };
    }

    /// Acts on the answers and on the time.
    pub(in crate::voting) fn advance(&mut self, cx: &Circumstances<'_>, rng: &mut Rng) -> Effects {
        let mut effects = Effects::default();
        loop {
            if matches!(self.phase, Phase::Blocked(_) | Phase::Due(_)) {
                self.observe_rivals(cx);
            }
            let Some(transition) = self.next_transition(cx) else {
                break;
            };
            if matches!(transition, Transition::Withdraw) {
                effects.floor = effects.floor.max(self.floor_to_demand(cx));
                effects.messages.extend(self.releases(cx.fleet, cx.set));
            }
            self.apply(transition, cx.fleet, rng);
        }
        self.limit_wait_for_floors(cx);
        effects.messages.extend(self.take_repeated_release(cx));
        if self.is_detour_due(cx.fleet.now) {
            let voters = recipients(cx.fleet, cx.set);
            let relayed = self.detour.check(cx.fleet, &self.lease, voters, rng);
            effects.messages.extend(relayed);
        }
        effects.messages.extend(self.take_request(cx));
        effects
    }

    /// Learns the highest token and the holder, for the next claim.
    fn observe_rivals(&mut self, cx: &Circumstances<'_>) {
        self.seen = self.seen.max(cx.consented).max(cx.released);
        if let Some(rival) = self.rival(cx) {
            self.seen = self.seen.max(rival.token);
            if rival.granted {
                self.predecessor = Some(rival.holder.id());
                self.failures = 0;
                self.refusal = None;
            }
        }
        if self.failures == 0 || cx.obstacle.is_some() {
            self.too_low_since = None;
        }
    }

    fn apply(&mut self, transition: Transition, fleet: Fleet<'_>, rng: &mut Rng) {
        let now = fleet.now;
        let term = self.lease.term();
        let trusted = term * TRUSTED_TENTHS / 10;
        self.phase = match transition {
            Transition::Block(reason) => Phase::Blocked(reason),
            Transition::AwaitTurn => {
                let contention = self.backoff(fleet) - step(fleet).min(term / BACKOFFS_PER_TERM);
                let turn = turn::delay(fleet, &self.lease.name, self.predecessor, rng);
                Phase::Due(now + turn + contention.mul_f64(rng.f64()))
            }
            Transition::Claim => {
                self.lease.token = self.seen.max(self.lease.token).saturating_add(1);
                Phase::Claiming {
                    poll: self.poll(now),
                    give_up_at: now + term / CLAIMS_PER_TERM,
                }
            }
            Transition::Withdraw => {
                self.withdrawn = Some(Withdrawn {
                    claim: self.lease.clone(),
                    backed_until: now + term,
                });
                let pause = self.backoff(fleet).mul_f64(rng.f64());
                self.failures = self.failures.saturating_add(1);
                Phase::Due(now + step(fleet) / CLAIMS_PER_STEP_MAX + pause)
            }
            Transition::Lead { asked } => {
                self.lease.granted = true;
                // The first renewal tells the voters of the grant.
                Phase::Leading {
                    until: asked + trusted,
                    renew_at: now,
                }
            }
            Transition::Renew { until } => {
                self.detour.on_renewal(now);
                let poll = self.poll(now);
                Phase::Renewing { until, poll }
            }
            Transition::Extend { asked } => Phase::Leading {
                until: asked + trusted,
                renew_at: asked + term / RENEWALS_PER_TERM,
            },
            // No release is sent: a user on another host, whose clock is slower, may still rely on the lease.
            Transition::End => Phase::Ended,
        };
    }

    /// See [`Effects::floor`].
    fn floor_to_demand(&mut self, cx: &Circumstances<'_>) -> u64 {
        if let Phase::Claiming { poll, .. } = &self.phase
            && poll.floor(cx).is_some()
        {
            let since = *self.too_low_since.get_or_insert(cx.fleet.now);
            return poll.floor_to_demand(cx, since);
        }
        0
    }

    /// A claim whose token is too low waits only a little longer for the other voters, which may have
    /// slower disks and lower floors.
    fn limit_wait_for_floors(&mut self, cx: &Circumstances<'_>) {
        let now = cx.fleet.now;
        let grace = self.grace(cx.fleet);
        if let Phase::Claiming { poll, give_up_at } = &mut self.phase
            && poll.floor(cx).is_some()
        {
            *give_up_at = (now + grace + now.since(poll.began)).min(*give_up_at);
        }
    }

    fn take_repeated_release(
        &mut self,
        cx: &Circumstances<'_>,
    ) -> Option<(Vec<NodeId>, LeaseMessage)> {
        let is_due = std::mem::take(&mut self.repeats_release);
        let withdrawn = self.withdrawn.as_ref()?;
        if !is_due || withdrawn.backed_until <= cx.fleet.now {
            return None;
        }
        let release = LeaseMessage::Release(withdrawn.claim.clone());
        Some((recipients(cx.fleet, cx.set), release))
    }

    fn is_detour_due(&self, now: Instant) -> bool {
        matches!(self.phase, Phase::Leading { .. })
            && self
                .detour
                .deadline(&self.lease)
                .is_some_and(|at| at <= now)
    }

    /// The claim or renewal for the voters that have not consented yet, if it is due.
    fn take_request(&mut self, cx: &Circumstances<'_>) -> Option<(Vec<NodeId>, LeaseMessage)> {
        let now = cx.fleet.now;
        let (Phase::Claiming { poll, .. } | Phase::Renewing { poll, .. }) = &mut self.phase else {
            return None;
        };
        if now < poll.send_at {
            return None;
        }
        let pause = step(cx.fleet) * ANSWER_STEPS + now.since(poll.began);
        poll.send_at = now + pause.min(self.lease.term() / RETRANSMISSIONS_PER_TERM);
        let mut silent = recipients(cx.fleet, cx.set);
        if self.lease.granted {
            silent.extend(future_voters(cx.fleet, cx.set, cx.successors));
        }
        silent.retain(|&id| !poll.consents.is_final(id));
        let request = Request {
            lease: self.lease.clone(),
            serial: self.serial,
            released: cx.released,
        };
        Some((silent, LeaseMessage::Request(request)))
    }

    fn poll(&mut self, now: Instant) -> Poll {
        self.serial = self.serial.wrapping_add(1);
        Poll {
            began: now,
            send_at: now,
            consents: Consents::default(),
            demands: Demands::default(),
            refusers: BTreeSet::new(),
        }
    }

    /// How long to wait for the remaining answers to a claim that looks lost.
    fn grace(&self, fleet: Fleet<'_>) -> Duration {
        self.backoff(fleet).max(step(fleet) * ANSWER_STEPS)
    }

    fn backoff(&self, fleet: Fleet<'_>) -> Duration {
        (step(fleet) * (1 << self.failures.min(16))).min(self.lease.term() / BACKOFFS_PER_TERM)
    }
}
