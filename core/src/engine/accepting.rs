//! Accepting: what becomes of a fact that somebody tells.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::Engine;
use super::comparing::says_refused;
use crate::case::What;
use crate::member::{Admission, Instance, Life, Member, Profile, Standing, State};
use crate::message::{Contact, Message, Refutation, Rumor};
use crate::name::{NodeId, NodeName};
use crate::output::{Class, Event, MemberEvent, Signal};
use crate::partition::Return;
use crate::roster::{Change, Transition};
use crate::time::Instant;

/// The most members of which it is remembered that they came back just now.
pub(super) const RETURNED_MAX: usize = 16_384;

impl Engine {
    pub(super) fn on_rumor(&mut self, now: Instant, from: &Contact, rumor: &Rumor) {
        if rumor.id() == self.me {
            self.on_rumor_about_me(now, from, rumor);
            return;
        }
        self.newcomer.hear(from.id(), now);
        match rumor {
            Rumor::Failed(failed) => self.on_verdict(now, from.id(), failed),
            Rumor::Absent { .. } => {
                self.on_record(now, from, rumor, true);
                self.challenge_next(now);
            }
            rumor => {
                self.accept(now, rumor, Some(from.id()), true);
            }
        }
    }

    /// One of many who live: what it says of itself, the roster tells.
    pub(super) fn on_short_refutation(
        &mut self,
        now: Instant,
        from: &Contact,
        refutation: Refutation,
        side: Option<NodeId>,
    ) {
        let restate = |(_, member): (_, &Member)| refutation.restate(&member.profile, side);
        let said = self.roster.of_prefix(refutation.prefix).find_map(restate);
        match said {
            Some(profile) => self.on_rumor(now, from, &Rumor::Alive(profile)),
            None => self.stats.stale_rumors += 1,
        }
    }

    pub(super) fn verdict_quorum(&self) -> u8 {
        let others = u8::try_from(self.roster.present().saturating_sub(2)).unwrap_or(u8::MAX);
        self.config.verdict_quorum.min(others)
    }

    pub(super) fn on_rumor_about_me(&mut self, now: Instant, from: &Contact, rumor: &Rumor) {
        match rumor {
            Rumor::Removed { admission, .. } => self.on_removed(now, from, *admission),
            Rumor::Alive(profile) => self.on_namesake(now, profile),
            Rumor::Absent { profile, .. } if profile.instance != self.profile.instance => {
                self.on_namesake(now, profile);
            }
            _ if self.is_departing() => {}
            _ if rumor.standing() > Standing::alive(self.profile.life) => {
                self.note_denial(now, from.id());
                self.refute(now, rumor.standing().life);
                self.bridge(now, from.id());
                self.transmit(
                    from.clone(),
                    Class::Datagram,
                    vec![Message::Rumor(Rumor::Alive(self.profile.clone()))],
                );
            }
            _ => {}
        }
    }

    /// A process of this node's name speaks. At this node's own address it can only be a former
    /// life; elsewhere it is alive, and of the two the one that started first keeps the name.
    fn on_namesake(&mut self, now: Instant, other: &Profile) {
        if other.instance == self.profile.instance
            || other.life < self.profile.life
            || self.is_departing()
        {
            return;
        }
        let elsewhere = other.address != self.profile.address;
        if elsewhere
            && other.instance < self.profile.instance
            && other.life.admission >= self.profile.life.admission
        {
            self.yield_name(now, other.address);
        } else {
            self.refute(now, other.life);
        }
    }

    /// Loses a name conflict to the process at `winner`.
    pub(super) fn yield_name(&mut self, now: Instant, winner: SocketAddr) {
        self.note(now, self.me, self.profile.life, What::GaveWay);
        self.signal(Signal::NameConflict { winner });
        self.evict(now, Event::MemberLeft);
    }

    /// Merges a fact and does all that follows from it. `forward`: whether others are to hear it
    /// from here. True where it was news.
    pub(super) fn accept(
        &mut self,
        now: Instant,
        rumor: &Rumor,
        from: Option<NodeId>,
        forward: bool,
    ) -> bool {
        let id = rumor.id();
        if self.roster.is_known(rumor) {
            // Most of what comes: the same from each neighbour.
            self.gossip.on_heard_again(rumor, from);
            self.stats.stale_rumors += 1;
            return false;
        }
        let event = match rumor {
            // Whoever lives is told by its profile.
            Rumor::Alive(_) => None,
            _ => self.member_event(id),
        };
        let removal = matches!(rumor, Rumor::Removed { .. });
        let known = removal.then(|| self.last_known(id)).flatten();
        let member = self.roster.member(id);
        let instance = member.map(|member| member.profile.instance);
        let address = member.map(|member| member.profile.address);
        let restated = match rumor {
            Rumor::Alive(profile) => member.is_some_and(|m| profile.restates(&m.profile)),
            _ => false,
        };
        let transition = self.roster.apply(now, rumor);
        if self.is_present(id) {
            self.mates.meet(id, now);
        } else if self.roster.member(id).is_some() || self.roster.tombstone(id).is_some() {
            self.mates.strike(id);
        }
        self.note_transition(now, rumor, from, &transition, known, address);
        let covered = match transition {
            Transition::Stale | Transition::Unknown => {
                if removal {
                    // It may end a voter's seat although the member has rejoined since.
                    self.recount(now, id);
                }
                self.gossip.on_heard_again(rumor, from);
                self.stats.stale_rumors += 1;
                return false;
            }
            Transition::Full => {
                self.stats.over_limit += 1;
                return false;
            }
            Transition::BelowFloor(floor) => {
                self.question_the_forgotten(now, rumor, floor.standing.life);
                return false;
            }
            Transition::Learned => {
                self.changed.insert(id);
                let since = self.roster.member(id).map(|member| member.since);
                self.watch_failed(now, id, since.map_or(Duration::ZERO, |at| now.since(at)));
                self.recount(now, id);
                self.update_quorum();
                return false;
            }
            Transition::Joined { was } => {
                self.on_joined(now, id, was, instance);
                true
            }
            Transition::Renewed {
                was_suspected,
                restarted,
                retagged,
            } => {
                self.on_renewed(now, id, was_suspected, restarted, retagged);
                true
            }
            Transition::Failed(Change { was_present }) => {
                self.watch_failed(now, id, Duration::ZERO);
                let refused = self.roster.member(id).is_some_and(|member| member.refused);
                let event = event.map(|member| Event::MemberFailed { member, refused });
                self.on_gone(now, id, was_present, event);
                was_present
            }
            Transition::Left(Change { was_present }) => {
                self.watch.on_gone(id);
                self.assess_soon(now);
                self.on_gone(now, id, was_present, event.map(Event::MemberLeft));
                was_present
            }
            Transition::Removed(member) => {
                self.watch.on_gone(id);
                self.assess_soon(now);
                let was_present = member.is_some_and(|member| member.is_present());
                self.on_gone(now, id, was_present, event.map(Event::MemberRemoved));
                was_present
            }
        };
        if forward {
            self.spread(now, rumor.clone(), from, covered);
            if restated {
                self.gossip.restate(rumor);
            }
        }
        true
    }

    /// Notes what is told by no other finding: this node's own verdicts are noted where they fall.
    /// `address`: where the member was before.
    fn note_transition(
        &mut self,
        now: Instant,
        rumor: &Rumor,
        from: Option<NodeId>,
        transition: &Transition,
        known: Option<(NodeName, Life)>,
        address: Option<SocketAddr>,
    ) {
        let via = |engine: &Self| from.and_then(|from| engine.name_of(from));
        let moved = || {
            let at = self.contact(rumor.id())?.address;
            (address != Some(at)).then_some(at)
        };
        let what = match transition {
            Transition::Joined { was: Some(_) } => match moved() {
                Some(at) if address.is_some() => What::Moved { at },
                _ => What::Returned,
            },
            Transition::Joined { was: None } => {
                let name = self.name_of(rumor.id());
                if !name.is_some_and(|name| self.cases.is_about(&name)) {
                    return;
                }
                What::Admitted
            }
            Transition::Renewed {
                restarted: true, ..
            } => moved().map_or(What::Restarted, |at| What::Replaced { at }),
            Transition::Renewed {
                was_suspected: true,
                ..
            } => What::Refuted,
            Transition::Failed(_) => match rumor {
                Rumor::Failed(failed) if failed.by == self.me => return,
                Rumor::Failed(failed) => What::Believed {
                    by: self.name_of(failed.by),
                    via: via(self),
                    accusers: failed.accusers,
                    refused: failed.refused,
                },
                _ => What::Believed {
                    by: None,
                    via: via(self),
                    accusers: 0,
                    refused: says_refused(rumor),
                },
            },
            Transition::Left(_) => What::Left,
            Transition::Removed(_) if from.is_some() => {
                let removed = What::Removed { via: via(self) };
                if let Some((name, life)) = known {
                    self.note_about(now, name, life, removed);
                }
                return;
            }
            _ => return,
        };
        self.note(now, rumor.id(), rumor.standing().life, what);
    }

    /// Somebody is present who was not. `instance`: the process that was known of it before.
    fn on_joined(
        &mut self,
        now: Instant,
        id: NodeId,
        was: Option<State>,
        instance: Option<Instance>,
    ) {
        if was == Some(State::Failed) {
            let profile = self.roster.member(id).map(|member| &member.profile);
            // Of one that was only remembered it is not known which process it was; but who was
            // started since names no side.
            let lived = |profile: &&Arc<Profile>| {
                let unknown = instance == Some(Instance::UNKNOWN) && profile.side.is_some();
                unknown || Some(profile.instance) == instance
            };
            let same = profile.filter(lived);
            let how = same.map_or(Return::Restarted, |profile| Return::Lived(profile.side));
            if matches!(how, Return::Lived(_)) {
                self.note_late_objection(now);
            }
            self.watch.on_returned(id, how, &self.config, now);
            self.assess_soon(now);
            self.bridge_by_hearsay(now, id);
            if self.returned.len() < RETURNED_MAX {
                self.returned.insert(id, now);
            }
        }
        let profile = self
            .roster
            .member(id)
            .expect("member is known: it just joined")
            .profile
            .clone();
        self.arrivals.insert(now, id, profile.address);
        self.event(Event::MemberJoined(profile));
        if !self.admitted || self.withdrawn {
            (self.admitted, self.withdrawn) = (true, false);
            self.signal_membership();
        }
        self.on_view_changed(now, id);
        // What was found or removed while nobody could hear of it is in no news that go round.
        let unheard = self.roster.failed() > 0 || self.roster.tombstones().next().is_some();
        if self.roster.present() == 2 && unheard {
            self.compare_with(now, id);
        }
        self.on_member_arrived(now, id);
    }

    fn on_renewed(
        &mut self,
        now: Instant,
        id: NodeId,
        was_suspected: bool,
        restarted: bool,
        retagged: bool,
    ) {
        let member = self.roster.member(id);
        let member = member.expect("member is known: it was renewed");
        let (profile, life) = (member.profile.clone(), member.standing.life);
        self.note_objection(now, id, life);
        if self
            .suspicions
            .get(&id)
            .is_some_and(|suspicion| suspicion.life >= life)
        {
            // The accusation of this life came before the news of it, and stands.
            self.roster.set_suspected(now, id, true);
        } else {
            if self.accuses(id) && !restarted {
                let window = self.config.cut_window;
                self.prober.note_mistake(id, window, now);
            }
            self.end_suspicion(id);
            self.challenge_next(now);
        }
        if restarted {
            self.prober.forget(id);
            self.event(Event::MemberJoined(profile.clone()));
        } else if was_suspected {
            self.flaps.add(id, self.config.flap_half_life, now);
            let name = profile.name.clone();
            self.event(Event::MemberRefuted(MemberEvent { name, life }));
        }
        if retagged && !restarted {
            self.event(Event::TagsChanged(profile));
        }
        self.on_view_changed(now, id);
    }

    fn on_gone(&mut self, now: Instant, id: NodeId, was_present: bool, event: Option<Event>) {
        self.end_suspicion(id);
        self.expect_less_of(now, id);
        self.prober.forget(id);
        self.divergence.forget(id);
        event.into_iter().for_each(|event| self.event(event));
        if was_present {
            self.on_view_changed(now, id);
        } else {
            self.changed.insert(id);
            self.recount(now, id);
            self.update_quorum();
        }
        self.challenge_next(now);
    }

    /// A stale copy says that somebody lives who was forgotten as dead. It may be so: ask.
    fn question_the_forgotten(&mut self, now: Instant, rumor: &Rumor, life: Life) {
        if let Rumor::Alive(profile) | Rumor::Absent { profile, .. } = rumor {
            let contact = Contact {
                name: profile.name.clone(),
                address: profile.address,
            };
            self.tell_failed(now, &contact, life);
        }
    }

    fn on_removed(&mut self, now: Instant, from: &Contact, admission: Admission) {
        if admission >= self.profile.life.admission {
            self.on_own_removal(now, from);
        } else if self.may_tell(now, from) {
            // The peer knows of the removal, but not of the admission since.
            let myself = Message::Rumor(Rumor::Alive(self.profile.clone()));
            self.transmit(from.clone(), Class::Reliable, vec![myself]);
        }
    }
}
