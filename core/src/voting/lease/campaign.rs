//! One candidate in one election: when it claims the lease, and how it renews it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::detour::Detour;
use super::message::to_millis;
use super::poll::Poll;
use super::turn::{self, step};
use super::{
    CandidacyState, Consent, Consents, Demands, ElectionName, Lease, LeaseMessage, Refusal,
    Request, WaitReason,
};
use crate::name::NodeId;
use crate::release::Capability;
use crate::time::Instant;
use crate::voting::fleet::Fleet;
use crate::voting::reconfiguration::seats;
use crate::voting::voters::{VOTERS_MAX, Voter, VoterSet};

/// The part of a term that the holder relies on, in tenths. This is safe even if the holder's clock
/// is 5% slow and a voter's is 5% fast.
const TRUSTED_TENTHS: u32 = 9;
const RENEWALS_PER_TERM: u32 = 3;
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
    /// The last claim that failed, and the time until which a voter may still back it.
    withdrawn: Option<(Lease, Instant)>,
    /// The voter set has changed, so the release of `withdrawn` must be sent again: the new voters
    /// may have inherited that claim.
    repeats_release: bool,
    detour: Detour,
    phase: Phase,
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
    pub(in crate::voting) rng: &'a mut fastrand::Rng,
    /// Receives the messages to send, each with its recipients.
    pub(in crate::voting) sent: &'a mut Vec<(Vec<NodeId>, LeaseMessage)>,
    /// Receives the token floor to ask for, if a claim failed because its token was too low.
    pub(in crate::voting) floor: &'a mut u64,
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
        let (token, key) = (self.lease.token, self.lease.campaign);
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
            &Phase::Leading { renew_at, .. } => {
                Some((self.detour.deadline(&self.lease)).map_or(renew_at, |at| at.min(renew_at)))
            }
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
        (self.seen, self.lease.token, self.withdrawn) = (0, 0, None);
        self.phase = match self.lease.granted {
            true => Phase::Ended,
            false => Phase::Blocked(WaitReason::Claiming),
        };
    }

    /// Acts on the answers and on the time.
    pub(in crate::voting) fn advance(&mut self, cx: &mut Circumstances<'_>) {
        while let Some(next) = self.next_phase(cx) {
            self.phase = next;
        }
        let (fleet, grace) = (cx.fleet, self.grace(cx.fleet));
        if std::mem::take(&mut self.repeats_release)
            && let Some((claim, _)) = self.withdrawn.as_ref().filter(|it| fleet.now < it.1)
        {
            let release = LeaseMessage::Release(claim.clone());
            cx.sent.push((recipients(fleet, cx.set), release));
        }
        match &mut self.phase {
            // Wait a little longer for the other voters, which may have slower disks and lower floors.
            Phase::Claiming { poll, give_up_at } if poll.floor(cx).is_some() => {
                *give_up_at = (fleet.now + grace + fleet.now.since(poll.began)).min(*give_up_at);
            }
            Phase::Leading { .. }
                if (self.detour.deadline(&self.lease)).is_some_and(|at| at <= fleet.now) =>
            {
                let voters = recipients(fleet, cx.set);
                cx.sent
                    .extend(self.detour.check(fleet, &self.lease, voters, cx.rng));
            }
            _ => {}
        }
        if let Phase::Claiming { poll, .. } | Phase::Renewing { poll, .. } = &mut self.phase
            && poll.send_at <= cx.fleet.now
        {
            let pause = step(cx.fleet) * ANSWER_STEPS + cx.fleet.now.since(poll.began);
            poll.send_at = cx.fleet.now + pause.min(self.lease.term() / 10);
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
            cx.sent.push((silent, LeaseMessage::Request(request)));
        }
    }

    fn next_phase(&mut self, cx: &mut Circumstances<'_>) -> Option<Phase> {
        let (now, term) = (cx.fleet.now, self.lease.term());
        let leading = |poll: &Poll, renew_at| Phase::Leading {
            until: poll.began + term * TRUSTED_TENTHS / 10,
            renew_at,
        };
        match &self.phase {
            Phase::Ended => None,
            Phase::Leading { until, .. } | Phase::Renewing { until, .. } if *until <= now => {
                // Send no release: a user on another host, whose clock is slower, may still rely on
                // the lease.
                Some(Phase::Ended)
            }
            // The host was paused together with its clock, and the lease has expired elsewhere.
            Phase::Leading { .. } | Phase::Renewing { .. }
                if cx.leases.iter().any(|it| it.succeeds(&self.lease)) =>
            {
                Some(Phase::Ended)
            }
            &Phase::Leading { until, renew_at } => (renew_at <= now).then(|| {
                self.detour.on_renewal(now);
                Phase::Renewing {
                    until,
                    poll: self.poll(now),
                }
            }),
            Phase::Renewing { poll, .. } => {
                (poll.is_won(cx)).then(|| leading(poll, poll.began + term / RENEWALS_PER_TERM))
            }
            Phase::Claiming { poll, give_up_at } if *give_up_at <= now || poll.is_lost(cx) => {
                if poll.floor(cx).is_some() {
                    let since = *self.too_low_since.get_or_insert(now);
                    *cx.floor = poll.floor_to_demand(cx, since).max(*cx.floor);
                }
                cx.sent.extend(self.releases(cx.fleet, cx.set));
                self.withdrawn = Some((self.lease.clone(), now + term));
                let pause = self.backoff(cx.fleet).mul_f64(cx.rng.f64());
                self.failures = self.failures.saturating_add(1);
                Some(Phase::Due(now + step(cx.fleet) / 10 + pause))
            }
            // The first renewal tells the voters of the grant.
            Phase::Claiming { poll, .. } => poll.is_won(cx).then(|| {
                self.lease.granted = true;
                leading(poll, now)
            }),
            Phase::Blocked(_) | Phase::Due(_) => self.next_while_waiting(cx),
        }
    }

    fn next_while_waiting(&mut self, cx: &mut Circumstances<'_>) -> Option<Phase> {
        let now = cx.fleet.now;
        let rivals = cx.leases.iter().filter(|it| it.name == self.lease.name);
        let rivals = rivals.filter(|it| it.campaign != self.lease.campaign);
        let rival = rivals.max_by_key(|it| (it.granted, it.token));
        let tokens = [cx.consented, cx.released, rival.map_or(0, |it| it.token)];
        self.seen = tokens.into_iter().fold(self.seen, u64::max);
        let held = rival.map(|rival| match rival.granted {
            true => WaitReason::HeldBy(rival.holder.clone()),
            false => WaitReason::Claiming,
        });
        if let Some(rival) = rival.filter(|rival| rival.granted) {
            (self.predecessor, self.failures, self.refusal) = (Some(rival.holder.id()), 0, None);
        }
        if self.failures == 0 || cx.obstacle.is_some() {
            self.too_low_since = None;
        }
        match (&self.phase, cx.obstacle.cloned().or(held)) {
            (Phase::Blocked(before), Some(reason)) if *before == reason => None,
            (_, Some(reason)) => Some(Phase::Blocked(reason)),
            (Phase::Due(at), None) if now < *at => None,
            (Phase::Due(_), None) => {
                cx.set?;
                self.lease.token = self.seen.max(self.lease.token).saturating_add(1);
                Some(Phase::Claiming {
                    poll: self.poll(now),
                    give_up_at: now + self.lease.term() / 2,
                })
            }
            (_, None) => {
                let contention = self.backoff(cx.fleet) - step(cx.fleet).min(self.lease.term() / 5);
                let turn = turn::delay(cx.fleet, &self.lease.name, self.predecessor, cx.rng);
                Some(Phase::Due(now + turn + contention.mul_f64(cx.rng.f64())))
            }
        }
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
        (step(fleet) * (1 << self.failures.min(16))).min(self.lease.term() / 5)
    }
}

/// The members that are not voters yet, and may be in the next set. They get the renewals and the
/// release too.
fn future_voters(
    fleet: Fleet<'_>,
    set: Option<&VoterSet>,
    successors: &[Arc<VoterSet>],
) -> BTreeSet<NodeId> {
    let may_sit = seats::may_sit(fleet.roster, set);
    let members = (fleet.roster.by_id()).filter(|&(id, it)| it.is_healthy() && may_sit(id));
    let proposed = successors.iter().flat_map(|set| &set.voters);
    let is_new = |id| set.is_some_and(|set| set.seat(id).is_none());
    (members.map(|(id, _)| id).take(VOTERS_MAX))
        .chain(proposed.map(Voter::id))
        .filter(|&id| is_new(id) && fleet.may_answer(id) && fleet.extends_leases(id))
        .collect()
}

/// The voters that may answer a message about leases.
pub(in crate::voting) fn recipients(fleet: Fleet<'_>, set: Option<&VoterSet>) -> Vec<NodeId> {
    let voters = set.iter().flat_map(|set| &set.voters).map(Voter::id);
    voters
        .filter(|&id| fleet.may_answer(id) && fleet.has(id, Capability::Leases))
        .collect()
}
