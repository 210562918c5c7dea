//! Applies the application's commands to the engine.

use convoke_core::voting::Removal;
use convoke_core::{Host, Instant, NodeName, SeedFault, Target};

use super::Driver;
use crate::driver::replies::{EndedRemoval, answer};
use crate::links::quic::address_of;
use crate::links::shared::command::{Command, RemovalReply};

impl Driver {
    pub(super) fn on_command(&mut self, now: Instant, command: Command) {
        // Drain first, so that the end of an earlier join or leave is not taken for the end of this
        // command.
        self.drain();
        match command {
            Command::Join(target, reply) => self.join(now, target, reply),
            Command::Leave(departure, reply) => match self.engine.leave(now, departure) {
                Ok(()) => self.replies.await_leave(departure, reply),
                Err(error) => answer(reply, Err(error)),
            },
            Command::ForceLeave {
                members,
                without_quorum,
            } => self.remove(now, members, without_quorum),
            Command::SetTags(tags, withdrawal, instances, reply) => {
                // The second edit supersedes the first before either is sent.
                self.local_state.withdrawal = withdrawal;
                self.local_state.instances = instances;
                self.engine.set_version(now, self.local_state.version());
                let set = self.engine.set_tags(now, tags);
                self.drain();
                answer(reply, set);
            }
            Command::SetDiscovery(on, reply) => {
                self.engine.set_discovery(on);
                self.drain();
                self.replies.answer_when_written(reply, ());
            }
            Command::SetAutoclean(autoclean, reply) => {
                self.engine.set_autoclean(now, autoclean);
                answer(reply, ());
            }
            Command::SetHasFounder(has_founder, reply) => {
                self.engine.set_has_founder(now, has_founder);
                answer(reply, ());
            }
            Command::SetIntendedVoters(voters, reply) => {
                self.engine.set_intended_voters(voters);
                answer(reply, ());
            }
            Command::SetBootstrap(bootstrap, reply) => {
                self.seeds.retain_identified(bootstrap.seeds());
                self.bootstrap = bootstrap;
                self.update_bootstrap(now);
                self.drain();
                answer(reply, ());
            }
            Command::Discovery(step) => self.engine.handle_discovery(now, step),
            Command::SeedsReplaced(reply) => {
                self.engine.handle_seeds_replaced(now);
                answer(reply, ());
            }
            Command::CountUnreachable(reply) => answer(reply, self.engine.unreachable_members()),
            Command::Campaign(name, lease, reply) => {
                let begun = self.engine.campaign(now, name, lease);
                self.drain();
                answer(reply, begun);
            }
            Command::EndCampaign(name, release, reply) => {
                match release {
                    true => self.engine.resign(now, &name),
                    false => self.engine.abandon(now, &name),
                }
                self.drain();
                answer(reply, ());
            }
            Command::Release(name, token, key, reply) => {
                self.engine.release(now, name, token, key);
                self.drain();
                answer(reply, ());
            }
            Command::RaiseTokenFloor(floor, reply) => {
                let begun = self.engine.raise_token_floor(now, floor);
                self.drain();
                answer(reply, begun);
            }
            Command::ObserveElections(time) => self.engine.observe_elections(now, time),
            Command::SetAddress(address) => {
                self.engine.set_address(now, address);
                self.checkpointer.write(&self.engine);
            }
            Command::AnnounceKeys(keys) => {
                self.local_state.keys = keys;
                self.engine.set_version(now, self.local_state.version());
            }
            Command::KeysStored(entries) => self.checkpointer.on_keys_stored(&self.engine, entries),
            Command::ListFormer(reply) => {
                answer(reply, (self.engine.known_peers(), self.engine.tombstones()));
            }
            Command::ConcedeName => self.engine.concede_name(now),
            Command::Propose(target) => {
                self.seeds.propose(&target, now);
                let bound = self.shared.bound().gossip;
                let is_foreign_family = address_of(&target).is_ipv4() != bound.is_ipv4()
                    && !(bound.is_ipv6() && bound.ip().is_unspecified());
                self.engine.propose(now, target.clone());
                if self.engine.has_partial_answers() {
                    self.seeds.on_partial_answers();
                }
                // The lookup of a node's host may have failed in this family alone.
                let was_looked_up = match &target {
                    Target::Node(contact) => matches!(contact.name.host(), Host::Domain(_)),
                    Target::Address(_) => false,
                };
                if is_foreign_family && !was_looked_up {
                    self.engine
                        .handle_seed_fault(now, &target, SeedFault::NoPeer);
                }
            }
            Command::Redial(target) => self.dials.restart(&target),
            Command::ListReaped(reply) => answer(reply, self.list_reaped(now)),
            Command::ReapedWithin(period, reply) => {
                answer(reply, self.engine.reaped_within(now, period));
            }
            Command::ListAbsent(reply) => answer(reply, self.absent_list(self.engine.absentees())),
            Command::ListAbsentVoters(reply) => answer(reply, self.engine.absent_voters()),
            Command::LearnAbsent(cluster, theirs, reply) => {
                answer(reply, self.learn_absent(cluster, theirs));
            }
            Command::SendMarker(marker, reply) => {
                self.engine.send_marker(now, marker);
                answer(reply, now);
            }
            Command::ListMarkers(run, reply) => {
                answer(reply, self.engine.markers_seen(run).collect());
            }
            Command::PersistAbsent(reply) => self.flush_absent(now, reply),
            Command::Persist(reply) => {
                self.checkpointer.write(&self.engine);
                answer(reply, self.checkpointer.writer());
            }
        }
    }

    fn remove(
        &mut self,
        now: Instant,
        members: Vec<(NodeName, RemovalReply)>,
        without_quorum: bool,
    ) {
        let (names, replies): (Vec<_>, Vec<_>) = members.into_iter().unzip();
        let results = self.engine.remove(now, &names, without_quorum);
        let mut ended = Vec::new();
        for ((name, reply), result) in names.into_iter().zip(replies).zip(results) {
            match result {
                Ok(Removal::Pending) => self.replies.await_removal(name, reply),
                Ok(removal) => ended.push((name, removal, reply)),
                Err(refusal) => answer(reply, Err(refusal)),
            }
        }
        // Publish first, so that a caller finds its removal in the view.
        self.drain();
        self.end_removals(ended);
    }

    /// Answers the callers of these removals, after one write for all of them.
    pub(super) fn end_removals(&mut self, ended: Vec<EndedRemoval>) {
        if ended
            .iter()
            .any(|(_, removal, _)| *removal != Removal::Unconfirmed)
        {
            self.checkpointer.write(&self.engine);
        }
        for (name, removal, reply) in ended {
            let node = self.shared.name();
            if removal == Removal::Unconfirmed {
                tracing::warn!(%node, "{name} was not removed: a quorum of the voters did not confirm it");
                answer(reply, Ok(removal));
                continue;
            }
            if removal == Removal::Asserted {
                tracing::warn!(%node, "{name} was removed without quorum: the operator asserts that no other side has it");
            }
            self.replies.answer_when_written(reply, Ok(removal));
        }
    }
}
