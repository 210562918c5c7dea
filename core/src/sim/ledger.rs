//! Counts the events of all processes, and records when each node learned of a change.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use super::directory::Directory;
use super::network::Network;
use super::node::Node;
use super::protocol::{Health, Protocol};
use super::report::Note;
use super::sides::Sides;
use crate::context::output::Event;
use crate::model::member::Life;
use crate::model::name::NodeName;
use crate::model::time::Instant;

/// Counts the events of all nodes since the world was created, or since [`Ledger::reset`].
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    /// Number of suspicion events.
    pub suspicions: u64,
    /// Number of those suspicions that were refuted.
    pub refutations: u64,
    /// The observer and the subject of each open suspicion.
    open: HashSet<(u32, u32)>,
    /// Number of false failure events: those about a running node that is not
    /// [`unwell`](Ledger::unwell), at a node that is not partitioned from it.
    pub false_failed_events: u64,
    /// The nodes that those events were about.
    pub false_failed: BTreeSet<usize>,
    /// Number of those events at nodes that were not `unwell` themselves.
    pub false_failed_at_well: u64,
    /// The first 100,000 failure events about running nodes, reachable or not.
    pub wrong_failures: Vec<WrongFailure>,
    /// Nodes that the scenario impairs, for example by pauses or packet loss. Declaring them failed
    /// does not count as false.
    pub unwell: BTreeSet<usize>,
    /// Whether a failure event counts as false even if the node that emits it can send to the member
    /// but not receive from it. Set it when only a few nodes have inbound loss: they should recognize
    /// that the fault is local, which a whole side of a partition cannot. Default `false`.
    pub counts_inbound_loss: bool,
    /// The member state changes at all nodes, up to [`Ledger::notes_max`].
    pub notes: Vec<Note>,
    /// Maximum number of [`Ledger::notes`]. Default 0.
    pub notes_max: usize,
    watches: BTreeMap<usize, Watch>,
    /// For each node, the number of failure events about it while its process existed, even if paused.
    pub(super) running_failed: BTreeMap<usize, u64>,
    /// The same without the events across a partition of the standard scenario, which are correct.
    pub(super) wrong_verdicts: BTreeMap<usize, u64>,
}

/// A failure event about a node that was running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrongFailure {
    /// The time of the event.
    pub at: Instant,
    /// The node that emitted it.
    pub by: usize,
    /// The node that it was about.
    pub about: usize,
}

/// Records when the other nodes learn of one node's state: see [`Ledger::watch`].
#[derive(Clone, Debug)]
pub struct Watch {
    /// The awaited state.
    pub want: Health,
    /// The start of the measurement.
    pub since: Instant,
    /// When any node first suspected the watched node.
    pub first_suspected: Option<Instant>,
    /// When each node first reported the awaited state, by node index.
    pub known: BTreeMap<usize, Instant>,
}

/// Maximum length of [`Ledger::wrong_failures`].
const WRONG_FAILURES_MAX: usize = 100_000;

impl Ledger {
    /// Starts to record when each other node reports `subject` as `want`. Durations are measured
    /// from `since`. Replaces any earlier watch of that node.
    pub fn watch(&mut self, subject: usize, want: Health, since: Instant) {
        self.watches.insert(
            subject,
            Watch {
                want,
                since,
                first_suspected: None,
                known: BTreeMap::new(),
            },
        );
    }

    /// The watch of a node, if it has one.
    pub fn watch_of(&self, subject: usize) -> Option<&Watch> {
        self.watches.get(&subject)
    }

    /// All watches, with the index of the watched node.
    pub fn watches(&self) -> impl Iterator<Item = (usize, &Watch)> {
        self.watches
            .iter()
            .map(|(&subject, watch)| (subject, watch))
    }

    /// Whether any node suspects this one.
    pub(super) fn is_suspected(&self, subject: usize) -> bool {
        self.open
            .iter()
            .any(|&(_, about)| about as usize == subject)
    }

    /// Counts suspicions and refutations. Each suspicion counts as refuted at most once.
    fn note_suspicion(&mut self, who: (u32, u32), event: &Event) {
        match event {
            Event::MemberSuspected(_) => {
                self.suspicions += 1;
                self.open.insert(who);
            }
            Event::MemberRefuted(_) => self.refutations += u64::from(self.open.remove(&who)),
            _ => drop(self.open.remove(&who)),
        }
    }

    /// Clears all counters, records and watches. Keeps `unwell`, `counts_inbound_loss` and `notes_max`.
    pub fn reset(&mut self) {
        let unwell = std::mem::take(&mut self.unwell);
        *self = Self {
            unwell,
            counts_inbound_loss: self.counts_inbound_loss,
            notes_max: self.notes_max,
            ..Self::default()
        };
    }
}

impl Watch {
    /// The time until the last of `observers` reported the awaited state, or `None` if any of them
    /// has not reported it.
    pub fn known_by(&self, observers: impl IntoIterator<Item = usize>) -> Option<Duration> {
        let mut last = self.since;
        for observer in observers {
            last = last.max(*self.known.get(&observer)?);
        }
        Some(last.since(self.since))
    }

    /// The time until the first node reported the awaited state.
    pub fn first_known(&self) -> Option<Duration> {
        let first = self.known.values().min()?;
        Some(first.since(self.since))
    }

    /// The time until the first suspicion.
    pub fn suspected(&self) -> Option<Duration> {
        Some(self.first_suspected?.since(self.since))
    }
}

/// The true state of a world, against which the ledger judges an event.
pub(super) struct Truth<'a, P: Protocol> {
    pub(super) now: Instant,
    pub(super) nodes: &'a [Node<P>],
    pub(super) directory: &'a Directory,
    pub(super) network: &'a Network,
    pub(super) sides: &'a Sides,
}

impl Ledger {
    /// Records an event of `observer`.
    pub(super) fn record<P: Protocol>(
        &mut self,
        truth: &Truth<'_, P>,
        observer: usize,
        event: &Event,
    ) {
        let Some((health, name)) = health(event) else {
            return;
        };
        let now = truth.now;
        let subject = match truth.directory.numbers_of(name.id()) {
            [] => return,
            [one] => *one,
            several => {
                let running = several.iter().find(|&&n| truth.nodes[n].is_running());
                *running.unwrap_or(&several[0])
            }
        };
        if let Event::MemberFailed { member, .. } = event {
            self.note_failure(truth, observer, subject, member.life);
        }
        let number = |n: usize| u32::try_from(n).expect("fewer nodes than addresses");
        let who = (number(observer), number(subject));
        self.note_suspicion(who, event);
        if let Some(watch) = self
            .watches
            .get_mut(&subject)
            .filter(|_| observer != subject)
        {
            if health == Health::Suspect {
                watch.first_suspected.get_or_insert(now);
            }
            if health == watch.want {
                watch.known.entry(observer).or_insert(now);
            }
        }
        if self.notes.len() < self.notes_max {
            self.notes.push(Note {
                at: now,
                observer: who.0,
                subject: who.1,
                health,
            });
        }
    }

    fn note_failure<P: Protocol>(
        &mut self,
        truth: &Truth<'_, P>,
        by: usize,
        about: usize,
        life: Life,
    ) {
        let Some(process) = &truth.nodes[about].process else {
            return;
        };
        // A declaration about the node's previous process is correct.
        if process.born.is_some_and(|born| life < born.life) {
            return;
        }
        *self.running_failed.entry(about).or_default() += 1;
        if !truth.sides.separate(by, about) || truth.network.is_open(by, about) {
            *self.wrong_verdicts.entry(about).or_default() += 1;
        }
        if !truth.nodes[about].is_running() {
            return;
        }
        if self.wrong_failures.len() < WRONG_FAILURES_MAX {
            let at = truth.now;
            self.wrong_failures.push(WrongFailure { at, by, about });
        }
        let has_outbound_loss = truth.network.is_cut(by, about);
        let has_inbound_loss = truth.network.is_cut(about, by);
        let apart = has_outbound_loss || (has_inbound_loss && !self.counts_inbound_loss);
        if !apart && !self.unwell.contains(&about) {
            self.false_failed_events += 1;
            self.false_failed.insert(about);
            if !self.unwell.contains(&by) {
                self.false_failed_at_well += 1;
            }
        }
    }
}

/// The state that an event reports, and the member that it is about.
fn health(event: &Event) -> Option<(Health, &NodeName)> {
    Some(match event {
        Event::MemberJoined(profile) => (Health::Alive, &profile.name),
        Event::MemberSuspected(about) => (Health::Suspect, &about.name),
        Event::MemberRefuted(about) => (Health::Alive, &about.name),
        Event::MemberFailed { member, .. } => (Health::Failed, &member.name),
        Event::MemberLeft(about) => (Health::Left, &about.name),
        Event::MemberRemoved(about) => (Health::Removed, &about.name),
        Event::MemberForgotten(about) => (Health::Unknown, &about.name),
        _ => return None,
    })
}
