//! Voting messages, added to a [`History`] in which three nodes bootstrap, and one is then removed.
//!
//! Whatever it receives, every node must send only valid messages, and be able to restart from
//! the record that it stored.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::message::Rumor;
use convoke_core::voting::{Bootstrap, VoteRecord};
use convoke_core::{
    Class, Config, Contact, Departure, Engine, Instant, Output, Profile, Start, Target, Transmit,
    codec,
};

use super::history::History;
use super::packets::{packet, profile, start};

const NAMES: [&str; 3] = ["a@192.0.2.1", "b@192.0.2.2", "c@192.0.2.3"];
const STEP: Duration = Duration::from_millis(250);
const STEPS_PER_PHASE: usize = 6;
/// Maximum number of rounds of replies within one step. More rounds indicate a message loop.
const ROUNDS_MAX: usize = 1000;

/// Plays the history with the messages of `input`.
pub fn run(input: &[u8]) {
    let is_vote = |bytes: &[u8]| matches!(codec::decode_vote(bytes), Ok(Some(_)));
    if let Some(history) = History::of(input, is_vote) {
        play(history);
    }
}

/// Every vote of the undisturbed history.
pub fn seeds() -> Vec<Vec<u8>> {
    let cluster = play(History::default());
    let status = cluster.engines[0].quorum_status();
    assert!(status.epoch() > Some(1), "the history replaces a voter set");
    cluster.history.into_seeds()
}

fn play(history: History) -> Cluster {
    let now = Instant::ORIGIN;
    let engines = (0..NAMES.len()).map(|index| boot(start(&member(index)), None, now));
    let mut cluster = Cluster {
        engines: engines.collect(),
        now,
        history,
    };
    for (index, engine) in cluster.engines.iter_mut().enumerate() {
        for peer in (0..NAMES.len()).filter(|peer| *peer != index) {
            let alive = packet(Rumor::Alive(member(peer)));
            engine.handle_packet(now, &contact(peer), Class::Reliable, alive);
        }
    }
    (0..STEPS_PER_PHASE).for_each(|_| cluster.step());
    cluster.engines[0].set_storage_failing(cluster.now, true);
    cluster.step();
    cluster.engines[0].set_storage_failing(cluster.now, false);
    let left = cluster.engines[2].leave(cluster.now, Departure::Shutdown);
    left.expect("a shutdown always starts");
    cluster.step();
    // Ignore the result: a fuzzed message may have given the node a reason to refuse the removal.
    let _ = cluster.engines[1].remove(cluster.now, &[contact(2).name], false);
    (0..STEPS_PER_PHASE).for_each(|_| cluster.step());
    for (index, engine) in cluster.engines.iter().enumerate() {
        let stored = serde_json::to_string(&engine.vote_record()).expect("plain data");
        let read: Option<VoteRecord> = serde_json::from_str(&stored).expect("a valid record");
        assert_eq!(read.as_ref(), engine.vote_record());
        // A voter set of epoch 0 is not the result of a vote, so it need not survive the restart.
        let voted = |engine: &Engine| engine.quorum_status().epoch().filter(|epoch| *epoch > 0);
        let start = Start {
            membership: engine.membership(),
            ..start(&member(index))
        };
        assert_eq!(voted(&boot(start, read, cluster.now)), voted(engine));
    }
    cluster
}

struct Cluster {
    engines: Vec<Engine>,
    now: Instant,
    history: History,
}

impl Cluster {
    /// Lets time pass, then delivers messages until none is left.
    fn step(&mut self) {
        self.now += STEP;
        for engine in &mut self.engines {
            engine.handle_timeout(self.now);
        }
        let is_quiet = (0..ROUNDS_MAX).any(|_| {
            let sent = (0..NAMES.len()).map(|from| self.deliver(from));
            sent.sum::<usize>() == 0
        });
        assert!(is_quiet, "the nodes answer each other forever");
    }

    /// Executes one node's outputs, and returns the number of packets.
    fn deliver(&mut self, from: usize) -> usize {
        let mut sent = 0;
        loop {
            match self.engines[from].poll_output() {
                Output::Transmit(transmit) => {
                    sent += 1;
                    if let Target::Node(to) = &transmit.to
                        && let Some(to) = index_of(to)
                    {
                        let Transmit { class, packet, .. } = transmit;
                        self.engines[to].handle_packet(self.now, &contact(from), class, packet);
                    }
                }
                Output::Vote(to, vote) => {
                    sent += 1;
                    self.deliver_vote(from, &to, codec::encode_vote(&vote));
                }
                Output::StoreVotes(revision) => self.engines[from].votes_stored(self.now, revision),
                Output::Timeout(_) => return sent,
                _ => {}
            }
        }
    }

    fn deliver_vote(&mut self, from: usize, to: &Contact, bytes: Vec<u8>) {
        for bytes in self.history.deliver(bytes) {
            let vote = codec::decode_vote(&bytes).ok().flatten();
            let vote = vote.expect("a node sends only valid votes");
            let again = codec::decode_vote(&codec::encode_vote(&vote));
            assert_eq!(again, Ok(Some(vote.clone())));
            if let Some(to) = index_of(to) {
                self.engines[to].handle_vote(self.now, &contact(from), vote);
            }
        }
    }
}

fn boot(start: Start, stored: Option<VoteRecord>, now: Instant) -> Engine {
    let seed = start.name.id().0;
    let (config, bootstrap) = (Config::lan(), Bootstrap::Expect(3));
    let mut engine = Engine::with_voting(config, start, stored, bootstrap, seed, now);
    engine.set_discovery_wait(now, Duration::ZERO);
    engine
}

fn member(index: usize) -> Arc<Profile> {
    profile(NAMES[index], index as u8 + 1)
}

fn contact(index: usize) -> Contact {
    Contact {
        name: NAMES[index].parse().expect("a valid name"),
        address: ([192, 0, 2, index as u8 + 1], 4370).into(),
    }
}

fn index_of(contact: &Contact) -> Option<usize> {
    NAMES.iter().position(|name| *name == contact.name.as_str())
}
