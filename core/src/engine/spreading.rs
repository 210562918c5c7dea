//! Spreading: passing facts on.

use super::Engine;
use crate::codec::HEADER_BYTES;
use crate::company::Company;
use crate::dissemination::{Fresh, Leisure, Reach};
use crate::member::Member;
use crate::message::Rumor;
use crate::name::NodeId;
use crate::output::Class;
use crate::ring::distinct;
use crate::time::Instant;
use crate::timers::Timer;

/// The most rumors of one flush: some twenty datagrams to each successor. More go with the next.
const FLUSH_RUMORS_MAX: usize = 256;
/// How many random neighbours a slow tick repeats news to.
const GOSSIP_PEERS: usize = 2;
/// Among up to so many members goodbyes are too few to matter: nobody beside a node is left out at first.
const FEW: usize = 256;

/// Somebody whom fresh news may go to.
struct Listener {
    id: NodeId,
    /// Its place among the successors; [`usize::MAX`] for none.
    successor: usize,
    is_beside: bool,
}

impl Listener {
    fn is_told(&self, fresh: &Fresh) -> bool {
        let (is_meant, knows) = match fresh.reach {
            Reach::Successors(reach) => {
                (self.successor < reach, fresh.tellers.first == Some(self.id))
            }
            Reach::Beside => (self.is_beside, fresh.tellers.contains(self.id)),
        };
        is_meant && !knows && fresh.rumor.id() != self.id
    }
}

impl Engine {
    /// Queues a rumor, to be flushed after the coalescing delay; a goodbye that comes alone at once.
    pub(super) fn spread(
        &mut self,
        now: Instant,
        rumor: Rumor,
        from: Option<NodeId>,
        covered: bool,
    ) {
        let is_alone = self.gossip.is_lone_goodbye(&rumor, now);
        let at = self.gossip.flush_at(&rumor, now, &mut self.rng);
        self.timers.set_by(Timer::Flush, at);
        let rumors_max = self.config.rumors_max;
        let dropped = self.gossip.push(rumor, from, covered, rumors_max);
        self.stats.rumors_dropped += u64::from(dropped);
        if is_alone {
            self.on_flush(now);
        }
    }

    pub(super) fn on_flush(&mut self, now: Instant) {
        self.timers.stop(Timer::Flush);
        if let Some(until) = self.silent_until().filter(|&until| until > now) {
            return self.timers.set(Timer::Flush, until);
        }
        let fanout = self
            .config
            .fanout
            .saturating_add(self.prober.is_lossy().into());
        let members = self.roster.len();
        let may_leave_out = self.may_leave_out(now, fanout);
        let leisurely = self.gossip.leisure().is_some();
        let companions = leisurely.then(|| self.companions(now)).flatten();
        self.gossip.set_pace(self.newcomer.pace(now));
        let fresh = self
            .gossip
            .flush(&self.config, fanout, members, now, FLUSH_RUMORS_MAX);
        // What begins here nobody else tells, should this node end.
        let comes_from_others =
            |fresh: &Fresh| fresh.reach == Reach::Beside && fresh.tellers.first.is_some();
        let mut beside = fanout;
        if may_leave_out && fresh.iter().any(comes_from_others) {
            self.gossip.leave_out();
            beside = self.config.goodbye_fanout;
        }
        for listener in self.listeners(now, fanout, beside, companions) {
            let news = fresh.iter().filter(|fresh| listener.is_told(fresh));
            self.send_packed(listener.id, news.map(|fresh| &fresh.rumor));
        }
        if self.gossip.has_fresh() {
            let at = self.gossip.next_flush_at(now, &mut self.rng);
            self.timers.set(Timer::Flush, at);
        }
        if !self.gossip.is_empty() {
            self.timers
                .set_by(Timer::Gossip, now + self.config.gossip_interval);
        }
    }

    /// Whether a goodbye may go to a few alone of those beside this node at first. The next slow tick, which is
    /// for the others, is a whole interval away then.
    fn may_leave_out(&self, now: Instant, fanout: usize) -> bool {
        self.config.goodbye_fanout < fanout
            && self.roster.present() > FEW
            && !self.timers.is_set(Timer::Gossip)
            && !self.gossip.is_crowded(now)
            && !self.prober.saw_loss()
    }

    /// Until when a newcomer keeps its news to itself: whom it joined tells that it is there.
    fn silent_until(&self) -> Option<Instant> {
        let until = self.newcomer.until();
        until.filter(|_| self.gossip.leisure() == Some(Leisure::Own))
    }

    pub(super) fn set_listen_turn(&mut self, now: Instant) {
        let at = self.newcomer.asks_at(now, &mut self.rng);
        self.timers.set(Timer::Listen, at);
    }

    /// Where a newcomer is told nothing, or nothing new, it may know nobody who knows more: it asks.
    pub(super) fn on_listen_turn(&mut self, now: Instant) {
        if self.companions(now).is_none() {
            return;
        }
        if let Some(asked) = self.newcomer.asks(now) {
            self.compare_with(now, asked);
        }
        self.set_listen_turn(now);
    }

    /// Whom a newcomer passes news on to that are of joins alone, while it is new.
    pub(super) fn companions(&mut self, now: Instant) -> Option<Vec<NodeId>> {
        if !self.newcomer.is_new(now) {
            return None;
        }
        let (me, roster, rng) = (self.me, &self.roster, &mut self.rng);
        let is_present = |id| roster.member(id).is_some_and(Member::is_present);
        let companions = self.newcomer.companions(is_present, |fits| {
            let fits = |id, _: &Member| id != me && fits(id);
            roster.random_present(rng, fits)
        });
        Some(companions.to_vec())
    }

    /// Whom news go to: a newcomer's companions; else so many successors, or those beside this node;
    /// and those who are to hear them all.
    fn listeners(
        &mut self,
        now: Instant,
        fanout: usize,
        beside_max: usize,
        companions: Option<Vec<NodeId>>,
    ) -> Vec<Listener> {
        let rings = self.refreshed_rings();
        let mut beside = rings.beside().to_vec();
        let mut successors = rings.successors().to_vec();
        if self.gossip.is_crowded(now) {
            // Those who are silent are likely to be the next.
            beside.sort_by_key(|&id| !self.is_healthy(id));
            successors.sort_by_key(|&id| !self.is_healthy(id));
        }
        beside.truncate(beside_max);
        successors.truncate(fanout);
        let mut all = Vec::new();
        if let Some(companions) = companions {
            // A crowd's host is nobody's companion: it hears from those before it on the rings.
            successors.retain(|&id| self.newcomer.is_host(id));
            all = companions;
        }
        let bridged = self.bridges.iter().filter(|(_, until)| **until > now);
        all.extend(bridged.map(|(&id, _)| id));
        let lines = [&successors, &all, &beside].into_iter().flatten();
        let listeners = distinct(lines.copied()).into_iter().map(|id| {
            let hears_all = all.contains(&id);
            let place = successors.iter().position(|&other| other == id);
            Listener {
                id,
                successor: place.or(hears_all.then_some(0)).unwrap_or(usize::MAX),
                is_beside: hears_all || beside.contains(&id),
            }
        });
        listeners.collect()
    }

    /// Sends rumors in as few datagrams as they fit into.
    fn send_packed<'a>(&mut self, to: NodeId, rumors: impl Iterator<Item = &'a Rumor>) {
        let room = self.packet_room();
        let mut packet = Company::default();
        for rumor in rumors {
            let restated = self.gossip.is_restated(rumor);
            if !packet.take(rumor, restated, room) {
                self.send_company(to, Class::Datagram, std::mem::take(&mut packet));
                packet.take(rumor, restated, room);
            }
        }
        self.send_company(to, Class::Datagram, packet);
    }

    fn send_company(&mut self, to: NodeId, class: Class, packet: Company) {
        if !packet.is_empty() {
            self.send(to, class, packet.into_messages());
        }
    }

    /// How many bytes of messages a datagram has room for.
    fn packet_room(&self) -> usize {
        self.config.datagram_bytes_max.saturating_sub(HEADER_BYTES)
    }

    pub(super) fn on_gossip_tick(&mut self, now: Instant) {
        let companions = self.companions(now);
        let mut neighbours = companions.unwrap_or_else(|| {
            let rings = self.refreshed_rings();
            let known = |id: &&NodeId| !rings.successors().contains(id);
            let others = rings.subjects().iter().filter(known);
            rings.successors().iter().chain(others).copied().collect()
        });
        self.rng.shuffle(&mut neighbours);
        let mut missed = Class::Datagram;
        if self.gossip.leaves_out() {
            // Who has heard the goodbye by now has told it, and agrees. Others have missed it: packets are lost.
            missed = Class::Reliable;
            let told = self.config.goodbye_fanout;
            let others = self.refreshed_rings().beside().iter().skip(told);
            neighbours = distinct(others.copied().chain(neighbours));
        }
        for peer in neighbours.into_iter().take(GOSSIP_PEERS) {
            let agrees = self.divergence.agrees(peer, self.fingerprint());
            let (room, mut packet) = (self.packet_room(), Company::default());
            self.gossip
                .repeat(agrees, |rumor, restated| packet.take(rumor, restated, room));
            let class = if agrees { Class::Datagram } else { missed };
            self.send_company(peer, class, packet);
        }
        self.gossip.end_tick();
        if !self.gossip.is_empty() {
            self.timers
                .set(Timer::Gossip, now + self.config.gossip_interval);
        }
    }
}
