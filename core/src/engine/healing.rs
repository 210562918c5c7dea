//! Healing: contacting the lost, forgetting.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::Engine;
use crate::case::What;
use crate::member::{Admission, Instance, Standing};
use crate::message::{Contact, Intent, Message, Packet, Ping, Rumor};
use crate::name::NodeId;
use crate::output::{Class, Event, MemberEvent, PartitionKind, Target};
use crate::probe::Purpose;
use crate::time::Instant;
use crate::timers::Timer;

/// Every so many contacts one goes to the address book instead of a failed member.
const BOOK_TURN: u32 = 4;
/// How often all members together call each of the lost in a heal interval, about. More would hardly
/// bring anybody back sooner, and who calls in vain hails first whomever it dials next.
const CALLS_A_LOST: usize = 30;
/// Through so many moves a lost one's address is followed at the most.
const MOVES_MAX: usize = 16;
/// When some are back from a partition, the rest is held for so many suspicions at the least.
const HELD_SUSPICIONS: u32 = 2;
/// The most peers that news go to for having come back just now.
pub(super) const BRIDGES_MAX: usize = 64;
/// The most of them who were only heard of. When a whole side comes back, news reach everybody over
/// the rings as soon as a few from over there are on them; each bridge more is a handshake and a
/// copy of all news, for every member: with four, two halves that share two cores took twice as long.
/// Without any, the time until one cluster again grows up to eightfold.
const BRIDGES_HEARSAY_MAX: usize = 1;
/// So many members in all, about, bridge to one who comes back and of whom they only heard. If all did, ten
/// thousand handshakes would fell it again with the next piece of news.
const BRIDGED_FROM: usize = 16;
/// Of a side that is heard again, so many of those who are answered, about, compare with who answered.
const COMPARED_FROM: usize = 64;

impl Engine {
    // ---- contacting the lost ----

    pub(super) fn set_heal_turn(&mut self, now: Instant) {
        let pause = self.config.heal_interval.mul_f64(0.5 + self.rng.f64());
        self.timers.set(Timer::Heal, now + pause);
    }

    pub(super) fn on_heal_turn(&mut self, now: Instant) {
        self.set_heal_turn(now);
        if !self.config.autoheal || self.is_departing() {
            return;
        }
        let lost = self.roster.failed() + self.roster.strangers();
        if self.rng.usize(..self.roster.present().max(1)) >= CALLS_A_LOST * lost {
            return;
        }
        self.heal_turns = self.heal_turns.wrapping_add(1);
        let failed = self.random_failed();
        let book = failed.is_none() || self.heal_turns.is_multiple_of(BOOK_TURN);
        if book && self.call_from_book(now) {
            return;
        }
        if let Some((contact, standing)) = failed {
            let member = self.roster.member(contact.id());
            match member.is_some_and(|member| member.profile.instance == Instance::UNKNOWN) {
                true => self.call_or_ask(now, contact, standing),
                false => self.call(now, contact, standing),
            }
        }
    }

    /// Calls somebody of the past who was not met since. False where there is nobody.
    fn call_from_book(&mut self, now: Instant) -> bool {
        let found = self.roster.random_acquaintance(&mut self.rng, |_| true);
        let Some((contact, standing)) = found.map(|entry| {
            let contact = Contact {
                name: entry.name.clone(),
                address: entry.address,
            };
            (contact, entry.standing)
        }) else {
            return false;
        };
        self.call_or_ask(now, contact, standing);
        true
    }

    /// Calls somebody who was remembered and not met: by name, or whoever listens there by now, for
    /// addresses change hands.
    fn call_or_ask(&mut self, now: Instant, contact: Contact, standing: Standing) {
        let ask = self.rng.bool();
        match self.beyond_members(contact.address).filter(|_| ask) {
            Some(address) => {
                self.request_join(now, Target::Address(address), Intent::Return);
            }
            None => self.call(now, contact, standing),
        }
    }

    /// This address, or where a member is there by now, the one that it had before, and so on. Of a fleet
    /// that restarts with each other's addresses, two sides may each find only their own at those of the
    /// others; but whoever is lost has some address, and its members came from there.
    fn beyond_members(&self, mut address: SocketAddr) -> Option<SocketAddr> {
        for _ in 0..MOVES_MAX {
            let mut members = self.roster.members();
            let there = members
                .find(|(_, member)| member.is_present() && member.profile.address == address);
            let Some((id, _)) = there else {
                return Some(address);
            };
            let former = self.roster.former_address(id);
            address = former.filter(|&former| former != address)?;
        }
        None
    }

    fn random_failed(&mut self) -> Option<(Contact, Standing)> {
        let number = self.rng.usize(..self.roster.failed().max(1));
        let (id, standing) = self.roster.failed_by_number(number)?;
        Some((self.contact(id)?, standing))
    }

    /// Calls somebody who is lost. The accusation in the call makes it refute at once.
    fn call(&mut self, now: Instant, contact: Contact, standing: Standing) {
        let seq = self.questions.ask(contact.id(), Purpose::Contact, now);
        let suspect = (!standing.is_present()).then_some(standing.life);
        self.transmit(
            contact,
            Class::Datagram,
            vec![Message::Ping(Ping::new(seq, suspect))],
        );
    }

    /// A member held as failed spoke. Where this side was not heard by the other one, it may have refuted
    /// all its failures long ago: what nobody sends any more, only a comparison brings. That the other side
    /// hears again shows in an answer.
    pub(super) fn on_lost_heard(&mut self, now: Instant, id: NodeId, packet: &Packet) {
        self.watch.on_packet(id, now);
        self.bridge(now, id);
        let standing = self.watch.standing();
        let unheard = standing.is_some_and(|partition| partition.kind == PartitionKind::OneWay);
        let answers = |message: &Message| matches!(message, Message::Ack(_));
        if unheard
            && packet.messages.iter().any(answers)
            && self.rng.usize(..self.roster.present().max(1)) < COMPARED_FROM
        {
            self.compare_with(now, id);
        }
    }

    /// News also go straight to this member for a while: it just came back, and there may be a
    /// whole side behind it.
    pub(super) fn bridge(&mut self, now: Instant, id: NodeId) {
        if self.bridges.len() < BRIDGES_MAX || self.bridges.contains_key(&id) {
            self.bridges.insert(id, now + self.config.bridge);
        }
    }

    /// The same for one who did not come itself: others brought the news of it.
    pub(super) fn bridge_by_hearsay(&mut self, now: Instant, id: NodeId) {
        let chosen = self.rng.usize(..self.roster.present().max(1)) < BRIDGED_FROM;
        if chosen && self.bridges.len() < BRIDGES_HEARSAY_MAX {
            self.bridge(now, id);
        }
    }

    /// A member says that it is in another cluster: in this one it is not any more. Where a stay of
    /// its name was ended by a removal, who speaks from another address may be the one of that time.
    pub(super) fn on_wrong_cluster(&mut self, now: Instant, from: &Contact) {
        let id = from.id();
        let member = self.roster.member(id);
        let life = member.map(|member| member.standing.life);
        let elsewhere = member.is_some_and(|member| member.profile.address != from.address);
        let outlived = self.roster.ended(id, Admission::default()).is_some();
        if !(elsewhere && outlived) {
            self.roster.strike(id);
            self.mates.strike(id);
            if let Some(life) = life {
                self.accept(now, &Rumor::Left { id, life }, Some(id), true);
            }
        }
        self.on_target_moved(now, id);
    }

    // ---- forgetting ----

    /// Whether those whom a partition took away are not to be forgotten yet.
    fn holds_the_lost(&self, now: Instant) -> bool {
        let patience = self.config.autoclean.unwrap_or_default();
        let patience = patience.max(self.config.suspicion_max * HELD_SUSPICIONS);
        self.watch.holds_the_lost(patience, now)
    }

    /// Whom a partition holds, the others are to hear of, however long it lasts. `changed`: others are lost
    /// than the last time.
    pub(super) fn hold_the_lost(&mut self, now: Instant, changed: bool) {
        let holds = self.holds_the_lost(now);
        if !changed && holds != self.held.is_empty() {
            return;
        }
        let held = match holds {
            true => self.watch.lost().clone(),
            false => BTreeSet::new(),
        };
        if held != self.held {
            for &id in held.symmetric_difference(&self.held) {
                self.roster.hold(id, held.contains(&id));
            }
            self.held = held;
        }
    }

    /// Reaps the members whose autoclean time is over, on a side that has quorum and stays up.
    ///
    /// While the engine counts members, those lost to a partition are kept: a majority that reaped
    /// them could split again, and both parts would have quorum. Voting needs no such exception.
    pub(super) fn forget_the_dead(&mut self, now: Instant) {
        let keeps = self.policy_keeps();
        if !self.quorum || self.down.is_some() || keeps == Some(false) {
            return;
        }
        let holds = keeps.is_none() && self.holds_the_lost(now);
        for id in self.roster.forgettable(now) {
            if holds && self.watch.lost().contains(&id) {
                continue;
            }
            let Some(member) = self.roster.forget(id) else {
                continue;
            };
            self.watch.on_gone(id);
            self.changed.insert(id);
            let event = MemberEvent {
                name: member.profile.name.clone(),
                life: member.standing.life,
            };
            self.note(now, id, event.life, What::Forgotten);
            self.event(Event::MemberForgotten(event));
            self.recount(now, id);
        }
        self.assess_soon(now);
        self.update_quorum();
    }
}

#[cfg(all(test, feature = "sim"))]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::sim::World;

    #[test]
    fn a_leaving_node_with_no_live_member_survives_an_ack_from_a_failed_one() {
        let mut world = World::cluster(1, 3);
        world.network.cut_into_one_way(&[vec![1, 2], vec![0]]);
        let is_unheard = |world: &World<Engine>| {
            let engine = world.nodes[0].engine();
            engine.size() == 1
                && engine
                    .partition()
                    .is_some_and(|partition| partition.kind == PartitionKind::OneWay)
        };
        assert!(
            world
                .run_until(Duration::from_secs(60), is_unheard)
                .is_some()
        );
        world.leave(0, crate::Departure::Shutdown);
        world.network.mend();
        let ack = crate::message::Ack {
            seq: Default::default(),
            absent: 0,
            turn: 0,
        };
        world.forge(1, 0, vec![Message::Ack(ack)]);
        world.run_for(Duration::from_secs(1));
        assert_eq!(world.health(0, 0), crate::sim::Health::Left);
    }

    #[test]
    fn whoever_comes_itself_finds_room_that_hearsay_leaves() {
        let mut world = World::cluster(1, 5);
        let bridged = world.tell(0, |engine, now| {
            engine.bridges.clear();
            (0..100).for_each(|id| engine.bridge_by_hearsay(now, NodeId(id)));
            let by_hearsay = engine.bridges.len();
            (100..300).for_each(|id| engine.bridge(now, NodeId(id)));
            let bridged = (by_hearsay, engine.bridges.len());
            // Whoever has one keeps it for longer.
            engine.bridge(now + Duration::from_secs(1), NodeId(0));
            assert_eq!(engine.bridges.len(), bridged.1);
            bridged
        });
        assert_eq!(bridged, (BRIDGES_HEARSAY_MAX, BRIDGES_MAX));
    }
}
