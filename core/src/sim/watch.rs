//! Queries about a world's member lists and events.

use std::collections::BTreeSet;

use super::ledger::WrongFailure;
use super::protocol::{Health, Protocol};
use super::world::World;
use crate::context::output::Event;
use crate::model::name::NodeName;
use crate::model::time::Instant;

impl<P: Protocol> World<P> {
    /// Whether the running nodes [agree](World::agree).
    pub fn is_converged(&self) -> bool {
        self.agree(&self.running())
    }

    /// Whether every node of `group` lists exactly that group as live members, at the same
    /// incarnations.
    ///
    /// # Panics
    /// If a node of the group is stopped.
    pub fn agree(&self, group: &[usize]) -> bool {
        let engine = |number: usize| self.nodes[number].engine();
        let Some(&first) = group.first() else {
            return true;
        };
        let digest = engine(first).digest();
        let same = |&number: &usize| {
            engine(number).size() == group.len() && engine(number).digest() == digest
        };
        group.iter().all(same)
            && group
                .iter()
                .all(|&n| self.health(first, n) <= Health::Suspect)
    }

    /// The state of `subject`, as `observer` sees it.
    ///
    /// # Panics
    /// If `observer` is stopped.
    pub fn health(&self, observer: usize, subject: usize) -> Health {
        self.nodes[observer]
            .engine()
            .health(self.nodes[subject].id())
    }

    /// Whether all other running nodes see `subject` in this state.
    pub fn all_hold(&self, subject: usize, health: Health) -> bool {
        let mut others = self.running().into_iter().filter(|&n| n != subject);
        others.all(|observer| self.health(observer, subject) == health)
    }

    /// Whether all other running nodes see `subject` as unknown or removed.
    pub fn all_rid_of(&self, subject: usize) -> bool {
        let rid = [Health::Unknown, Health::Removed];
        let mut others = self.running().into_iter().filter(|&n| n != subject);
        others.all(|observer| rid.contains(&self.health(observer, subject)))
    }

    /// The kinds of the events that `observer` emitted about `subject` at or after `since`, in
    /// order.
    ///
    /// The kinds are `joined`, `tags`, `suspected`, `refuted`, `failed`, `left`, `removed` and
    /// `forgotten`. Requires [`World::keeps_events`].
    pub fn history(&self, observer: usize, subject: usize, since: Instant) -> Vec<&str> {
        let name = &self.nodes[subject].name;
        let recent = self.nodes[observer]
            .events
            .iter()
            .filter(|(at, _)| *at >= since);
        recent
            .filter_map(|(_, event)| word(event).filter(|(_, n)| *n == name))
            .map(|w| w.0)
            .collect()
    }

    /// Number of events of one kind that all nodes emitted at or after `since`. See
    /// [`World::history`] for the kinds.
    pub fn count(&self, kind: &str, since: Instant) -> usize {
        let events = self.nodes.iter().flat_map(|node| &node.events);
        let recent = events.filter(|(at, _)| *at >= since);
        recent
            .filter(|(_, event)| word(event).is_some_and(|(word, _)| word == kind))
            .count()
    }

    /// The failure events about running nodes, at or after `since`.
    pub fn wrong_failures(&self, since: Instant) -> Vec<&WrongFailure> {
        let wrong = self.ledger.wrong_failures.iter();
        wrong.filter(|failure| failure.at >= since).collect()
    }

    /// Describes the member lists of the running nodes, for a test failure message. Nodes with
    /// equal lists are grouped, and at most 12 groups are shown.
    pub fn describe(&self) -> String {
        let mut views: Vec<(String, BTreeSet<usize>)> = Vec::new();
        for number in self.running() {
            let view = self.describe_view(number);
            match views.iter_mut().find(|(other, _)| *other == view) {
                Some((_, who)) => drop(who.insert(number)),
                None => views.push((view, BTreeSet::from([number]))),
            }
        }
        let lines = views
            .iter()
            .map(|(view, who)| format!("{who:?}\n  hold {view}\n"));
        format!(
            "at {:?}, {} views:\n{}",
            self.now,
            views.len(),
            lines.take(12).collect::<String>()
        )
    }

    fn describe_view(&self, number: usize) -> String {
        let engine = self.nodes[number].engine();
        let of = |health: Health| {
            let held = (0..self.nodes.len()).filter(|&n| self.health(number, n) == health);
            held.collect::<Vec<_>>()
        };
        let mut view = format!("digest {:016x}, size {}", engine.digest(), engine.size());
        for health in [
            Health::Unknown,
            Health::Suspect,
            Health::Failed,
            Health::Left,
            Health::Removed,
        ] {
            let who = of(health);
            if !who.is_empty() {
                view += &format!(", {health:?} {who:?}");
            }
        }
        view
    }
}

/// The kind of a member event, and the member's name.
pub(super) fn word(event: &Event) -> Option<(&'static str, &NodeName)> {
    Some(match event {
        Event::MemberJoined(profile) => ("joined", &profile.name),
        Event::TagsChanged(profile) => ("tags", &profile.name),
        Event::MemberSuspected(about) => ("suspected", &about.name),
        Event::MemberRefuted(about) => ("refuted", &about.name),
        Event::MemberFailed { member, .. } => ("failed", &member.name),
        Event::MemberLeft(about) => ("left", &about.name),
        Event::MemberRemoved(about) => ("removed", &about.name),
        Event::MemberForgotten(about) => ("forgotten", &about.name),
        _ => return None,
    })
}
