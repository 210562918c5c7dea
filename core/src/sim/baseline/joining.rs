//! Joining, leaving and reconnecting.
//!
//! A join is a full state exchange with the seed. A leaving node broadcasts its own death, and is
//! done when that broadcast reaches its transmission limit. memberlist never reconnects to dead
//! members, so its partitions do not heal. Serf periodically tries a random dead member, and after a
//! restart it tries the members that it knew.

use std::collections::VecDeque;

use crate::context::output::{JoinError, Keys, Signal, Target};
use crate::model::time::Instant;
use crate::wire::message::Contact;

use super::Baseline;
use super::timers::Timer;
use crate::sim::protocol::Action;

/// A join that awaits the seed's reply.
#[derive(Debug)]
pub(super) struct Joining {
    seed: Target,
    /// For a rejoin after a restart, the previous members to try next. The result of a rejoin is
    /// not signaled.
    others: Option<VecDeque<Contact>>,
}

/// The progress of the local node's graceful leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Departure {
    Staying,
    /// Its leave message is being broadcast.
    Leaving,
    /// It has left, and is idle until it is shut down. Only a new process can join again.
    Gone,
}

impl Baseline {
    /// Starts a join through `seed`.
    pub(super) fn begin_join(&mut self, now: Instant, seed: Target) {
        if self.departure != Departure::Staying {
            return self.end_join(Err(JoinError::Busy));
        }
        if self.joining.as_ref().is_some_and(|j| j.others.is_none()) {
            return self.end_join(Err(JoinError::Busy));
        }
        if address_of(&seed) == self.contact.address {
            return self.end_join(Err(JoinError::Myself));
        }
        self.ask_to_join(now, seed, None);
    }

    /// Tries to join through each contact in random order, until one answers.
    pub(super) fn rejoin(&mut self, now: Instant, mut contacts: Vec<Contact>) {
        self.rng.shuffle(&mut contacts);
        self.try_next(now, contacts.into());
    }

    fn try_next(&mut self, now: Instant, mut contacts: VecDeque<Contact>) {
        if let Some(contact) = contacts.pop_front() {
            self.ask_to_join(now, Target::Node(contact), Some(contacts));
        }
    }

    fn ask_to_join(&mut self, now: Instant, seed: Target, others: Option<VecDeque<Contact>>) {
        self.joining = Some(Joining {
            seed: seed.clone(),
            others,
        });
        self.timers
            .set(Timer::Join, now + self.config.stream_timeout);
        self.push(seed, false);
    }

    /// Completes the join if `from`, which replied with its state, is the seed.
    pub(super) fn on_joined(&mut self, from: &Contact) {
        let is_seed = |joining: &mut Joining| address_of(&joining.seed) == from.address;
        if let Some(joining) = self.joining.take_if(is_seed) {
            self.timers.stop(Timer::Join);
            if joining.others.is_none() {
                self.end_join(Ok(()));
            }
        }
    }

    /// Fails the join if the undeliverable packet was for the seed.
    pub(super) fn on_seed_unreachable(&mut self, now: Instant, to: &Target, cause: &str) {
        let is_seed = self.joining.as_ref().is_some_and(|j| j.seed == *to);
        if is_seed {
            self.join_failed(now, JoinError::Unreachable(cause.to_owned()));
        }
    }

    pub(super) fn on_join_timeout(&mut self, now: Instant) {
        self.join_failed(now, JoinError::Timeout(self.config.stream_timeout));
    }

    fn join_failed(&mut self, now: Instant, error: JoinError) {
        self.timers.stop(Timer::Join);
        match self.joining.take().map(|joining| joining.others) {
            None => {}
            Some(None) => self.end_join(Err(error)),
            Some(Some(others)) => self.try_next(now, others),
        }
    }

    fn end_join(&mut self, result: Result<(), JoinError>) {
        let signal = Signal::JoinEnded(result.map(|()| Keys::Kept));
        self.out.push_back(Action::Signal(signal));
    }

    /// Starts a graceful leave by broadcasting the leave message.
    pub(super) fn begin_leave(&mut self, now: Instant) {
        if self.departure != Departure::Staying {
            return;
        }
        self.departure = Departure::Leaving;
        self.timers
            .set(Timer::Leave, now + self.config.leave_timeout);
        let leave_claim = self.claim(self.own_slot(), self.incarnation);
        self.on_dead(now, &leave_claim);
        if self.members.present() == 0 {
            self.finish_leave();
        }
    }

    /// Ends the leave if its broadcast has reached the transmission limit.
    pub(super) fn finish_leave_when_sent(&mut self) {
        if self.departure == Departure::Leaving && !self.broadcasts.contains(self.me) {
            self.finish_leave();
        }
    }

    /// Ends the leave, after its broadcast or at its timeout.
    pub(super) fn finish_leave(&mut self) {
        if self.departure == Departure::Leaving {
            self.departure = Departure::Gone;
            self.timers.clear();
            self.out.push_back(Action::Signal(Signal::LeaveEnded));
        }
    }

    /// Tries to reconnect to a random failed member, with probability `failed / live members`.
    pub(super) fn on_reconnect_due(&mut self, now: Instant) {
        let Some(interval) = self.config.reconnect else {
            return;
        };
        self.timers.set(Timer::Reconnect, now + interval);
        let lost = self.lost.len();
        if lost == 0 {
            return;
        }
        let present = self.members.present().max(1);
        let index = self.rng.usize(..lost);
        if self.rng.f64() * present as f64 <= lost as f64 {
            let (_, profile) = self.lost.get_index(index).expect("within the length");
            let contact = super::contact_of(profile);
            self.push(Target::Node(contact), false);
        }
    }

    /// Whether this member is a candidate for reconnection.
    #[cfg(test)]
    pub(super) fn is_lost(&self, id: crate::model::name::NodeId) -> bool {
        self.lost.contains_key(&id)
    }
}

fn address_of(target: &Target) -> std::net::SocketAddr {
    match target {
        Target::Node(contact) => contact.address,
        Target::Address(address) => *address,
    }
}
