//! Proof that a majority of the voters is in reach, which overrules the [guard](super::guard).
//!
//! The proof is a time: a majority has answered pings that were sent no earlier, so no cut had left this side
//! in the minority by then. It counts for a [`lifetime`], and a node asks for one only while the guard
//! withholds quorum. Asking would add to an overload, so it also waits until replies are timely again.
//!
//! Thousands of nodes must not all ping the voters. Only the first [`ASKERS`] members in ID order do, and the
//! voters themselves if they are as few. Any other node asks random members with a much lower ID, which get
//! a proof in the same way if they have none:
//!
//! ```text
//!   rank 90,000 ── QuorumQuery ──▶ rank 4,000 ──▶ rank 300 ──▶ rank 9 ── Ping ──▶ the voters
//!               ◀─ QuorumProof ───            ◀──          ◀──        ◀── Ack ───
//! ```
//!
//! Among 100,000, that is four steps, and a member is asked by about a hundred at most. An answer states the
//! proof's age, which the receiver counts back from its own query, so no clocks are compared.

use std::collections::BTreeMap;
use std::time::Duration;

use super::check;
use super::claim::Need;
use crate::context::output::Class;
use crate::context::{Context, Purpose, Request, Timer};
use crate::model::config::Config;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::VotingState;
use crate::wire::message::{Message, Ping, QuorumProof, SeqNo};

/// The number of members that ping the voters. Nearly every side that has a majority has one of them.
const ASKERS: usize = 16;
/// Any other node asks some of those, or members whose IDs are lower than its own by this factor.
const DESCENT: u64 = 4;
/// A node asks this many members at once, because one may have crashed unnoticed.
const SOURCES: usize = 2;
/// The first round takes `1 / ROUND_SHARE` of the time that is left for a renewal.
const ROUND_SHARE: u32 = 4;
const DOUBLINGS_MAX: u32 = 3;
/// Further queries are dropped, and their senders ask another member.
const WAITING_MAX: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Proof {
    /// When a majority was last known to be in reach.
    at: Option<Instant>,
    round_end: Instant,
    /// The number of rounds since the last answer. Each takes twice as long as the one before.
    rounds: u32,
    /// Present while this node or another needs a proof.
    search: Option<Search>,
}

#[derive(Debug, Default)]
struct Search {
    /// When the latest ping that each voter has answered was sent.
    answers: BTreeMap<NodeId, Instant>,
    /// The members of the current round.
    asked: Vec<NodeId>,
    /// The member that has answered the last query. It is connected, so it gets the next one too.
    source: Option<NodeId>,
    /// The queries of other members, and when they arrived.
    waiting: BTreeMap<NodeId, (SeqNo, Instant)>,
}

/// For how long a proof counts. A vote can end `suspicion_max` after a cut, and the former voters may answer
/// until then, so that time is taken off the bound.
fn lifetime(config: &Config) -> Duration {
    check::term(config).saturating_sub(config.suspicion_max)
}

fn renewal_age(config: &Config) -> Duration {
    lifetime(config) / 2
}

impl Proof {
    pub(super) fn expiry(&self, config: &Config) -> Option<Instant> {
        Some(self.at? + lifetime(config))
    }

    /// Whether this member is one of so few that are being asked that their dials need no budget.
    pub(super) fn is_asking(&self, id: NodeId) -> bool {
        let asked = self.search.as_ref().map_or(&[][..], |it| &it.asked);
        asked.len() <= ASKERS && asked.contains(&id)
    }

    /// The age of the proof, unless it is due for renewal.
    fn fresh_age(&self, cx: &Context<'_>) -> Option<Duration> {
        let age = cx.now.since(self.at?);
        (age < renewal_age(cx.config)).then_some(age)
    }

    /// Begins or ends the search. Without `may_ask`, the node does not search for others either.
    pub(super) fn schedule(&mut self, cx: &mut Context<'_>, may_ask: bool, is_needed: bool) {
        let is_awaited = (self.search.as_ref()).is_some_and(|it| !it.waiting.is_empty());
        if !(may_ask && (is_needed || is_awaited)) {
            if self.search.take().is_some() {
                cx.timers.stop(Timer::QuorumProof);
            }
            return;
        }
        self.search.get_or_insert_default();
        let renewal = self.at.map_or(cx.now, |at| at + renewal_age(cx.config));
        let next_round = renewal.max(self.round_end).max(cx.now);
        cx.timers.set(Timer::QuorumProof, next_round);
    }

    /// Begins the next round, unless the proof is fresh.
    pub(super) fn on_timer(&mut self, cx: &mut Context<'_>, voting: &VotingState) {
        let renewal_age = renewal_age(cx.config);
        let is_fresh = self.fresh_age(cx).is_some();
        let Some(search) = &mut self.search else {
            return;
        };
        let is_recent = |at: Instant| cx.now.since(at) < renewal_age;
        search.answers.retain(|_, &mut sent| is_recent(sent));
        search.waiting.retain(|_, &mut (_, at)| is_recent(at));
        if !is_fresh && self.round_end <= cx.now {
            if cx.now.since(self.round_end) >= lifetime(cx.config) {
                self.rounds = 0;
            }
            let first = (renewal_age / ROUND_SHARE).max(cx.config.probe_timeout_min);
            self.round_end = cx.now + first * (1 << self.rounds);
            self.rounds = (self.rounds + 1).min(DOUBLINGS_MAX);
            search.ask(cx, voting);
            // The only voter needs no answers.
            self.count(cx, voting);
        }
    }

    /// Records the answer to a ping. Returns whether it counts.
    pub(super) fn on_ack(
        &mut self,
        cx: &mut Context<'_>,
        voting: &VotingState,
        Request { to, sent, .. }: Request,
    ) -> bool {
        let search = self.search.as_mut();
        let Some(search) = search.filter(|_| to != cx.me && voting.seated_at(to).is_some()) else {
            return false;
        };
        let latest = search.answers.entry(to).or_insert(sent);
        *latest = sent.max(*latest);
        self.count(cx, voting);
        true
    }

    pub(super) fn on_query(&mut self, cx: &mut Context<'_>, from: NodeId, seq: SeqNo) {
        let waiting = &mut self.search.get_or_insert_default().waiting;
        if waiting.len() < WAITING_MAX {
            waiting.insert(from, (seq, cx.now));
        }
        self.answer(cx);
    }

    pub(super) fn on_proof(&mut self, cx: &mut Context<'_>, from: NodeId, proof: &QuorumProof) {
        let Some(query) = cx.requests.get(proof.seq).filter(|it| it.to == from) else {
            return;
        };
        cx.requests.close(proof.seq);
        if let Some(search) = &mut self.search {
            search.source = Some(from);
        }
        let age = Duration::from_millis(proof.age_ms.into());
        self.at = self.at.max(Some(query.sent.before(age)));
        self.answer(cx);
    }

    fn count(&mut self, cx: &mut Context<'_>, voting: &VotingState) {
        let answers = self.search.iter().flat_map(|it| &it.answers);
        let answers = answers.map(|(&id, &sent)| (id, sent));
        self.at = self.at.max(Need::Majority.met_since(cx, voting, answers));
        self.answer(cx);
    }

    /// Answers the waiting queries, unless their senders would have to ask again at once.
    fn answer(&mut self, cx: &mut Context<'_>) {
        let age = self.fresh_age(cx);
        let Some((age, search)) = age.zip(self.search.as_mut()) else {
            return;
        };
        self.rounds = 0;
        self.round_end = cx.now;
        let age_ms = u32::try_from(age.as_micros().div_ceil(1000)).unwrap_or(u32::MAX);
        for (id, (seq, _)) in std::mem::take(&mut search.waiting) {
            let proof = Message::QuorumProof(QuorumProof { seq, age_ms });
            cx.send(id, Class::Reliable, [proof]);
        }
    }
}

impl Search {
    /// Streams carry the requests, because the ack of a datagram that has waited for a dial looks like overload.
    fn ask(&mut self, cx: &mut Context<'_>, voting: &VotingState) {
        self.asked = match self.source.take().filter(|&id| cx.roster.is_healthy(id)) {
            Some(source) => vec![source],
            // Rule: proofs-are-passed-on
            None => random_sources(cx, voting),
        };
        for &id in &self.asked {
            let query = Message::QuorumQuery(cx.request(id, Purpose::Contact));
            cx.send(id, Class::Reliable, [query]);
        }
        if !self.asked.is_empty() {
            return;
        }
        self.asked = Need::Majority.counted_peers(cx, voting);
        (self.asked).retain(|id| cx.roster.is_present(*id) && !self.answers.contains_key(id));
        for &id in &self.asked {
            let ping = Ping::new(cx.request(id, Purpose::Contact), None);
            cx.send(id, Class::Reliable, [Message::Ping(ping)]);
        }
    }
}

/// The members to ask for a proof. Empty if this node pings the voters itself.
fn random_sources(cx: &mut Context<'_>, voting: &VotingState) -> Vec<NodeId> {
    let me = cx.me;
    if voting.seated_at(me).is_some() && voting.voter_ids().count() <= ASKERS {
        return Vec::new();
    }
    let healthy = cx.roster.by_id().filter(|(_, it)| it.is_healthy());
    let lower = healthy.map(|(id, _)| id).take_while(|&id| id < me);
    let sources = lower
        .enumerate()
        .take_while(|&(rank, id)| rank < ASKERS || id.0 < me.0 / DESCENT);
    let sources: Vec<_> = sources.map(|(_, id)| id).collect();
    if sources.len() < ASKERS {
        return Vec::new();
    }
    cx.rng.choose_multiple(sources, SOURCES)
}
