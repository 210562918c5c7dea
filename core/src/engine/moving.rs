//! Moves one node between two clusters that both have keys, without merging them.
//!
//! The two usually have one id, so any gossip through the node would merge them. The node therefore
//! announces its own removal, and from then on answers its former members only with that.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Engine;
use crate::formation::SecretState;
use crate::member::{Admission, Life};
use crate::message::{Contact, Intent, JoinRefused, JoinRequest, Message, Packet, Refusal, Rumor};
use crate::name::NodeId;
use crate::output::Class;
use crate::time::Instant;

/// What a node stores so that it brings no keys to another cluster. Not a stable API.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Separation {
    former: Option<FormerCluster>,
    has_replaced_secret: bool,
}

impl Separation {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The cluster that the node has moved out of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FormerCluster {
    /// The node's last version there.
    life: Life,
    /// Its members, running or not, except those that have followed.
    members: BTreeSet<NodeId>,
}

impl FormerCluster {
    /// The lowest admission that the node's own tombstone does not cover.
    pub(super) fn next_admission(&self) -> Admission {
        Admission(self.life.admission.0.saturating_add(1))
    }

    /// The leave message is for members that accept removals only from certain nodes.
    fn farewell(&self, id: NodeId) -> Vec<Message> {
        let (life, admission) = (self.life, self.life.admission);
        let rumors = [Rumor::Left { id, life }, Rumor::Removed { id, admission }];
        rumors.map(Message::Rumor).into()
    }
}

impl Engine {
    /// The state to store, and to pass to [`Engine::restore_separation`] at the next start.
    #[doc(hidden)]
    pub fn separation(&self) -> Separation {
        Separation {
            former: self.former.clone(),
            has_replaced_secret: self.formation.secret.is_in_doubt(),
        }
    }

    #[doc(hidden)]
    pub fn restore_separation(&mut self, stored: Separation) {
        self.former = stored.former;
        if stored.has_replaced_secret {
            self.handle_secret_replaced();
        }
    }

    /// Reports that the node has none of the secrets that it last ran with. Until its seeds lead to its
    /// own cluster again, discovery does not take its keys to strangers that have keys too.
    #[doc(hidden)]
    pub fn handle_secret_replaced(&mut self) {
        self.formation.secret = SecretState::Replaced;
    }

    /// How many joins have moved this process alone. Its keys are then to be replaced, even if the
    /// cluster id stays the same.
    #[doc(hidden)]
    pub fn moves(&self) -> u32 {
        self.moves
    }

    /// Announces the node's removal from its current cluster, without waiting for an answer. The members of
    /// the `next` cluster are not left behind, even if they once were in this one.
    pub(super) fn move_out(
        &mut self,
        now: Instant,
        next: impl Iterator<Item = NodeId>,
    ) -> FormerCluster {
        let cx = &mut self.shared.at(now);
        let known = cx.roster.members().map(|(id, _)| id);
        let stored = cx.roster.contactable().map(|entry| entry.name.id());
        // A node that has just been granted a join is not listed yet.
        let joining = self.dissemination.temporary_peers(now);
        let mut former = FormerCluster {
            life: cx.local.life(),
            members: known.chain(stored).chain(joining).collect(),
        };
        for id in next.chain([cx.me]) {
            former.members.remove(&id);
        }
        for neighbor in cx.neighbors() {
            cx.send(neighbor, Class::Reliable, former.farewell(cx.me));
        }
        self.shared.local.set_discovery(false);
        self.moves += 1;
        former
    }

    #[inline]
    pub(super) fn is_former_member(&self, id: NodeId) -> bool {
        self.former
            .as_ref()
            .is_some_and(|former| former.members.contains(&id))
    }

    /// A node is in the local cluster, or has come to join it.
    pub(super) fn on_followed(&mut self, id: NodeId) {
        if let Some(former) = &mut self.former {
            former.members.remove(&id);
        }
    }

    /// Answers a packet from a former member. Returns whether it is to be handled instead.
    pub(super) fn screen_former_member(
        &mut self,
        now: Instant,
        from: &Contact,
        packet: &Packet,
    ) -> bool {
        let cx = &mut self.shared.at(now);
        let mut knows = false;
        for message in &packet.messages {
            match message {
                Message::JoinRequest(request) if comes_alone(request) => {
                    self.on_followed(from.id());
                    return true;
                }
                Message::JoinRequest(request) if request.intent == Intent::Discovered => {
                    // With this refusal, the sender reports that its seed stays in another cluster.
                    let (seq, refusal) = (request.seq, Refusal::SmallerCluster);
                    cx.reply(
                        from,
                        Class::Reliable,
                        [Message::JoinRefused(JoinRefused { seq, refusal })],
                    );
                }
                // An operator may have told this node to return.
                Message::JoinGranted(_) | Message::JoinRefused(_)
                    if self.lifecycle.is_joining() =>
                {
                    return true;
                }
                Message::JoinGranted(granted) => {
                    self.formation.on_former_seed(cx, from, granted.seq);
                    return false;
                }
                Message::JoinRefused(refused) => {
                    self.formation.on_former_seed(cx, from, refused.seq);
                    return false;
                }
                Message::Rumor(Rumor::Removed { .. }) => knows = true,
                _ => {}
            }
        }
        if packet.cluster != cx.local.cluster().tag() {
            let is_discovery = |message: &Message| matches!(message, Message::JoinRequest(request) if request.intent == Intent::Discovered);
            return !packet.messages.iter().any(is_discovery);
        }
        cx.stats.unbelieved += 1;
        if let Some(former) = self
            .former
            .as_ref()
            .filter(|_| !knows && cx.may_notify(from))
        {
            cx.reply(from, Class::Reliable, former.farewell(cx.me));
        }
        false
    }
}

/// Whether an operator has sent the request, or its sender has no cluster that would come along.
fn comes_alone(request: &JoinRequest) -> bool {
    match request.intent {
        Intent::Explicit => true,
        Intent::Discovered => request.size == 0 || !request.admitted,
        Intent::Return => false,
    }
}
