//! A node without an engine, for testing one component at a time.

use std::sync::Arc;
use std::time::Duration;

use super::{Context, Shared, Timer};
use crate::context::output::{Event, Membership, Output, Signal, Target};
use crate::members::fixtures;
use crate::members::local::LocalNode;
use crate::model::config::Config;
use crate::model::member::{Incarnation, Life, Profile};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::{Fleet, Founding};
use crate::wire::message::{ClusterId, Contact, Failed, Message, Rumor};

pub(crate) const CLUSTER: ClusterId = ClusterId(7);

pub(crate) fn at(millis: u64) -> Instant {
    Instant::ORIGIN + Duration::from_millis(millis)
}

/// The version that every sample member starts at.
pub(crate) fn life() -> Life {
    fixtures::life(1, 1)
}

/// The profile of sample member `n`. Member 0 is the local node.
pub(crate) fn profile(n: u8) -> Arc<Profile> {
    let mut profile = fixtures::profile(&format!("n{n}@10.0.0.{n}"), life());
    Arc::make_mut(&mut profile).address = ([10, 0, 0, n], 4370).into();
    profile
}

pub(crate) fn id(n: u8) -> NodeId {
    profile(n).id()
}

pub(crate) fn contact(n: u8) -> Contact {
    let profile = profile(n);
    Contact {
        name: profile.name.clone(),
        address: profile.address,
    }
}

/// A well-confirmed declaration by member `by` that member `n` failed.
pub(crate) fn failed(n: u8, by: u8) -> Failed {
    Failed::new(id(n), life(), id(by), 3)
}

pub(crate) struct Fixture {
    pub(crate) shared: Shared,
    pub(crate) now: Instant,
}

/// The outputs since they were last taken.
#[derive(Debug, Default)]
pub(crate) struct Outputs {
    pub(crate) sent: Vec<(Target, Message)>,
    pub(crate) events: Vec<Event>,
    pub(crate) signals: Vec<Signal>,
}

impl Fixture {
    /// Member 0 of a cluster with the live members `0..size`.
    pub(crate) fn new(size: u8) -> Self {
        let membership = Membership::founding(CLUSTER, Incarnation(1), false);
        let local = LocalNode::new((*profile(0)).clone(), "test".into(), &membership);
        let mut fixture = Self {
            shared: Shared::new(Config::lan(), local, 1),
            now: at(100_000),
        };
        (0..size).for_each(|n| fixture.apply(&Rumor::Alive(profile(n))));
        fixture
    }

    pub(crate) fn cx(&mut self) -> Context<'_> {
        self.shared.at(self.now)
    }

    /// Voting's view of a settled node.
    pub(crate) fn fleet(&self) -> Fleet<'_> {
        Fleet {
            now: self.now,
            cluster: CLUSTER.tag(),
            config: &self.shared.config,
            local: self.shared.local.profile(),
            roster: &self.shared.roster,
            isolated: false,
            catching_up_since: None,
            founding: Founding::Accept,
            restarting: false,
            slowdown: 1,
            busy: false,
            starvation_grace: Duration::ZERO,
        }
    }

    /// Changes the roster, as the engine would.
    pub(crate) fn apply(&mut self, rumor: &Rumor) {
        self.shared.roster.apply(self.now, rumor);
        self.shared.rings.touch(rumor.id());
    }

    /// Advances the clock to a pending timer's deadline, and stops the timer.
    pub(crate) fn expire(&mut self, timer: Timer) {
        let due = self.shared.timers.at(timer).expect("the timer is pending");
        self.now = self.now.max(due);
        self.shared.timers.stop(timer);
    }

    pub(crate) fn take(&mut self) -> Outputs {
        let mut outputs = Outputs::default();
        while let Some(output) = self.shared.outbox.pop() {
            match output {
                Output::Transmit(transmit) => {
                    let messages = transmit.packet.messages.into_iter();
                    let addressed = messages.map(|message| (transmit.to.clone(), message));
                    outputs.sent.extend(addressed);
                }
                Output::Event(event) => outputs.events.push(event),
                Output::Signal(signal) => outputs.signals.push(signal),
                _ => {}
            }
        }
        outputs
    }
}
