//! Executes the engine's outputs: sends packets, stores state and publishes changes.

use std::collections::BTreeMap;
use std::time::Duration;

use convoke_core::message::Refusal;
use convoke_core::output::{Intent, JoinError, Keys};
use convoke_core::remedy::{self, Circumstances};
use convoke_core::voting::Removal;
use convoke_core::{Class, Event, Instant, NodeId, Output, Signal, Target, Transmit, codec};

use super::Driver;
use crate::driver::callbacks::Call;
use crate::links::crash_hints::check_host;
use crate::links::quic::link::Close;
use crate::links::shared::command::LeaveEnd;
use crate::links::shared::input::Input;
use crate::net::failure::{Cause, Failure};

/// How long connections to a departed member stay open for packets in transit.
const LINGER_MIN: Duration = Duration::from_millis(500);

/// The result of a join, leave or removal that the application may be waiting for.
enum Outcome {
    Join(Result<Keys, JoinError>),
    Leave,
    Removal(NodeId, Removal),
}

impl Driver {
    /// Executes the engine's outputs, then publishes the changes.
    pub(super) fn drain(&mut self) {
        let now = self.shared.now();
        let mut ended = Vec::new();
        let mut has_changed = false;
        let mut elections = None;
        loop {
            match self.engine.poll_output() {
                Output::Transmit(transmit) => self.on_transmit(now, transmit),
                Output::PortCheck(contact) => {
                    self.dials.expect_silence(now);
                    self.checker.check_port(contact);
                }
                // The `Output::Updated` that follows also has the previous tags.
                Output::Event(Event::TagsChanged(_)) => {}
                Output::Updated(update) => self.publisher.on_updated(update),
                Output::MembersReset => self.publisher.on_members_reset(),
                Output::Moved(keys) => self.publisher.on_moved(keys),
                Output::DeclaredFailed => self.publisher.on_declared_failed(&self.engine),
                Output::Event(event) => self.on_event(now, event),
                Output::Signal(signal) => self.on_signal(signal, &mut ended),
                Output::Changed(id) => {
                    has_changed = true;
                    self.checkpointer.on_members(&self.engine, now);
                    self.publisher.on_changed(&self.engine, id);
                }
                Output::Vote(to, vote) => {
                    let bytes = codec::encode_vote(&vote);
                    self.transmit(now, Target::Node(to), vote.class(), bytes);
                }
                Output::StoreVotes(_) => self.checkpointer.store_votes(&mut self.engine, now),
                Output::StoreReaped { is_urgent, is_full } => {
                    self.on_reaped_changed(is_urgent, is_full);
                }
                Output::HostCheck(suspect) => check_host(&self.shared, suspect),
                Output::Marker(to, marker) => {
                    let bytes = codec::encode_marker(&marker);
                    self.transmit(now, Target::Node(to), Class::Datagram, bytes);
                }
                Output::Elections(latest) => elections = Some(latest),
                Output::Elsewhere(member) => {
                    tracing::info!(node = %self.shared.name(), member = %member.name, address = %member.address, "a member has answered from another cluster, so it counts as left: it has left or moved unheard");
                }
                Output::Timeout(deadline) => {
                    self.deadline = deadline;
                    break;
                }
            }
        }
        if has_changed {
            self.observer.watch(&self.engine.watched(now));
        }
        if self.engine.assess_contact(now) {
            self.publisher.on_whole_changed();
        }
        if self.absent.due.is_some_and(|due| due <= now) {
            self.write_absent(now);
        }
        self.publisher.publish(&self.engine, now);
        // A leader whose term has ended looks for the reason in the view.
        if let Some(elections) = elections {
            self.shared.elections.send_replace(elections.into());
        }
        // Replies follow publication, so that a caller finds the effect of its command in the view.
        if !ended.is_empty() {
            self.end_commands(ended);
        }
    }

    fn end_commands(&mut self, ended: Vec<Outcome>) {
        let mut removals = BTreeMap::new();
        for outcome in ended {
            match outcome {
                Outcome::Join(result) => self.end_join(result),
                Outcome::Leave => self.end_leave(),
                Outcome::Removal(id, removal) => _ = removals.insert(id, removal),
            }
        }
        let removals = self.replies.take_removals(&removals);
        self.end_removals(removals);
    }

    fn on_transmit(&mut self, now: Instant, transmit: Transmit) {
        let Transmit {
            to,
            class,
            packet,
            join_intent,
        } = transmit;
        match join_intent {
            Some(Intent::Discovered) => self.ask_seed(now, to, packet),
            Some(Intent::Explicit) => self.ask_to_join(now, to, &packet),
            Some(Intent::Return) | None => self.transmit(now, to, class, codec::encode(&packet)),
        }
    }

    fn end_leave(&mut self) {
        let is_unconfirmed = self.engine.is_leave_unconfirmed();
        if is_unconfirmed {
            tracing::warn!(node = %self.shared.name(), "no member confirmed the leave, so the others may count this node as a voter until they remove it with force-leave");
        }
        let withdrawn = self.engine.membership().withdrawn;
        self.replies
            .end_leave(LeaveEnd { is_unconfirmed }, withdrawn);
    }

    fn on_event(&mut self, now: Instant, event: Event) {
        match &event {
            Event::MemberJoined(member) => {
                self.seeds.joined(member);
                if self.bootstrap.seeds().contains(&member.address.into()) {
                    self.update_bootstrap(now);
                }
            }
            Event::MemberForgotten(member) => self.on_reaped(&member.name),
            Event::MemberSuspected(_) => self.dials.expect_silence(now),
            // The next attempt should use a new connection, because the old one is in
            // retransmission backoff.
            Event::MemberFailed { member, .. } => {
                self.dials.expect_silence(now);
                self.shared.pool.close(
                    member.name.id(),
                    Close::Failed,
                    "this node was declared failed",
                );
            }
            Event::MemberLeft(member) | Event::MemberRemoved(member) => {
                let id = member.name.id();
                self.checkpointer.on_members(&self.engine, now);
                if matches!(event, Event::MemberRemoved(_)) {
                    self.checkpointer.on_removed(now);
                    self.shared.pool.on_removed(id);
                }
                // Most nodes have no connection to this member.
                if self.shared.pool.knows(id) {
                    // A leaving voter needs its connections for a vote. If the vote takes longer
                    // than this, the voter dials again.
                    let linger = match event {
                        Event::MemberLeft(_) => self.engine.config().leave_linger.saturating_mul(2),
                        _ => Duration::ZERO,
                    };
                    let shared = self.shared.clone();
                    self.shared.tasks.spawn(async move {
                        tokio::time::sleep(linger.saturating_add(LINGER_MIN)).await;
                        shared.submit(Input::LingerEnded(id)).await;
                    });
                }
            }
            _ => {}
        }
        self.publisher.on_event(event);
    }

    pub(super) fn on_linger_ended(&mut self, id: NodeId) {
        let back = self
            .engine
            .member(id)
            .is_some_and(|member| member.is_present());
        if !back && id != self.shared.name().id() {
            self.shared
                .pool
                .close(id, Close::Gone, "this node is no longer a member");
        }
    }

    fn on_signal(&mut self, signal: Signal, ended: &mut Vec<Outcome>) {
        let node = self.shared.name();
        match signal {
            Signal::Prepare(change) => self.caller.call(Call::Prepare(change)),
            Signal::Resume(change) => self.caller.call(Call::Resume(change)),
            Signal::Down(down) => self.caller.call(Call::Down(down)),
            Signal::Entered(keys) => {
                self.absent.overflow.take_if(|_| keys > Keys::Merged);
                let holds_keys = self.local_state.keys.holds_keys;
                self.checkpointer.on_entered(&self.engine, keys, holds_keys);
            }
            Signal::JoinEnded(result) => {
                self.join_route = None;
                match &result {
                    Ok(_) => tracing::info!(%node, "joined the cluster"),
                    Err(error) => tracing::warn!(%node, "join failed: {error}"),
                }
                ended.push(Outcome::Join(result));
            }
            Signal::LeaveEnded => {
                tracing::info!(%node, "left the cluster");
                ended.push(Outcome::Leave);
            }
            Signal::RemovalEnded(id, removal) => ended.push(Outcome::Removal(id, removal)),
            Signal::Membership(membership) => {
                let was_admitted = std::mem::replace(&mut self.is_admitted, membership.admitted);
                if was_admitted && !membership.admitted && !membership.withdrawn {
                    tracing::warn!(%node, "the cluster that this node had joined has no other member left, so it starts again as a new node");
                }
                self.note_move(&membership);
                self.checkpointer.on_membership(&self.engine, &membership);
                self.publisher.on_whole_changed();
            }
            Signal::Removed => {
                let status = self.engine.quorum_status();
                let known = Circumstances {
                    withdrawal: status.withdrawal(),
                    ..Circumstances::default()
                };
                tracing::warn!(%node, "this node was removed from its cluster by force-leave. To rejoin, {}", remedy::rejoin(&known));
            }
            Signal::NameConflict { winner } => {
                tracing::error!(%node, "name conflict: another process at {winner} has this node's name, so this node has left its cluster. Stop or rename it. If it is to replace that host, switch the host off, remove the name from the cluster, and join again");
            }
            Signal::Refused {
                peer,
                by_us: true,
                refusal,
            } => {
                self.shared.log_limited(peer.address, || {
                    format!("({}) was refused: {refusal}", peer.name)
                });
            }
            Signal::Refused {
                peer,
                by_us: false,
                refusal,
            } => {
                let words = format!("({}) refused this node: {refusal}", peer.name);
                let cause = match refusal {
                    Refusal::ClusterName { .. } => Cause::OtherClusterName,
                    _ => Cause::Refused,
                };
                self.shared.log_limited(peer.address, || words.clone());
                self.on_seed_failed(peer.address, Failure::new(peer.address, cause, words));
            }
        }
    }
}
