//! Admission: whether a join request is granted, and under which join epoch.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::context::output::{Class, Signal};
use crate::context::{Context, side};
use crate::model::identity::Rank;
use crate::model::member::{Admission, Member, Profile};
use crate::wire::codec::GRANTED_MEMBERS_MAX;
use crate::wire::message::{
    ClusterId, Contact, Intent, JoinGranted, JoinRefused, JoinRequest, Message, Refusal,
};

/// A node that asks to join, and its request.
#[derive(Debug)]
pub(crate) struct Applicant {
    pub(super) contact: Contact,
    pub(super) request: JoinRequest,
}

/// The local conditions that bear on one request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conditions {
    /// A local join or leave has to finish first.
    pub(super) busy: bool,
    /// The local node will ask to join the applicant's cluster instead.
    pub(super) yields: bool,
    /// The local node is down, and the applicant is not a voter that could restore quorum.
    pub(super) closed: bool,
}

impl Applicant {
    /// Whether the applicant is reconnecting to its own cluster, which is not the local one.
    pub(crate) fn is_looking_for_other_cluster(&self, cx: &Context<'_>) -> bool {
        self.request.intent == Intent::Return && self.is_foreign(cx)
    }

    /// Whether the applicant is in another cluster. Local records of its name then concern another node.
    pub(super) fn is_foreign(&self, cx: &Context<'_>) -> bool {
        // If no identity settles it, an applicant without a cluster of its own counts as local, and so does a
        // current or former member.
        let seems_local =
            || self.request.side.rank < Rank::Young || side::is_known(cx, self.contact.id());
        !side::is_local(cx, self.request.cluster, self.request.side).unwrap_or_else(seems_local)
    }

    /// Whether the request is an explicit join that may take the applicant out of another cluster.
    pub(super) fn is_moving_by_command(&self, cx: &Context<'_>) -> bool {
        self.request.intent == Intent::Explicit
            && side::is_local(cx, self.request.cluster, self.request.side) != Some(true)
    }

    /// Breaks the tie between nodes that join each other: the one with priority stays where it is.
    pub(super) fn has_priority(&self, cx: &Context<'_>) -> bool {
        (self.request.cluster, self.contact.id()) < (cx.local.cluster(), cx.me)
    }

    /// The last admission of the applicant's name that has ended, by a removal or because a host at
    /// another address was admitted under that name.
    fn ended(&self, cx: &Context<'_>) -> Option<Admission> {
        let (id, own) = (self.contact.id(), &self.request.profile);
        let listed = cx.roster.member(id).map(|it| it.standing.life);
        let stored = cx.roster.known_peer(id).map(|it| it.standing.life);
        let latest = listed.or(stored).map(|life| life.admission);
        let address = cx.roster.contact(id).map(|it| it.address);
        let is_new = self.request.side.rank == Rank::New;
        // A new applicant has met only other new nodes. A cluster that has voted cannot have removed it, so its
        // tombstone is that of an earlier node with the name.
        if is_new && cx.local.identity().is_some() {
            return None;
        }
        let is_replaced = latest > Some(own.life.admission)
            && address.or(cx.roster.former_address(id)) != Some(own.address)
            && !is_new;
        let removed = cx.roster.ended(id, own.life.admission);
        removed.or(is_replaced.then_some(own.life.admission))
    }

    /// The reason to refuse the request, if there is one.
    pub(super) fn refusal(&self, cx: &Context<'_>, local: Conditions) -> Option<Refusal> {
        let (id, request) = (self.contact.id(), &self.request);
        if request.cluster_name != *cx.local.cluster_name() {
            let (theirs, ours) = (
                cx.local.cluster_name().clone(),
                request.cluster_name.clone(),
            );
            return Some(Refusal::ClusterName { theirs, ours });
        }
        if local.busy {
            return Some(Refusal::Busy);
        }
        let is_unknown = cx.roster.member(id).is_none();
        if is_unknown && cx.roster.is_full() {
            let members_max = u32::try_from(cx.config.members_max).unwrap_or(u32::MAX);
            return Some(Refusal::Full { members_max });
        }
        // A new member would serve on a side that the split-brain policy has stopped.
        if is_unknown && local.closed && !self.is_returning(cx) {
            return Some(Refusal::Down);
        }
        if !self.is_foreign(cx) {
            // Only an explicit join readmits a removed node.
            let removed = match request.intent {
                Intent::Explicit => None,
                // The tombstone names this very process, so it counts even if the applicant, which may have just
                // met the cluster, does not claim to have been a member.
                _ if cx.roster.has_removed(&request.profile) => {
                    cx.roster.ended(id, request.profile.life.admission)
                }
                _ => self.ended(cx).filter(|_| request.admitted),
            };
            let refusal = removed.map(|admission| Refusal::Removed { admission });
            return refusal.or(local.yields.then_some(Refusal::WrongDirection));
        }
        match request.intent {
            // The discovery of other nodes must not undo a leave or a removal.
            Intent::Discovered if cx.local.is_withdrawn() => Some(Refusal::Withdrawn),
            _ => local.yields.then_some(Refusal::WrongDirection),
        }
    }

    /// Whether the applicant was admitted to the local cluster before.
    fn is_returning(&self, cx: &Context<'_>) -> bool {
        self.request.admitted && !self.is_foreign(cx)
    }

    /// Whether discovery is about to merge two sides that only an operator may merge.
    pub(super) fn is_on_other_side(&self, cx: &Context<'_>) -> bool {
        let id = self.contact.id();
        let has_side = self.is_returning(cx) && self.request.size > 1;
        self.request.intent == Intent::Discovered && has_side && super::stays_apart(cx, id)
    }

    /// Whether the applicant may decline the grant although it has the local cluster id. It might then
    /// take the local gossip for that of its own cluster.
    pub(crate) fn may_stay_apart(&self, cx: &Context<'_>) -> bool {
        (self.request.intent == Intent::Discovered || self.is_foreign(cx))
            && self.request.cluster == cx.local.cluster()
            && self.request.size > 0
            && !cx.roster.is_present(self.contact.id())
    }

    /// The address of a live member with the applicant's name, if that is another process at
    /// another address.
    pub(super) fn name_holder(&self, cx: &Context<'_>) -> Option<SocketAddr> {
        let member = cx
            .roster
            .member(self.contact.id())
            .filter(|member| member.is_present())?;
        let (holder, own) = (&member.profile, &self.request.profile);
        (holder.instance != own.instance && holder.address != own.address).then_some(holder.address)
    }

    pub(crate) fn is_explicit(&self) -> bool {
        self.request.intent == Intent::Explicit
    }

    pub(crate) fn cluster(&self) -> ClusterId {
        self.request.cluster
    }

    pub(super) fn refuse(&self, cx: &mut Context<'_>, refusal: Refusal) {
        if !refusal.is_ordinary() || self.request.intent == Intent::Explicit {
            cx.signal(Signal::Refused {
                peer: self.contact.clone(),
                by_us: true,
                refusal: refusal.clone(),
            });
        }
        let seq = self.request.seq;
        let refused = Message::JoinRefused(JoinRefused { seq, refusal });
        cx.reply(&self.contact, Class::Reliable, [refused]);
    }

    /// Grants the request. [`JoinGranted`] explains the two flags.
    pub(crate) fn grant(&self, cx: &mut Context<'_>, quorum: bool, is_dead_end: bool) {
        let (id, profile) = (self.contact.id(), &self.request.profile);
        let ((highest, floor), own) = (cx.roster.highest(id), profile.life.admission);
        let is_same =
            |member: &Member| member.is_present() && member.profile.instance == profile.instance;
        let admission = if cx.roster.member(id).is_some_and(is_same) {
            // A listed process has repeated its request.
            highest
        } else if self.is_returning(cx)
            && cx.roster.tombstone(id).is_none_or(|removed| own > removed)
        {
            // A member returns after a restart or a partition, and stays the same member.
            own.max(highest)
        } else {
            // A new member has to outrank every record of its name, including a tombstone.
            own.max(Admission(highest.0.saturating_add(1)))
        };
        let granted = Message::JoinGranted(Box::new(JoinGranted {
            seq: self.request.seq,
            cluster: cx.local.cluster(),
            admission,
            floor,
            size: cx.size_on_wire(),
            quorum,
            members: self.sample_members(cx),
            side: side::own(cx),
            is_dead_end,
        }));
        cx.reply(&self.contact, Class::Reliable, [granted]);
    }

    /// The local node, the applicant's neighbors and a sample of other healthy members, from which the
    /// applicant learns the rest.
    fn sample_members(&self, cx: &mut Context<'_>) -> Vec<Arc<Profile>> {
        let count_max = cx.config.join_members_max.clamp(1, GRANTED_MEMBERS_MAX);
        let mut others: Vec<_> = cx.roster.healthy_ids().collect();
        others.retain(|&id| id != self.contact.id() && id != cx.me);
        if others.len() >= count_max {
            cx.rng.shuffle(&mut others);
            // Prefer the applicant's future neighbors, to which it needs connections anyway.
            let neighbors = cx.observers(self.contact.id(), Member::is_healthy);
            others.sort_by_key(|id| !neighbors.contains(id));
            others.truncate(count_max - 1);
        }
        let others = others
            .into_iter()
            .filter_map(|id| Some(&cx.roster.member(id)?.profile));
        std::iter::once(cx.local.profile())
            .chain(others)
            .cloned()
            .collect()
    }
}
