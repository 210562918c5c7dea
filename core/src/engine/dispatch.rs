//! Routes packets and expired timers to the components.

use std::time::Duration;

use super::Engine;
use crate::anti_entropy::exchange;
use crate::context::{Purpose, Timer};
use crate::dissemination::Cause;
use crate::member::{Admission, Fingerprint, State};
use crate::message::{Ack, ClusterId, Contact, Message, Packet, Rumor};
use crate::name::NodeId;
use crate::output::{Class, PartitionKind};
use crate::time::Instant;

/// Interval at which old entries are expired.
pub(super) const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

impl Engine {
    // ---- packets ----

    /// Handles a packet. The transport vouches for `from`: the name in the peer's certificate, and
    /// its UDP source address.
    pub fn handle_packet(
        &mut self,
        now: Instant,
        from: &Contact,
        class: Class,
        mut packet: Packet,
    ) {
        let id = from.id();
        self.shared.stats.unbelieved += self.ceiling.screen(now, &mut packet);
        if id == self.shared.local.id() {
            // Ignore a sender with the local name. Both processes learn of the conflict from other
            // members.
            self.shared.stats.unbelieved += 1;
            return;
        }
        if self.is_former_member(id) && !self.screen_former_member(now, from, &packet) {
            return;
        }
        if packet.cluster != self.shared.local.cluster().tag() {
            return self.on_foreign_packet(now, from, packet);
        }
        if self.is_lone() && !self.screen_at_lone_node(now, from, &packet) {
            return;
        }
        self.on_any_packet(now);
        let trusted = self.screen_sender(now, from, &packet);
        self.retraction
            .defer(&self.shared.at(now), from, &mut packet.messages);
        for message in packet.messages {
            if trusted || is_about_joining(&message) {
                self.on_message(now, from, class, packet.fingerprint, message);
            } else {
                self.shared.stats.unbelieved += 1;
            }
            if packet.cluster != self.shared.local.cluster().tag() {
                // The message ended the local node's membership.
                return;
            }
        }
        if self.shared.roster.is_present(id) {
            self.on_fingerprint(now, id, packet.fingerprint);
        }
        // Running a due low-priority timer now saves a wake-up.
        if let Some(timer) = self.shared.timers.expire_deferred(now) {
            self.on_timer(now, timer);
        }
    }

    /// Only join messages cross cluster boundaries.
    fn on_foreign_packet(&mut self, now: Instant, from: &Contact, packet: Packet) {
        let mut dropped = false;
        for message in packet.messages {
            if message == Message::WrongCluster {
                self.on_wrong_cluster(now, from);
            } else if is_about_joining(&message) {
                self.on_message(now, from, Class::Reliable, packet.fingerprint, message);
            } else {
                dropped = true;
            }
        }
        let cx = &mut self.shared.at(now);
        cx.stats.foreign_packets += u64::from(dropped);
        if dropped && cx.may_notify(from) {
            cx.reply(from, Class::Datagram, [Message::WrongCluster]);
        }
    }

    /// Tells a sender if it is suspected, failed, removed or unknown here. Returns false if it was
    /// removed or belongs to a side that this node has left. Its messages are then ignored.
    fn screen_sender(&mut self, now: Instant, from: &Contact, packet: &Packet) -> bool {
        let (id, joins) = (from.id(), packet.messages.iter().any(is_about_joining));
        // Without autoheal, a leave message also goes to the other side of a partition. Do not
        // reply, because that would merge the two sides.
        let is_own_leave = |rumor: &Rumor| rumor.id() == id && rumor.is_leave();
        if !self.shared.config.autoheal
            && !self.shared.roster.is_present(id)
            && self.shared.roster.tombstone(id).is_none()
            && rumors(packet).any(is_own_leave)
        {
            return true;
        }
        let Some(member) = self.member(id) else {
            let counts = self.screen_non_member(now, from, packet, joins);
            if counts && !joins {
                self.on_sign_of_heal(now, None);
            }
            return counts;
        };
        let (standing, moved) = (member.standing, member.profile.address != from.address);
        if standing.state == State::Failed && !joins {
            self.on_sign_of_heal(now, Some(from));
        }
        if standing.state == State::Failed && !joins && !self.retraction.withholds() {
            self.on_packet_from_failed(now, id, packet);
            // Do not notify a sender that considers the local node removed: it would ignore the message.
            let me = self.shared.local.id();
            if !rumors(packet).any(|rumor| matches!(rumor, Rumor::Removed { id, .. } if *id == me))
            {
                self.notify_failed(now, from, standing.life);
            }
        }
        let cx = &mut self.shared.at(now);
        if self.detector.on_heard(id, now) && cx.may_notify(from) {
            self.detector.ping(cx, id);
        }
        if moved
            && !joins
            && let Some(admission) = cx.roster.ended(id, Admission::default())
            && cx.may_notify(from)
        {
            // The sender may be a removed process whose name has a new holder. The sender must hear
            // of its removal before it hears of the new holder. A process with a later admission
            // ignores the message.
            for class in [Class::Datagram, Class::Reliable] {
                cx.reply(
                    from,
                    class,
                    [Message::Rumor(Rumor::Removed { id, admission })],
                );
            }
        }
        true
    }

    fn screen_non_member(
        &mut self,
        now: Instant,
        from: &Contact,
        packet: &Packet,
        joins: bool,
    ) -> bool {
        let (id, cx) = (from.id(), &mut self.shared.at(now));
        let is_readmitted = |removed| {
            rumors(packet)
                .any(|rumor| rumor.id() == id && rumor.standing().life.admission > removed)
        };
        let removed = if cx.roster.former_address(id) == Some(from.address) {
            cx.roster.tombstone(id)
        } else {
            // A later admission in the address book may be that of a new holder of the name.
            cx.roster.ended(id, Admission::default())
        };
        if let Some(admission) = removed.filter(|&removed| !is_readmitted(removed)) {
            if !joins && cx.may_notify(from) {
                cx.reply(
                    from,
                    Class::Reliable,
                    [Message::Rumor(Rumor::Removed { id, admission })],
                );
            }
            return false;
        }
        // Ignore the side that this node has left, whose removals would evict members of this cluster.
        // Its packets have the same cluster tag, and the sender's tombstone may not have arrived yet.
        if self.left_behind.contains(&id) {
            return false;
        }
        // The target of a join must not merge with this side before the node has moved out of it.
        if self.lifecycle.is_moving_to(id)
            || self.meetings.holds(id, self.lifecycle.awaited_request())
        {
            return false;
        }
        match cx.roster.acquaintance(id).map(|entry| entry.standing) {
            Some(stored) if !stored.is_present() => self.notify_failed(now, from, stored.life),
            _ if !joins && cx.may_notify(from) => {
                cx.reply(from, Class::Datagram, [Message::Want(vec![id])]);
            }
            _ => {}
        }
        true
    }

    fn on_packet_from_failed(&mut self, now: Instant, id: NodeId, packet: &Packet) {
        let cx = &mut self.shared.at(now);
        self.partitions.on_packet_from_failed(id, now);
        self.dissemination
            .add_temporary_peer(cx, id, Cause::Contact);
        if self.partitions.kind() == Some(PartitionKind::OneWay)
            && self.reconnect.should_sync(cx, packet)
        {
            self.sync_with(now, id);
        }
    }

    fn on_message(
        &mut self,
        now: Instant,
        from: &Contact,
        class: Class,
        fingerprint: Fingerprint,
        message: Message,
    ) {
        match message {
            Message::Ping(ping) => self.on_ping(now, from, class, &ping),
            Message::Ack(ack) => self.on_ack(now, from, class, fingerprint, &ack),
            Message::PingRequest(request) => {
                self.detector
                    .on_ping_request(&mut self.shared.at(now), from.id(), &request);
            }
            Message::Nack(nack) => {
                if self.detector.on_nack(from.id(), nack.seq) {
                    self.on_any_reply(now);
                }
            }
            Message::Suspect(suspect) => self.on_suspect(now, from.id(), &suspect),
            Message::Rumor(rumor) => self.on_rumor(now, from, Some(rumor)),
            Message::Verdicts(batch) => {
                for short in batch {
                    self.on_rumor(now, from, self.shared.roster.expand_failure(short));
                }
            }
            Message::Refutations(batch) => {
                for refutation in batch.living {
                    if let Some(&side) = batch.sides.get(usize::from(refutation.side)) {
                        self.on_rumor(
                            now,
                            from,
                            self.shared.roster.expand_refutation(refutation, side),
                        );
                    }
                }
            }
            Message::JoinRequest(request) => self.on_join_request(now, from, *request),
            Message::JoinGranted(granted) => {
                self.on_join_granted(now, from, fingerprint, *granted);
            }
            Message::JoinRefused(refused) => self.on_join_refused(now, from, refused),
            Message::Compare(compare) => {
                if self.prepare_sync(now, compare.cluster) {
                    self.dissemination.on_update(from.id(), now);
                    exchange::on_compare(&mut self.shared.at(now), from, &compare);
                }
            }
            Message::Summaries(summaries) => {
                if self.prepare_sync(now, summaries.cluster) {
                    let cx = &mut self.shared.at(now);
                    let withholds = self.retraction.withholds_from(cx, fingerprint);
                    exchange::on_summaries(cx, from, &summaries, withholds);
                }
            }
            Message::Records(records) => self.on_records(now, from, &records),
            Message::Want(ids) => {
                let cx = &mut self.shared.at(now);
                let withholds = self.retraction.withholds_from(cx, fingerprint);
                exchange::send_records(cx, from, &ids, withholds);
            }
            // Outdated: the sender has joined this cluster since it sent the message.
            Message::WrongCluster => {}
        }
    }

    fn on_ack(
        &mut self,
        now: Instant,
        from: &Contact,
        class: Class,
        fingerprint: Fingerprint,
        ack: &Ack,
    ) {
        let Some(request) = self.shared.requests.get(ack.seq) else {
            return;
        };
        let (id, direct) = (from.id(), request.to == from.id());
        self.detector.on_reply(request);
        // Retries use streams and relays, so only this kind of ack times a single round trip.
        if direct && class == Class::Datagram && request.purpose != Purpose::Leave {
            self.sample_delay(now, id, request.sent);
        }
        self.on_any_reply(now);
        if direct && self.partitions.on_ack(id) {
            self.assess_partition(now);
        }
        if direct {
            self.answer_roll_call(now, id, request.sent);
        }
        let cx = &mut self.shared.at(now);
        match request.purpose {
            Purpose::Leave if direct => {
                if self.lifecycle.on_leave_ack(cx, id) {
                    self.vote(now, |voting, fleet| voting.on_leave_known(fleet, id));
                }
            }
            Purpose::NameCheck => self.lifecycle.on_name_check_ack(cx, from),
            _ => {
                let decisions = self.detector.on_ack(cx, id, request, ack);
                self.apply(now, decisions);
            }
        }
        if direct && fingerprint == self.fingerprint() {
            let lag = self.dissemination.lag(now);
            self.anti_entropy
                .on_absent_digest(&mut self.shared.at(now), id, ack.absent, lag);
        }
    }

    fn sample_delay(&mut self, now: Instant, peer: NodeId, sent: Instant) {
        let late = self.lateness(now);
        let (config, overload) = (&self.shared.config, &mut self.shared.overload);
        // Check for a stall here too: packets that arrived during one are handled before the late
        // timer that reveals it.
        overload.ignore_acks(config, late, now);
        overload.on_ack(
            config,
            peer,
            sent,
            self.detector.usual_round_trip(config, peer),
            now,
        );
    }

    // ---- anti-entropy ----

    fn on_fingerprint(&mut self, now: Instant, peer: NodeId, theirs: Fingerprint) {
        let cx = &mut self.shared.at(now);
        self.anti_entropy
            .on_fingerprint(cx, peer, theirs, self.dissemination.lag(now));
        if theirs == cx.roster.fingerprint() {
            self.dissemination.on_agreement(peer);
            self.lifecycle.on_agreement(cx, peer);
            if !self.formation.has_reached() {
                self.formation.on_agreement();
                self.update_formation(now);
            }
        }
    }

    pub(super) fn sync_with(&mut self, now: Instant, peer: NodeId) {
        self.shared.roster.age(now);
        exchange::open(&mut self.shared.at(now), peer);
    }

    /// Readies the roster to answer a sync message. Returns false if it is for another cluster.
    fn prepare_sync(&mut self, now: Instant, cluster: ClusterId) -> bool {
        let is_ours = cluster == self.shared.local.cluster();
        match is_ours {
            true => self.shared.roster.age(now),
            false => self.shared.stats.foreign_packets += 1,
        }
        is_ours
    }

    // ---- timers ----

    /// Runs the expired timers. Early or repeated calls do nothing. Pass in queued packets first, so
    /// that no deadline expires while its reply waits to be read.
    pub fn handle_timeout(&mut self, now: Instant) {
        let late = self.lateness(now);
        self.shared.overload.on_timer(&self.shared.config, late);
        if late >= self.shared.config.stall_min {
            self.check_for_pause(now);
            self.on_stall(now, late);
        }
        // Bounded, so that a timer that is set again for `now` lets other inputs in first.
        for _ in 0..self.shared.timers.len() {
            let Some(timer) = self.shared.timers.expire(now) else {
                break;
            };
            self.on_timer(now, timer);
        }
    }

    /// By how much the next timer is overdue.
    fn lateness(&self, now: Instant) -> Duration {
        let due = self.shared.timers.next();
        due.map_or(Duration::ZERO, |due| now.since(due))
    }

    fn on_timer(&mut self, now: Instant, timer: Timer) {
        let cx = &mut self.shared.at(now);
        match timer {
            Timer::Probe
            | Timer::RingsChanged
            | Timer::ProbeStage(_)
            | Timer::Scan
            | Timer::RelayNack(_)
            | Timer::Suspicion(_)
            | Timer::Escalate(_)
            | Timer::Confirm(_)
            | Timer::Hint(_)
            | Timer::Grace(_) => {
                let decision =
                    self.detector
                        .on_timer(cx, timer, self.dissemination.bootstrap_end());
                self.apply(now, decision);
                match timer {
                    Timer::Probe => self.ping_voters_if_silent(now),
                    _ => self.call_roll_if_due(now),
                }
            }
            Timer::RollCall => self.on_roll_call_timer(now),
            Timer::Retraction => self.on_retraction_timer(now),
            Timer::NameCheck(id) => {
                if let Some(applicant) = self.lifecycle.on_name_check_timer(
                    cx,
                    &mut self.formation,
                    &self.meetings,
                    id,
                    self.quorum.is_closed_to(id),
                ) {
                    self.admit(now, id, &applicant);
                }
            }
            Timer::Flush => self.flush(now),
            Timer::Gossip => {
                let ours = cx.roster.fingerprint();
                self.dissemination
                    .retransmit(cx, |peer| self.anti_entropy.agrees(peer, ours));
            }
            Timer::Markers => self.on_markers_timer(now),
            Timer::Bootstrap => {
                if let Some(peer) = self.dissemination.on_bootstrap_timer(cx)
                    && !self.lifecycle.is_fetching(cx)
                {
                    self.sync_with(now, peer);
                }
            }
            Timer::Sync => {
                if let Some(peer) = self
                    .anti_entropy
                    .on_timer(cx, self.dissemination.has_fresh())
                    && !self.lifecycle.is_fetching(cx)
                {
                    self.sync_with(now, peer);
                }
            }
            Timer::Partition => self.assess_partition(now),
            Timer::Reconnect => self
                .reconnect
                .on_reconnect_timer(cx, self.retraction.withholds()),
            Timer::Rejoin => self.reconnect.on_rejoin_timer(cx),
            Timer::Unseen => self.on_unseen_timer(now),
            Timer::Formation => self.update_formation(now),
            Timer::Join => self.on_join_timer(now),
            Timer::Leave => {
                if !self.finish_leave(now) {
                    self.lifecycle.retry_leave(&mut self.shared.at(now));
                }
            }
            Timer::Sweep => self.sweep(now),
            Timer::Vote => self.on_vote_timer(now),
            Timer::Policy => {
                let (quorum, mut cx, evidence) = self.quorum_at(now);
                quorum.apply_voted_policy(&mut cx, evidence);
            }
        }
    }

    /// Keeps a local pause from counting against other members or a join.
    fn on_stall(&mut self, now: Instant, stall: Duration) {
        let cx = &mut self.shared.at(now);
        cx.stats.stalls += 1;
        cx.overload.on_stall(cx.config, stall, now);
        cx.requests.on_stall(stall, now);
        self.detector.on_stall(cx, stall);
        self.dissemination.on_stall(stall, now);
        self.reconnect.on_stall(stall, now);
        self.lifecycle.on_stall(cx, stall);
        self.formation.on_stall(now, stall);
    }

    fn sweep(&mut self, now: Instant) {
        self.shared.timers.set(Timer::Sweep, now + SWEEP_INTERVAL);
        self.shared.overload.sweep(now);
        self.shared.requests.sweep(now);
        self.shared.outbox.sweep(now);
        let (voting, recently) = (self.quorum.voting(), self.shared.config.suspicion_max * 2);
        let is_growing = self.dissemination.has_grown_within(recently, now);
        self.detector.set_voters(
            voting.is_some_and(|it| it.is_ample()),
            is_growing && voting.is_some_and(|it| it.lacks_voters(&self.shared.roster)),
        );
        self.detector.sweep(&mut self.shared.at(now));
        self.dissemination.sweep(now);
        self.sweep_formation(now);
        self.sweep_sides(now);
        self.shared.roster.sweep(now);
        self.shared
            .rings
            .sweep(self.detector.suspect_count(), self.shared.roster.len());
    }
}

fn is_about_joining(message: &Message) -> bool {
    matches!(
        message,
        Message::JoinRequest(_)
            | Message::JoinGranted(_)
            | Message::JoinRefused(_)
            | Message::WrongCluster
    )
}

fn rumors(packet: &Packet) -> impl Iterator<Item = &Rumor> {
    packet.messages.iter().filter_map(|message| match message {
        Message::Rumor(rumor) => Some(rumor),
        _ => None,
    })
}
