//! Keeps a node that has moved from merging its two clusters.
//!
//! The two usually have one id, so any gossip through the node would merge them. After an ordinary move,
//! the node ignores the members that it has *left behind*, until they are members again. If both clusters
//! have keys, it moves *alone*: it announces its own removal, and answers its *former* members with that.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Grant, Passage};
use crate::context::Context;
use crate::formation::Formation;
use crate::member::{Admission, Life};
use crate::message::{
    Claim, Contact, Intent, JoinRefused, JoinRequest, Message, Packet, Refusal, Rumor,
};
use crate::name::NodeId;
use crate::output::Class;

#[derive(Debug, Default)]
pub(crate) struct Moves {
    left_behind: BTreeSet<NodeId>,
    former: Option<FormerCluster>,
    /// How often this process has moved alone.
    count: u32,
}

/// The cluster that the node has moved out of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormerCluster {
    /// The node's last version there.
    life: Life,
    /// Its members, running or not, except those that have followed.
    members: BTreeSet<NodeId>,
}

impl FormerCluster {
    /// The lowest admission that the node's own tombstone does not cover.
    fn next_admission(&self) -> Admission {
        Admission(self.life.admission.0.saturating_add(1))
    }

    /// The leave message is for members that accept removals only from certain nodes.
    fn farewell(&self, id: NodeId) -> Vec<Message> {
        let (life, admission) = (self.life, self.life.admission);
        let rumors = [Rumor::Left { id, life }, Rumor::Removed { id, admission }];
        rumors.map(Message::Rumor).into()
    }
}

impl Moves {
    pub(crate) fn count(&self) -> u32 {
        self.count
    }

    pub(crate) fn former(&self) -> Option<&FormerCluster> {
        self.former.as_ref()
    }

    pub(crate) fn restore(&mut self, former: Option<FormerCluster>) {
        self.former = former;
    }

    #[inline]
    pub(crate) fn is_former_member(&self, id: NodeId) -> bool {
        self.former()
            .is_some_and(|former| former.members.contains(&id))
    }

    pub(super) fn has_left_behind(&self, id: NodeId) -> bool {
        self.left_behind.contains(&id)
    }

    /// Forgets the last move.
    pub(crate) fn reset(&mut self) {
        self.left_behind.clear();
        self.former = None;
    }

    /// Parts from the current cluster to follow a grant, and returns the node's admission in the next one.
    /// `joining` are the nodes that have just been granted a join here, and are not listed yet.
    pub(crate) fn begin(
        &mut self,
        cx: &mut Context<'_>,
        grant: &Grant,
        joining: impl Iterator<Item = NodeId>,
    ) -> Admission {
        self.reset();
        let known = cx.roster.members().map(|(id, _)| id);
        if !grant.terms.moves_alone {
            // With another id, the packets of this cluster are foreign anyway.
            if grant.message.cluster == cx.local.cluster() {
                self.left_behind = known.collect();
            }
            return grant.message.admission;
        }
        let stored = cx.roster.contactable().map(|entry| entry.name.id());
        let former = self.former.insert(FormerCluster {
            life: cx.local.life(),
            members: known.chain(stored).chain(joining).collect(),
        });
        // A member of the next cluster may once have been in this one.
        let next = grant.message.members.iter().map(|member| member.id());
        for id in next.chain([cx.me]) {
            former.members.remove(&id);
        }
        for neighbor in cx.neighbors() {
            cx.send(neighbor, Class::Reliable, former.farewell(cx.me));
        }
        self.count += 1;
        grant.message.admission.max(former.next_admission())
    }

    /// A node is in the local cluster, or has come to join it.
    pub(crate) fn on_followed(&mut self, id: NodeId) {
        if let Some(former) = &mut self.former {
            former.members.remove(&id);
        }
    }

    /// The node merges with the side of this seed. If that is a former member, an operator wants one
    /// cluster after all.
    pub(crate) fn on_merged(&mut self, seed: NodeId) {
        self.former.take_if(|former| former.members.contains(&seed));
    }

    /// Lets a packet of a former member pass, or answers it. `is_joining` is true during an explicit join.
    pub(crate) fn on_former_member(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        from: &Contact,
        packet: &Packet,
        is_joining: bool,
    ) -> Passage {
        let mut knows_removal = false;
        let mut is_refused = false;
        for message in &packet.messages {
            match message {
                Message::JoinRequest(request) if comes_alone(request) => {
                    self.on_followed(from.id());
                    return Passage::Open;
                }
                // With this refusal, the sender reports that its seed stays in another cluster.
                Message::JoinRequest(request) if request.intent == Intent::Discovered => {
                    let refused = JoinRefused {
                        seq: request.seq,
                        refusal: Refusal::SmallerCluster,
                    };
                    cx.reply(from, Class::Reliable, [Message::JoinRefused(refused)]);
                    is_refused = true;
                }
                // An operator may have told this node to return.
                Message::JoinGranted(_) | Message::JoinRefused(_) if is_joining => {
                    return Passage::Open;
                }
                // Discovery must not undo the move.
                Message::JoinGranted(granted) => {
                    formation.on_former_seed(cx, from, granted.seq);
                    return Passage::Closed;
                }
                Message::JoinRefused(refused) => {
                    formation.on_former_seed(cx, from, refused.seq);
                    return Passage::Closed;
                }
                Message::Rumor(Rumor::Removed { .. }) => knows_removal = true,
                _ => {}
            }
        }
        if packet.cluster == cx.local.cluster().tag() {
            cx.stats.unbelieved += 1;
            if let Some(former) = self
                .former()
                .filter(|_| !knows_removal && cx.may_notify(from))
            {
                cx.reply(from, Class::Reliable, former.farewell(cx.me));
            }
        } else if !is_refused {
            // It is handled like any packet of another cluster.
            return Passage::Open;
        }
        Passage::Closed
    }
}

/// Whether an operator has sent the request, or its sender has no cluster that would come along.
fn comes_alone(request: &JoinRequest) -> bool {
    match request.intent {
        Intent::Explicit => true,
        Intent::Discovered => request.size == Claim::New.weight() || !request.admitted,
        Intent::Return => false,
    }
}
