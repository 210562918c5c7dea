//! The engine tells its driver what has happened, so that the driver compares no profiles and opens no packets.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use convoke_core::message::{Failed, Message, Rumor};
use convoke_core::output::{Intent, Keys, Update};
use convoke_core::release::{AnnouncedState, Status};
use convoke_core::{
    Class, ClusterId, Config, Contact, Departure, Engine, Event, Incarnation, Instance, Instant,
    Membership, Output, Signal, Start, Target, Version,
};

/// Two engines without delay between them.
struct Pair {
    engines: [Engine; 2],
    now: Instant,
}

impl Pair {
    fn apart() -> Self {
        let engine = |n: u8| {
            let start = Start {
                name: format!("n{n}@10.0.0.{n}").parse().expect("a valid name"),
                address: SocketAddr::from(([10, 0, 0, n], 4370)),
                rpc_port: 5370,
                instance: Instance::new(1, n.into()),
                version: Version::local(AnnouncedState::default()),
                tags: BTreeMap::new(),
                cluster_name: "convoke".into(),
                membership: Membership::founding(ClusterId(n.into()), Incarnation(1), false),
                contacts: Vec::new(),
                tombstones: Vec::new(),
            };
            Engine::new(Config::lan(), start, n.into(), Instant::ORIGIN)
        };
        let mut pair = Self {
            engines: [1, 2].map(engine),
            now: Instant::ORIGIN,
        };
        pair.run();
        pair
    }

    fn joined() -> Self {
        let mut pair = Self::apart();
        pair.join();
        pair
    }

    /// Joins the second node to the first.
    fn join(&mut self) -> [Vec<Output>; 2] {
        let target = Target::Node(self.contact(0));
        self.engines[1]
            .join(self.now, target)
            .expect("the join starts");
        let outputs = self.run();
        assert_eq!(self.engines.each_ref().map(Engine::size), [2, 2]);
        outputs
    }

    fn contact(&self, node: usize) -> Contact {
        let profile = self.engines[node].profile();
        Contact {
            name: profile.name.clone(),
            address: profile.address,
        }
    }

    /// Runs for two seconds, and returns the outputs of each node.
    fn run(&mut self) -> [Vec<Output>; 2] {
        let mut outputs = [Vec::new(), Vec::new()];
        for _ in 0..200 {
            self.now += Duration::from_millis(10);
            for node in [1, 0] {
                self.engines[node].handle_timeout(self.now);
                outputs[node].extend(std::iter::from_fn(|| self.execute_next(node)));
            }
        }
        outputs
    }

    fn execute_next(&mut self, node: usize) -> Option<Output> {
        let output = self.engines[node].poll_output();
        let from = self.contact(node);
        match output.clone() {
            Output::Timeout(_) => return None,
            Output::Transmit(sent) => {
                self.engines[1 - node].handle_packet(self.now, &from, sent.class, sent.packet);
            }
            Output::Signal(Signal::Prepare(_)) => self.engines[node].prepared(self.now),
            _ => {}
        }
        Some(output)
    }
}

/// What the second node announces.
#[derive(Clone, Copy, Debug)]
enum Edit {
    Tags,
    Address,
    Status(Status),
    Keys,
}

impl Edit {
    fn apply(self, pair: &mut Pair) {
        let engine = &mut pair.engines[1];
        let mut state = engine.profile().version.state();
        match self {
            Self::Tags => {
                let mut tags = engine.profile().tags.to_map();
                tags.insert(format!("tag{}", tags.len()), String::new());
                engine.set_tags(pair.now, tags).expect("the tags fit");
            }
            Self::Address => engine.set_address(pair.now, ([10, 0, 0, 9], 4370).into()),
            Self::Status(status) => state.status = Some(status),
            Self::Keys => state.holds_keys = true,
        }
        engine.set_version(pair.now, Version::local(state));
    }
}

fn updates(outputs: &[Output]) -> Vec<&Update> {
    let updates = outputs.iter().filter_map(|output| match output {
        Output::Updated(update) => Some(update),
        _ => None,
    });
    updates.collect()
}

fn moves(outputs: &[Output]) -> Vec<Keys> {
    let moves = outputs.iter().filter_map(|output| match output {
        Output::Moved(keys) => Some(*keys),
        _ => None,
    });
    moves.collect()
}

#[test]
fn both_a_member_and_its_peer_report_whether_an_edit_affects_lookups() {
    // `affects_lookups` for a member without tags, and for one with tags. `None` stands for no update.
    for (edit, expected) in [
        (Edit::Tags, [Some(true), Some(true)]),
        (Edit::Address, [None, Some(true)]),
        (Edit::Status(Status::Maintenance), [Some(false), Some(true)]),
        (Edit::Status(Status::Unready), [Some(false), Some(true)]),
        (
            Edit::Status(Status::CheckFailing),
            [Some(false), Some(false)],
        ),
        (Edit::Keys, [None, None]),
    ] {
        for (has_tags, expected) in [false, true].into_iter().zip(expected) {
            let mut pair = Pair::joined();
            if has_tags {
                Edit::Tags.apply(&mut pair);
                pair.run();
            }
            let before = pair.engines[1].profile().clone();
            edit.apply(&mut pair);
            let expected = expected.map(|affects_lookups| Update {
                before,
                after: pair.engines[1].profile().clone(),
                affects_lookups,
            });
            let expected: Vec<_> = expected.iter().collect();
            let outputs = pair.run();
            for outputs in &outputs {
                assert_eq!(
                    updates(outputs),
                    expected,
                    "{edit:?}, with tags: {has_tags}"
                );
            }
            let is_event = |output: &Output| matches!(output, Output::Event(Event::TagsChanged(_)));
            let has_event = outputs.map(|outputs| outputs.iter().any(is_event));
            assert_eq!(has_event, [matches!(edit, Edit::Tags), false], "{edit:?}");
        }
    }
}

#[test]
fn edits_between_two_polls_are_one_update() {
    let mut pair = Pair::joined();
    let before = pair.engines[1].profile().clone();
    Edit::Status(Status::Maintenance).apply(&mut pair);
    Edit::Tags.apply(&mut pair);
    let after = pair.engines[1].profile().clone();
    let expected = Update {
        before,
        after,
        affects_lookups: true,
    };
    assert_eq!(updates(&pair.run()[1]), [&expected]);
}

#[test]
fn only_a_join_request_has_an_intent() {
    let mut intents = Vec::new();
    for output in Pair::apart().join().into_iter().flatten() {
        if let Output::Transmit(sent) = output {
            let requested = sent
                .packet
                .messages
                .iter()
                .find_map(|message| match message {
                    Message::JoinRequest(request) => Some(request.intent),
                    _ => None,
                });
            assert_eq!(sent.join_intent, requested);
            intents.extend(sent.join_intent);
        }
    }
    assert_eq!(intents.first(), Some(&Intent::Explicit));
}

#[test]
fn a_lone_node_that_joins_has_moved_and_has_lost_no_member() {
    let [seed, joiner] = Pair::apart().join();
    let [keys] = moves(&joiner)[..] else {
        panic!("not one move: {joiner:?}");
    };
    assert!(joiner.contains(&Output::Signal(Signal::Entered(keys))));
    assert!(!joiner.contains(&Output::MembersReset));
    assert!(!seed.contains(&Output::MembersReset));
}

#[test]
fn a_node_that_leaves_or_loses_its_name_moves_with_its_keys_and_drops_its_members() {
    let exits: [fn(&mut Engine, Instant); 2] = [
        |engine, now| engine.leave(now, Departure::Leave).unwrap(),
        Engine::concede_name,
    ];
    for exit in exits {
        let mut pair = Pair::joined();
        exit(&mut pair.engines[1], pair.now);
        let [stayer, leaver] = pair.run();
        assert_eq!(moves(&leaver), [Keys::Kept]);
        assert!(leaver.contains(&Output::MembersReset));
        assert_eq!(moves(&stayer), []);
        assert!(!stayer.contains(&Output::MembersReset));
    }
}

#[test]
fn a_shutdown_resets_the_members_only_if_no_event_reports_it() {
    for (mut pair, is_alone) in [(Pair::apart(), true), (Pair::joined(), false)] {
        pair.engines[1]
            .leave(pair.now, Departure::Shutdown)
            .unwrap();
        let [_, outputs] = pair.run();
        let is_event = |output: &Output| matches!(output, Output::Event(Event::MemberLeft(_)));
        assert_eq!(outputs.iter().any(is_event), !is_alone);
        assert_eq!(outputs.contains(&Output::MembersReset), is_alone);
        assert_eq!(moves(&outputs), []);
    }
}

#[test]
fn a_node_reports_once_that_it_was_declared_failed() {
    let mut pair = Pair::joined();
    let from = pair.contact(0);
    let profile = pair.engines[1].profile();
    let failed = Failed {
        id: profile.id(),
        life: profile.life,
        by: from.id(),
        reporters: 1,
        refused: false,
        heard: false,
        may_be_isolated: false,
    };
    let packet = pair.engines[0].packet([Message::Rumor(Rumor::Failed(failed))]);
    for _ in 0..2 {
        pair.engines[1].handle_packet(pair.now, &from, Class::Datagram, packet.clone());
    }
    let [_, outputs] = pair.run();
    let reports = outputs.iter().filter(|it| **it == Output::DeclaredFailed);
    assert_eq!(reports.count(), 1);
}
