use std::time::Duration;

use proptest::prelude::*;

use super::super::queue::TICKS_MAX;
use super::*;
use crate::members::fixtures::{life, profile};
use crate::model::member::Standing;
use crate::wire::message::Failed;

const ME: NodeId = NodeId(0);

fn at(millis: u64) -> Instant {
    Instant::ORIGIN + Duration::from_millis(millis)
}

fn alive(n: u64) -> Rumor {
    Rumor::Alive(profile(&format!("n{n}@10.0.0.1"), life(1, 1)))
}

fn failed(n: u64) -> Rumor {
    Rumor::Failed(Failed {
        id: NodeId(n),
        life: life(1, 1),
        by: NodeId(7),
        reporters: 3,
        may_be_isolated: false,
        refused: false,
        heard: false,
    })
}

fn left(n: u64) -> Rumor {
    Rumor::Left {
        id: NodeId(n),
        life: life(1, 1),
    }
}

fn traits(in_fingerprint: bool) -> Traits {
    Traits {
        in_fingerprint,
        ..Traits::default()
    }
}

fn backlog() -> Backlog {
    Backlog::new(&Config::lan(), ME, at(0))
}

fn push(backlog: &mut Backlog, rumor: Rumor) {
    backlog.push(rumor, None, traits(true), 100);
}

/// Up to `max` rumors that are retransmitted to a peer.
fn repeated(backlog: &mut Backlog, agrees: bool, max: usize) -> Vec<Rumor> {
    let mut taken = Vec::new();
    backlog.queue.take_due(agrees, |rumor, _| {
        let fits = taken.len() < max;
        taken.extend(fits.then(|| rumor.clone()));
        fits
    });
    taken
}

#[test]
fn urgent_rumors_are_flushed_first_and_each_only_once() {
    let mut backlog = backlog();
    push(&mut backlog, alive(1));
    push(&mut backlog, left(2));
    let flushed = backlog.flush(&Config::lan(), 4, 1000, at(1000));
    assert_eq!(
        flushed
            .iter()
            .map(|fresh| fresh.rumor.clone())
            .collect::<Vec<_>>(),
        [left(2), alive(1)]
    );
    assert!(
        !backlog.queue.has_fresh() && backlog.flush(&Config::lan(), 4, 1000, at(1001)).is_empty()
    );
    assert!(!backlog.is_empty());
}

#[test]
fn three_agreeing_peers_end_retransmission() {
    let mut backlog = backlog();
    push(&mut backlog, alive(1));
    backlog.flush(&Config::lan(), 4, 1000, at(0));
    for peer in [1, 1, 1, 2] {
        backlog.on_agreement(NodeId(peer));
    }
    assert!(!backlog.is_empty());
    backlog.on_agreement(NodeId(3));
    assert!(backlog.is_empty());
}

#[test]
fn agreement_drops_only_what_the_fingerprint_reflects() {
    let mut backlog = backlog();
    backlog.push(left(1), None, traits(false), 100);
    backlog.flush(&Config::lan(), 4, 1000, at(0));
    for peer in 1..=3 {
        backlog.on_agreement(NodeId(peer));
    }
    assert_eq!(repeated(&mut backlog, true, 9), [left(1)]);
}

#[test]
fn a_rumor_is_retransmitted_three_times_at_most() {
    let (config, mut backlog) = (Config::lan(), backlog());
    push(&mut backlog, alive(1));
    backlog.flush(&config, 4, 1000, at(0));
    for _ in 0..3 {
        assert_eq!(repeated(&mut backlog, false, 9).len(), 1);
    }
    backlog.queue.end_tick();
    assert!(backlog.is_empty());
}

#[test]
fn a_duplicate_saves_one_retransmission() {
    let (config, mut backlog) = (Config::lan(), backlog());
    push(&mut backlog, alive(1));
    backlog.flush(&config, 4, 1000, at(0));
    backlog.queue.count_duplicate(&alive(1));
    let later = Rumor::Alive(profile("n1@10.0.0.1", life(1, 2)));
    backlog.queue.count_duplicate(&later);
    let repeated: Vec<_> = (0..3)
        .map(|_| repeated(&mut backlog, false, 9).len())
        .collect();
    assert_eq!(repeated, [1, 1, 0]);
}

#[test]
fn a_rumor_that_no_peer_needs_expires() {
    let (config, mut backlog) = (Config::lan(), backlog());
    push(&mut backlog, alive(1));
    backlog.flush(&config, 4, 1000, at(0));
    for _ in 0..TICKS_MAX {
        assert!(repeated(&mut backlog, true, 9).is_empty());
        backlog.queue.end_tick();
    }
    assert!(backlog.is_empty());
}

#[test]
fn a_refutation_is_sent_in_full_while_it_replaces_a_new_profile() {
    let mut backlog = backlog();
    let says = |incarnation| Rumor::Alive(profile("n1@10.0.0.1", life(1, incarnation)));
    push(&mut backlog, says(1));
    assert!(!backlog.queue.is_restated(&says(1)));
    push(&mut backlog, says(2));
    backlog.queue.restate(&says(2));
    assert!(
        !backlog.queue.is_restated(&says(2)),
        "the first one was not sent"
    );
    push(&mut backlog, failed(says(2).id().0));
    push(&mut backlog, says(3));
    backlog.queue.restate(&says(3));
    assert!(!backlog.queue.is_restated(&says(3)), "still unsent");
    backlog.clear();
    let gone = Rumor::Absent {
        profile: profile("n1@10.0.0.1", life(1, 3)),
        standing: Standing::failed(life(1, 3)),
        age: 0,
        refused: false,
        heard: false,
    };
    push(&mut backlog, gone);
    push(&mut backlog, says(4));
    backlog.queue.restate(&says(4));
    assert!(
        !backlog.queue.is_restated(&says(4)),
        "the replaced profile is new"
    );
    backlog.clear();
    push(&mut backlog, says(4));
    backlog.queue.restate(&says(4));
    assert!(backlog.queue.is_restated(&says(4)) && !backlog.queue.is_restated(&says(3)));
}

#[test]
fn a_refutation_overtakes_the_declarations_that_fill_the_queue() {
    let mut backlog = backlog();
    (1..=100).for_each(|n| push(&mut backlog, failed(n)));
    let urgent = Traits {
        urgent: true,
        ..Traits::default()
    };
    assert!(backlog.push(alive(1), None, urgent, 100));
    assert_eq!(backlog.queue.take_fresh(1), [(alive(1), None)]);
}

#[test]
fn a_full_queue_drops_the_least_urgent() {
    let mut backlog = backlog();
    for n in 0..5 {
        backlog.push(alive(n), None, traits(true), 4);
    }
    assert!(backlog.push(left(9), None, traits(true), 4));
    assert_eq!(backlog.queue.len(), 4);
    let waiting = backlog.queue.take_fresh(2);
    assert_eq!((&waiting[0].0, &waiting[1].0), (&left(9), &alive(0)));
    assert!(backlog.push(alive(7), None, traits(true), 4));
    let waiting = backlog.flush(&Config::lan(), 4, 1000, at(0));
    let waiting: Vec<_> = waiting.into_iter().map(|fresh| fresh.rumor).collect();
    assert_eq!(
        waiting,
        [alive(1), alive(2), alive(7)],
        "a sent one was dropped"
    );
}

#[test]
fn a_full_queue_drops_finished_rumors_first() {
    let mut backlog = backlog();
    for n in 0..4 {
        backlog.push(alive(n), None, traits(true), 4);
    }
    backlog.flush(&Config::lan(), 4, 1000, at(0));
    for n in 0..4 {
        (0..Config::lan().retransmits_max).for_each(|_| backlog.queue.count_duplicate(&alive(n)));
    }
    assert!(backlog.push(left(9), None, traits(true), 4));
    assert!(backlog.push(alive(7), None, traits(true), 4));
    let waiting = backlog.flush(&Config::lan(), 4, 1000, at(0));
    let waiting: Vec<_> = waiting.into_iter().map(|fresh| fresh.rumor).collect();
    assert_eq!(waiting, [left(9), alive(7)]);
}

/// A reference model of the queue, without indexes.
#[derive(Default)]
struct Naive {
    /// In the order of arrival.
    queue: Vec<Entry>,
    agreeing: Vec<NodeId>,
}

struct Entry {
    rumor: Rumor,
    fresh: bool,
    in_fingerprint: bool,
    sent: u8,
    ticks: u8,
}

impl Entry {
    fn urgency(&self) -> u8 {
        urgency(&self.rumor, Traits::default(), ME)
    }
}

impl Naive {
    fn push(&mut self, rumor: Rumor, in_fingerprint: bool, rumors_max: usize) -> bool {
        self.queue.retain(|held| held.rumor.id() != rumor.id());
        self.queue.push(Entry {
            rumor,
            fresh: true,
            in_fingerprint,
            sent: 0,
            ticks: 0,
        });
        let full = self.queue.len() > rumors_max;
        if full {
            let done = |held: &Entry| !held.fresh && held.sent >= Config::lan().retransmits_max;
            let sent = |held: &Entry| (!held.fresh).then_some(held.sent);
            let order = |held: &Entry| (done(held), held.urgency(), sent(held));
            let entries = self.queue.iter().enumerate();
            let least = entries.max_by_key(|(place, held)| (order(held), *place));
            self.queue.remove(least.unwrap().0);
        }
        full
    }

    fn same(&mut self, rumor: &Rumor) -> Option<&mut Entry> {
        let same = |held: &&mut Entry| {
            held.rumor.id() == rumor.id() && held.rumor.standing() == rumor.standing()
        };
        self.queue.iter_mut().find(same)
    }

    fn flush(&mut self, max: usize) -> Vec<Rumor> {
        let mut fresh: Vec<_> = self.queue.iter_mut().filter(|held| held.fresh).collect();
        fresh.sort_by_key(|held| held.urgency());
        let taken = fresh.into_iter().take(max).map(|held| {
            held.fresh = false;
            held.rumor.clone()
        });
        taken.collect()
    }

    fn repeat(&mut self, peer_agrees: bool, max: usize) -> Vec<Rumor> {
        let retransmits_max = Config::lan().retransmits_max;
        let is_due = |held: &&mut Entry| {
            !held.fresh && held.sent < retransmits_max && !(peer_agrees && held.in_fingerprint)
        };
        let mut due: Vec<_> = self.queue.iter_mut().filter(is_due).collect();
        due.sort_by_key(|held| (held.urgency(), held.sent));
        let taken = due.into_iter().take(max).map(|held| {
            held.sent += 1;
            held.rumor.clone()
        });
        taken.collect()
    }

    fn end_tick(&mut self) {
        for held in self.queue.iter_mut().filter(|held| !held.fresh) {
            held.ticks += 1;
        }
        let retransmits_max = Config::lan().retransmits_max;
        let stays =
            |held: &Entry| held.fresh || (held.sent < retransmits_max && held.ticks < TICKS_MAX);
        self.queue.retain(stays);
    }

    fn on_agreement(&mut self, peer: NodeId) {
        if self.queue.is_empty() || self.agreeing.contains(&peer) {
            return;
        }
        self.agreeing.push(peer);
        if self.agreeing.len() >= AGREEING_MIN {
            self.queue.retain(|held| held.fresh || !held.in_fingerprint);
        }
    }
}

/// An operation on the queue.
#[derive(Clone, Debug)]
enum Step {
    Push(Rumor, bool),
    Duplicate(Rumor),
    Cover(Rumor),
    Flush(usize),
    Repeat(bool, usize),
    EndTick,
    Agrees(u64),
    Changed,
}

/// Rumors of every urgency about few members, each with few versions.
fn any_rumor() -> impl Strategy<Value = Rumor> {
    (0..12_u64, 1..3_u64, 0..4).prop_map(|(n, incarnation, kind)| {
        let profile = profile(&format!("n{n}@10.0.0.1"), life(1, incarnation));
        let (id, life) = (profile.id(), profile.life);
        match kind {
            0 => Rumor::Left { id, life },
            1 => Rumor::Failed(Failed {
                id,
                life,
                by: ME,
                reporters: 3,
                may_be_isolated: false,
                refused: false,
                heard: false,
            }),
            _ => Rumor::Alive(profile),
        }
    })
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (any_rumor(), any::<bool>()).prop_map(|(rumor, in_fingerprint)| Step::Push(rumor, in_fingerprint)),
        3 => any_rumor().prop_map(Step::Duplicate),
        1 => any_rumor().prop_map(Step::Cover),
        2 => (0..6_usize).prop_map(Step::Flush),
        3 => (any::<bool>(), 0..6_usize).prop_map(|(agrees, max)| Step::Repeat(agrees, max)),
        1 => Just(Step::EndTick),
        1 => (1..5_u64).prop_map(Step::Agrees),
        1 => Just(Step::Changed),
    ]
}

/// Applies a step to the backlog and to the model, and compares the results.
fn compare(step: Step, backlog: &mut Backlog, naive: &mut Naive) {
    const RUMORS_MAX: usize = 8;
    match step {
        Step::Push(rumor, in_fingerprint) => {
            let dropped = backlog.push(rumor.clone(), None, traits(in_fingerprint), RUMORS_MAX);
            assert_eq!(dropped, naive.push(rumor, in_fingerprint, RUMORS_MAX));
        }
        Step::Duplicate(rumor) => {
            backlog.queue.count_duplicate(&rumor);
            if let Some(held) = naive.same(&rumor) {
                held.sent += 1;
            }
        }
        Step::Cover(rumor) => {
            backlog.queue.cover(&rumor);
            if let Some(held) = naive.same(&rumor) {
                held.in_fingerprint = true;
            }
        }
        Step::Flush(max) => {
            let flushed = backlog.queue.take_fresh(max);
            let flushed: Vec<_> = flushed.into_iter().map(|(rumor, ..)| rumor).collect();
            assert_eq!(flushed, naive.flush(max));
        }
        Step::Repeat(agrees, max) => {
            assert_eq!(repeated(backlog, agrees, max), naive.repeat(agrees, max));
        }
        Step::EndTick => {
            backlog.queue.end_tick();
            naive.end_tick();
        }
        Step::Agrees(peer) => {
            backlog.on_agreement(NodeId(peer));
            naive.on_agreement(NodeId(peer));
        }
        Step::Changed => {
            backlog.on_view_changed();
            naive.agreeing.clear();
        }
    }
}

proptest! {
    #[test]
    fn the_queue_matches_the_reference_model(
        steps in prop::collection::vec(any_step(), 1..120),
    ) {
        let (mut backlog, mut naive) = (backlog(), Naive::default());
        for step in steps {
            compare(step, &mut backlog, &mut naive);
            prop_assert_eq!(backlog.queue.len(), naive.queue.len());
            prop_assert_eq!(backlog.is_empty(), naive.queue.is_empty());
            prop_assert_eq!(backlog.queue.has_fresh(), naive.queue.iter().any(|held| held.fresh));
        }
    }
}
