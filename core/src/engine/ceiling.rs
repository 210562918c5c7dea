//! Ignores absurdly high incarnations and admissions, which a member could never exceed to refute them.
//!
//! Any fixed limit has the same flaw as the end of the integer range: a report at exactly the limit
//! cannot be refuted. So the ceiling rises by one step, at most once per second, while reports exceed it.
//! A refutation just above the ceiling is accepted at once or when it is repeated. A steady stream of
//! excessive reports would take 17 years to raise the ceiling to half of the integer range.

use std::time::Duration;

use super::Start;
use crate::model::member::{Admission, Incarnation, Life, Standing, State};
use crate::model::time::Instant;
use crate::wire::message::{Message, Packet, Refusal, Rumor};

/// The initial ceiling. It allows a million joins of one name, and a start time 140,000 years from now.
const INITIAL: Life = life(1 << 20, 1 << 52);
const STEP: Life = life(4, 1 << 24);
const STEP_INTERVAL: Duration = Duration::from_secs(1);
/// The limit for stored values. Only release 0.1.0, which had no ceiling, can have stored a higher one.
const HIGHEST: Life = life(u32::MAX / 2, u64::MAX / 2);

/// The highest admission and the highest incarnation that the node believes.
#[derive(Debug)]
pub(super) struct Ceiling {
    limit: Life,
    raised: Option<Instant>,
}

impl Ceiling {
    /// Discards the absurd parts of the stored state. The ceiling starts at or above all remaining
    /// values.
    pub(super) fn restore(start: &mut Start) -> Self {
        let mut limit = INITIAL;
        let mut keep = |stored: Life| {
            let is_sane = is_within(stored, HIGHEST);
            if is_sane {
                limit.admission = limit.admission.max(stored.admission);
                limit.incarnation = limit.incarnation.max(stored.incarnation);
            }
            is_sane
        };
        let own = &mut start.membership;
        if !keep(life(own.admission.0, 0)) {
            own.admission = Admission::default();
        }
        if !keep(life(0, own.incarnation.0)) {
            own.incarnation = Incarnation(start.instance.started_ms());
        }
        start.contacts.retain(|it| keep(claimed(it.standing)));
        start.tombstones.retain(|(_, it)| keep(life(it.0, 0)));
        Self {
            limit,
            raised: None,
        }
    }

    /// Removes the reports that exceed the ceiling from a packet, and returns their number.
    pub(super) fn screen(&mut self, now: Instant, packet: &mut Packet) -> u64 {
        let mut ignored = 0;
        let mut admits = |life: Life| {
            let is_admitted = self.admits(now, life);
            ignored += u64::from(!is_admitted);
            is_admitted
        };
        packet
            .messages
            .retain_mut(|message| screen(message, &mut admits));
        ignored
    }

    pub(super) fn admits(&mut self, now: Instant, claim: Life) -> bool {
        if is_within(claim, self.limit) {
            return true;
        }
        if self.raised.is_none_or(|at| now.since(at) >= STEP_INTERVAL) {
            self.raised = Some(now);
            self.limit = life(
                self.limit.admission.0.saturating_add(STEP.admission.0),
                self.limit.incarnation.0.saturating_add(STEP.incarnation.0),
            );
        }
        is_within(claim, self.limit)
    }
}

/// Removes the parts of a message that `admits` rejects. Returns whether to keep the rest.
fn screen(message: &mut Message, admits: &mut impl FnMut(Life) -> bool) -> bool {
    let mut admits_rumor = |rumor: &Rumor| match rumor {
        Rumor::Absent { profile, .. } if !admits(profile.life) => false,
        _ => admits(claimed(rumor.standing())),
    };
    match message {
        Message::Rumor(rumor) => return admits_rumor(rumor),
        Message::Records(records) => records.retain(admits_rumor),
        Message::Ping(ping) => ping.suspect = ping.suspect.filter(|it| admits(*it)),
        Message::PingRequest(request) => request.suspect = request.suspect.filter(|it| admits(*it)),
        Message::Suspect(suspect) => return admits(suspect.life),
        Message::Summaries(summaries) => summaries.items.retain(|(_, it)| admits(claimed(*it))),
        Message::JoinRequest(request) => return admits(request.profile.life),
        Message::JoinGranted(granted) => {
            granted.members.retain(|profile| admits(profile.life));
            return admits(life(granted.admission.0, granted.floor.0));
        }
        Message::JoinRefused(refused) => {
            if let Refusal::Removed { admission } = refused.refusal {
                return admits(life(admission.0, 0));
            }
        }
        // Batched reports need no check, because their versions are relative to those that the
        // receiver holds.
        Message::Failures(_) | Message::Refutations(_) => {}
        Message::Ack(_)
        | Message::Nack(_)
        | Message::Compare(_)
        | Message::Want(_)
        | Message::QuorumQuery(_)
        | Message::QuorumProof(_)
        | Message::WrongCluster(_) => {}
    }
    true
}

/// The version to check against the ceiling. For a removal, only the admission counts.
fn claimed(standing: Standing) -> Life {
    match standing.state {
        State::Removed => life(standing.life.admission.0, 0),
        _ => standing.life,
    }
}

fn is_within(claim: Life, limit: Life) -> bool {
    claim.admission <= limit.admission && claim.incarnation <= limit.incarnation
}

const fn life(admission: u32, incarnation: u64) -> Life {
    Life {
        admission: Admission(admission),
        incarnation: Incarnation(incarnation),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::output::Membership;
    use crate::engine::KnownPeer;
    use crate::model::member::Instance;
    use crate::model::name::NodeId;
    use crate::wire::message::ClusterId;

    #[test]
    fn implausible_stored_state_is_discarded_and_the_rest_is_kept() {
        let contact = |life| KnownPeer {
            name: "b@h".parse().unwrap(),
            address: ([10, 0, 0, 2], 4370).into(),
            standing: Standing::left(life),
            forgotten: false,
            crashed: false,
        };
        let high = life(1 << 25, 1 << 60);
        let mut start = Start {
            name: "a@h".parse().unwrap(),
            address: ([10, 0, 0, 1], 4370).into(),
            rpc_port: 5370,
            instance: Instance::new(77, 0),
            version: "".into(),
            tags: [].into(),
            cluster_name: "convoke".into(),
            membership: Membership::founding(ClusterId(1), Incarnation(u64::MAX), false),
            contacts: [high, life(1, u64::MAX)].map(contact).into(),
            tombstones: [3, u32::MAX].map(|it| (NodeId(1), Admission(it))).into(),
        };
        let mut ceiling = Ceiling::restore(&mut start);
        assert_eq!(start.membership.incarnation, Incarnation(77));
        assert_eq!(start.contacts, [contact(high)]);
        assert_eq!(start.tombstones, [(NodeId(1), Admission(3))]);
        assert!(ceiling.admits(Instant::ORIGIN, high));
    }
}
