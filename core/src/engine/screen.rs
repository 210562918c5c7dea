//! Whose packets count, and what a sender is told if it is not a healthy member.
//!
//! The first row that fits a sender applies. Answers are limited in rate, and most are left out if the
//! packet is about a join, which has an answer of its own.
//!
//! | Sender | [`Hearing`] | Answer |
//! |---|---|---|
//! | Has the local name | Nothing | None |
//! | Has another cluster ID | Foreign | `WrongCluster` |
//! | Has another identity | Foreign | The same, and a join request if this node may still move without a command |
//! | Is unknown, and this node or the sender has no identity | Foreign | Only that request |
//! | Leaves another side, and autoheal is off | Everything | None |
//! | A listed member, in any state | Everything | That it is suspected or failed, so that it refutes. At another address, also any earlier removal of its name |
//! | Was removed, and shows no later admission | Only joins | Its removal |
//! | Was left behind by this node | Only joins | None |
//! | Was reaped, or stored as failed or left | Everything | That it has failed |
//! | Is unknown | Everything | A request for its profile |
//!
//! Two kinds of message are taken out of a packet that counts: those above the [ceiling](super::ceiling),
//! and a failed member's suspicions of this node during a [retraction](crate::partition::retraction). The detector
//! also ignores what a member that is listed as failed or left reports about others.
//! [`Engine::handle_vote`] screens the packets of voting.

use super::Engine;
use crate::context::output::Class;
use crate::model::identity::IdentityTag;
use crate::model::member::{Admission, Life, Standing, State};
use crate::model::time::Instant;
use crate::wire::message::{ClusterTag, Contact, Failed, Message, Packet, Rumor};

/// Which messages of a packet are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hearing {
    Nothing,
    /// Like `OnlyJoins`, but `WrongCluster` is acted on, and other messages are answered with it.
    Foreign,
    OnlyJoins,
    Everything,
}

/// A sender with the local cluster id: the last six rows of the table.
#[derive(Clone, Copy, Debug)]
enum Sender {
    RemoteLeaver,
    Member { standing: Standing, has_moved: bool },
    Removed(Admission),
    KeptApart,
    Absent(Life),
    Unknown,
}

impl Hearing {
    pub(super) fn includes(self, message: &Message) -> bool {
        self == Self::Everything || (self != Self::Nothing && message.is_about_joining())
    }
}

impl Engine {
    #[inline]
    pub(super) fn screen(&mut self, now: Instant, from: &Contact, packet: &mut Packet) -> Hearing {
        self.shared.stats.ignored_messages += self.ceiling.screen(now, packet);
        if from.id() == self.shared.local.id() {
            // Both processes learn of the conflict from other members.
            self.shared.stats.ignored_messages += 1;
            return Hearing::Nothing;
        }
        if packet.cluster != self.shared.local.cluster().tag()
            || !self.is_from_own_cluster(now, from, packet)
        {
            return Hearing::Foreign;
        }
        // Any other packet shows that the local node is not isolated.
        self.on_any_packet(now);
        let sender = self.identify(from, packet);
        self.answer(now, from, packet, sender);
        if self.retraction.withholds() {
            self.retraction
                .defer(&self.shared.at(now), from, &mut packet.messages);
        }
        match sender {
            Sender::Removed(_) | Sender::KeptApart => Hearing::OnlyJoins,
            Sender::RemoteLeaver | Sender::Member { .. } | Sender::Absent(_) | Sender::Unknown => {
                Hearing::Everything
            }
        }
    }

    fn identify(&self, from: &Contact, packet: &Packet) -> Sender {
        let id = from.id();
        let roster = &self.shared.roster;
        let own_rumors = || rumors(packet).filter(|rumor| rumor.id() == id);
        // Without autoheal, a leave message also goes to the other side of a partition.
        if !self.shared.config.autoheal
            && !roster.is_present(id)
            && roster.tombstone(id).is_none()
            && own_rumors().any(Rumor::is_leave)
        {
            return Sender::RemoteLeaver;
        }
        if let Some(member) = roster.member(id) {
            return Sender::Member {
                standing: member.standing,
                has_moved: member.profile.address != from.address,
            };
        }
        let removed = if roster.former_address(id) == Some(from.address) {
            roster.tombstone(id)
        } else {
            // A later admission in the address book may be that of a new holder of the name.
            roster.ended(id, Admission::default())
        };
        // A node that has joined again shows a later admission.
        if let Some(removed) = removed
            && own_rumors().all(|rumor| rumor.standing().life.admission <= removed)
        {
            return Sender::Removed(removed);
        }
        if self.meetings.left_behind.contains(&id) {
            return Sender::KeptApart;
        }
        match roster.known_peer(id) {
            Some(stored) if !stored.standing.is_present() => Sender::Absent(stored.standing.life),
            _ => Sender::Unknown,
        }
    }

    fn answer(&mut self, now: Instant, from: &Contact, packet: &Packet, sender: Sender) {
        let id = from.id();
        let joins = packet.messages.iter().any(Message::is_about_joining);
        let removal = |admission| Message::Rumor(Rumor::Removed { id, admission });
        match sender {
            // Any answer would merge the two sides.
            Sender::RemoteLeaver | Sender::KeptApart => {}
            Sender::Member {
                standing,
                has_moved,
            } => {
                if standing.state == State::Failed && !joins {
                    self.answer_failed(now, from, packet, standing.life);
                }
                // A suspect that still sends may have missed the suspicion, which the ping repeats.
                let cx = &mut self.shared.at(now);
                // Rule: suspects-are-told-again
                if self.detector.on_heard(id, now) && cx.may_notify(from) {
                    self.detector.ping(cx, id);
                }
                // The sender may be a removed process whose name has a new holder. It must hear of its
                // removal before it hears of that holder. A process with a later admission ignores this.
                if has_moved
                    && !joins
                    && let Some(admission) = cx.roster.ended(id, Admission::default())
                    && cx.may_notify(from)
                {
                    cx.reply(from, Class::Datagram, [removal(admission)]);
                    cx.reply(from, Class::Reliable, [removal(admission)]);
                }
            }
            Sender::Absent(life) => self.notify_failed(now, from, life),
            Sender::Removed(_) | Sender::Unknown if joins => {}
            Sender::Removed(admission) => {
                self.notify(now, from, Class::Reliable, removal(admission));
            }
            Sender::Unknown => self.notify(now, from, Class::Datagram, Message::Want(vec![id])),
        }
        if matches!(sender, Sender::Absent(_) | Sender::Unknown) && !joins {
            self.on_sign_of_heal(now, None);
        }
    }

    fn answer_failed(&mut self, now: Instant, from: &Contact, packet: &Packet, life: Life) {
        self.on_sign_of_heal(now, Some(from));
        if self.retraction.withholds() {
            return;
        }
        self.on_packet_from_failed(now, from.id(), packet);
        // A sender that considers the local node removed would ignore the answer.
        let me = self.shared.local.id();
        if !rumors(packet).any(|rumor| matches!(rumor, Rumor::Removed { id, .. } if *id == me)) {
            self.notify_failed(now, from, life);
        }
    }

    /// Answers a foreign packet that was not only about joins.
    pub(super) fn answer_foreigner(
        &mut self,
        now: Instant,
        from: &Contact,
        cluster: ClusterTag,
        identity: Option<IdentityTag>,
    ) {
        self.shared.stats.foreign_packets += 1;
        let local = &self.shared.local;
        let has_same_id = cluster == local.cluster().tag();
        let is_from_cluster = identity.is_some();
        let have_identities = local.identity_tag().is_some() && is_from_cluster;
        // Members that still list the host's previous process do not dial a new node as their seed.
        let may_move = (has_same_id && (have_identities || local.identity_tag().is_none()))
            || (is_from_cluster && local.is_forming());
        // `WrongCluster` marks this node as left there. With the same ID, a node without an identity may be about
        // to get that of the other, so it is too early to say that.
        if !has_same_id || have_identities {
            let answer = Message::WrongCluster(local.profile().instance);
            self.notify(now, from, Class::Datagram, answer);
        }
        if may_move {
            self.ask_foreign_node(now, from);
        }
    }

    /// Tells a node that it is considered failed, so that it can refute.
    pub(super) fn notify_failed(&mut self, now: Instant, to: &Contact, life: Life) {
        let me = self.shared.local.id();
        let failed = Rumor::Failed(Failed::new(to.id(), life, me, self.config().verdict_quorum));
        self.notify(now, to, Class::Datagram, Message::Rumor(failed));
    }

    fn notify(&mut self, now: Instant, to: &Contact, class: Class, message: Message) {
        let cx = &mut self.shared.at(now);
        if cx.may_notify(to) {
            cx.reply(to, class, [message]);
        }
    }
}

fn rumors(packet: &Packet) -> impl Iterator<Item = &Rumor> {
    packet.messages.iter().filter_map(|message| match message {
        Message::Rumor(rumor) => Some(rumor),
        _ => None,
    })
}
