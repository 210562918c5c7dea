//! Retraction: a small side takes back its failure declarations, so that the others need not refute them.
//!
//! A rack that was cut off lists everybody else as failed. If it said so at its return, every member
//! would refute, and every node would handle all of those refutations. Instead, each node of the rack
//! asks a *witness* on the large side which members are alive, and lists those as alive again.
//!
//! ```text
//!          a sign of a heal              three witnesses            the whole answer
//!   Idle ──────────────────► Canvassing ────────────────► Fetching ─────────────────► retract
//!     ▲                          │ only small sides, or      │ timeout                   │
//!     │                          ▼ timeout                   ▼                           │
//!     └──────────────────────  Resting  ◄────────────────────┴───────────────────────────┘
//! ```
//!
//! Invariants:
//!
//! 1. A retraction is local, and restores exactly the version that had failed. The node is then like
//!    one that was paused throughout the partition, and regains quorum in the same way.
//! 2. A member that the witness does not list as alive stays failed.
//! 3. During an attempt, the node sends its declarations to no other side. One list of them makes
//!    everybody refute.
//! 4. Each state of an attempt lasts at most `suspicion_max`. While the node rests, sides merge by
//!    refutation.

mod canvass;
mod fetch;

use std::sync::Arc;
use std::time::Duration;

use crate::context::output::Class;
use crate::context::{Context, Timer};
use crate::model::member::{Fingerprint, Member, Profile};
use crate::model::name::NodeId;
use crate::model::sizes::ALL_TO_ALL_MAX;
use crate::model::time::Instant;
use crate::wire::message::{Contact, Failed, Message, Messages, Rumor};
use canvass::{Canvass, Reached};
use fetch::Fetch;

/// A stale witness passes its quorum on, for up to `suspicion_min` plus about 5 s even with fast probes.
/// The quorum bound must have room for that. It has with every profile.
const QUORUM_BOUND_MIN: Duration = Duration::from_secs(16);

#[derive(Debug, Default)]
pub(crate) struct Retraction {
    state: State,
    /// The latest claim of the other side that the local node has failed, and its sender.
    deferred: Option<(Contact, Failed)>,
    pub(crate) thresholds: Thresholds,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Idle,
    Canvassing(Box<Canvass>),
    Fetching(Box<Fetch>),
    /// An attempt ended at this time.
    Resting(Instant),
}

/// What a packet of records is to an attempt.
#[derive(Debug)]
pub(crate) enum Answer {
    Unrelated,
    /// It only shows which side its sender is on.
    Sample,
    /// A part of the witness's list.
    Partial,
    /// The last part. The witness lists these members as alive.
    Complete(Vec<Arc<Profile>>),
}

/// Which sides retract. The simulator lowers these values, so that its small clusters do too.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Thresholds {
    pub(crate) refuting_max: usize,
    /// The largest share of the members on a small side. A larger side would save few bytes, and send
    /// more messages.
    pub(crate) side_percent_max: usize,
    /// One witness is not enough: it may just have been cut off too, with a list that is now wrong.
    pub(crate) witnesses_min: usize,
}

impl Default for Thresholds {
    fn default() -> Self {
        Self {
            refuting_max: ALL_TO_ALL_MAX,
            side_percent_max: 20,
            witnesses_min: 3,
        }
    }
}

impl Retraction {
    /// Whether an attempt is running, so that the node keeps its declarations to itself.
    pub(crate) fn withholds(&self) -> bool {
        matches!(self.state, State::Canvassing(_) | State::Fetching(_))
    }

    /// Whether to omit the declarations from a sync. A peer with the same live members, such as a joiner, has
    /// nobody to tell, and needs them to know that it is on a small side.
    pub(crate) fn withholds_from(&self, cx: &Context<'_>, peer: Fingerprint) -> bool {
        self.withholds() && peer != cx.roster.fingerprint()
    }

    pub(crate) fn resting_since(&self) -> Option<Instant> {
        match self.state {
            State::Resting(since) => Some(since),
            State::Idle | State::Canvassing(_) | State::Fetching(_) => None,
        }
    }

    /// Forgets the current cluster.
    pub(crate) fn reset(&mut self) {
        self.state = State::Idle;
        self.deferred = None;
    }

    /// A node without quorum has seen a refutation, or a sign of life from outside its side. `stranger` is the
    /// sender of that, if it is a failed member.
    pub(crate) fn on_sign_of_heal(&mut self, cx: &mut Context<'_>, stranger: Option<&Contact>) {
        let is_over = |since| cx.now.since(since) >= cx.config.suspicion_min;
        if self.resting_since().is_some_and(is_over) {
            self.state = State::Idle;
        }
        if matches!(self.state, State::Idle)
            && self.applies(cx)
            && let Some(canvass) = Canvass::start(cx, self.thresholds.witnesses_min)
        {
            self.state = State::Canvassing(Box::new(canvass));
        }
        if let (State::Canvassing(canvass), Some(stranger)) = (&mut self.state, stranger) {
            canvass.on_stranger(cx, stranger);
        }
    }

    fn applies(&self, cx: &Context<'_>) -> bool {
        let size = cx.roster.cluster_size();
        // Rule: small-sides-retract
        cx.config.autoheal
            && cx.config.quorum_overlap_max() >= QUORUM_BOUND_MIN
            && !cx.config.has_short_quorum_bound()
            && !cx.local.is_leaving()
            && size > self.thresholds.refuting_max
            && cx.roster.present() * 100 <= size * self.thresholds.side_percent_max
    }

    /// Call this during an attempt. It takes out of a packet the other side's claims that this node has
    /// failed. A refutation would make dozens of members dial this node, and so delay the witness's answer.
    /// A removal stays in the packet.
    pub(crate) fn defer(&mut self, cx: &Context<'_>, from: &Contact, messages: &mut Messages) {
        if !cx.roster.member(from.id()).is_some_and(Member::is_failed) {
            return;
        }
        messages.retain(|message| {
            let claimed = match message {
                Message::Ping(ping) => ping.suspect,
                Message::Rumor(Rumor::Failed(failed)) if failed.id == cx.me => Some(failed.life),
                _ => None,
            };
            let Some(life) = claimed.filter(|&life| life >= cx.local.life()) else {
                return true;
            };
            self.deferred = Some((from.clone(), Failed::new(cx.me, life, from.id(), 0)));
            false
        });
    }

    /// The deferred declaration about the local node, once the attempt is over.
    pub(crate) fn take_deferred(&mut self) -> Option<(Contact, Failed)> {
        let is_over = !self.withholds();
        self.deferred.take_if(|_| is_over)
    }

    pub(crate) fn on_records(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        records: &[Rumor],
    ) -> Answer {
        match &mut self.state {
            State::Canvassing(canvass) if canvass.is_answer(from, records) => {
                match canvass.on_answer(cx, from, records) {
                    Some(Reached::LargeSide) => {
                        alert_neighbors(cx, &records[0]);
                        self.state =
                            State::Fetching(Box::new(Fetch::start(cx, from, canvass.sample())));
                    }
                    Some(Reached::SmallSides) => self.end(cx),
                    None => {}
                }
                Answer::Sample
            }
            State::Fetching(fetch) if fetch.is_late_sample(from, records) => Answer::Sample,
            State::Fetching(fetch) if fetch.witness() == from => {
                let Some(alive) = fetch.on_records(records) else {
                    return Answer::Partial;
                };
                self.end(cx);
                Answer::Complete(alive)
            }
            _ => Answer::Unrelated,
        }
    }

    pub(crate) fn on_timer(&mut self, cx: &mut Context<'_>) {
        // Members may have restarted, so that the side is no longer small.
        let applies = self.applies(cx);
        match &mut self.state {
            State::Canvassing(canvass) if applies && cx.now < canvass.deadline() => {
                canvass.retry(cx);
            }
            // The sign was false. Nobody waits to merge, and the heal may come at any moment.
            State::Canvassing(canvass) if !canvass.had_contact() => self.state = State::Idle,
            State::Canvassing(_) | State::Fetching(_) => self.end(cx),
            State::Idle | State::Resting(_) => {}
        }
    }

    fn end(&mut self, cx: &mut Context<'_>) {
        cx.timers.stop(Timer::Retraction);
        self.state = State::Resting(cx.now);
    }
}

/// Gives the neighbors a sign of the heal. They will soon sync with this node, and must be withholding their
/// declarations by then.
fn alert_neighbors(cx: &mut Context<'_>, witness: &Rumor) {
    for id in cx.neighbors() {
        cx.send(id, Class::Reliable, [Message::Rumor(witness.clone())]);
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::context::fixture::{Fixture, contact, failed, id, profile};

    /// One of three nodes that are left of a hundred, just after a sign of a heal.
    fn canvassing() -> (Fixture, Retraction) {
        let mut node = Fixture::new(100);
        (3..100).for_each(|n| node.apply(&Rumor::Failed(failed(n, 1))));
        let mut retraction = Retraction::default();
        retraction.on_sign_of_heal(&mut node.cx(), None);
        (node, retraction)
    }

    /// The answers of the large side to the requests so far.
    fn answers(node: &mut Fixture) -> Vec<Vec<Rumor>> {
        let record = |asked| Rumor::Alive(profile((0..100).find(|&n| id(n) == asked).unwrap()));
        let answer = |(_, message)| match message {
            Message::Want(ids) => Some(ids.into_iter().map(record).collect()),
            _ => None,
        };
        node.take().sent.into_iter().filter_map(answer).collect()
    }

    #[test]
    fn repeated_answers_to_the_canvass_are_no_part_of_the_list() {
        let (mut node, mut retraction) = canvassing();
        let samples = answers(&mut node);
        for records in samples.iter().cycle().take(30) {
            let answer = retraction.on_records(&mut node.cx(), records[0].id(), records);
            assert_matches!(answer, Answer::Sample);
        }
        let list = answers(&mut node).pop().unwrap();
        let answer = retraction.on_records(&mut node.cx(), samples[2][0].id(), &list);
        assert_matches!(answer, Answer::Complete(alive) if alive.len() == 97);
    }

    #[test]
    fn an_unanswered_canvass_ends_in_time_and_rests_only_if_somebody_waits_to_merge() {
        for stranger in [None, Some(contact(50))] {
            let (mut node, mut retraction) = canvassing();
            let deadline = node.now + node.shared.config.suspicion_max;
            retraction.on_sign_of_heal(&mut node.cx(), stranger.as_ref());
            while node.now < deadline {
                node.expire(Timer::Retraction);
                retraction.on_timer(&mut node.cx());
            }
            assert!(!retraction.withholds());
            retraction.on_sign_of_heal(&mut node.cx(), None);
            assert_eq!(retraction.withholds(), stranger.is_none());
        }
    }

    #[test]
    fn a_canvass_ends_when_the_side_has_grown_and_hides_nothing_from_its_own_side() {
        let (mut node, mut retraction) = canvassing();
        let own = node.shared.roster.fingerprint();
        assert!(retraction.withholds() && !retraction.withholds_from(&node.cx(), own));
        (100..130).for_each(|n| node.apply(&Rumor::Alive(profile(n))));
        retraction.on_timer(&mut node.cx());
        assert!(!retraction.withholds());
    }
}
