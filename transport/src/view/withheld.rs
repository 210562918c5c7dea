//! The instances that are out of service.
//!
//! Gossip has the instances in a member's tags, also while that member does not serve. Held tags are
//! withdrawn instead, and a profile has no room for them. So their member only announces that it withholds
//! some, and lists them for a node that asks. While all instances pass, nothing is announced or asked.

use std::collections::BTreeMap;
use std::sync::Arc;

use convoke_core::{MemberTags, NodeId, NodeName, Profile};
use serde::{Deserialize, Serialize};

use super::ports::declared;
use super::{InstanceState, MemberView, ServiceInstance, View};

/// A member's list of its held instances. It is sent, so it cannot grow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeldInstances {
    /// The member's tags if all of these were in service.
    pub(crate) tags: MemberTags,
    /// By the service's name in lower case and the port. Those that pass are included, because the asking
    /// node may not have heard yet that one has recovered.
    pub(crate) states: BTreeMap<(String, u16), InstanceState>,
}

/// A member's list, which is at least as new as the profile.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    pub(crate) profile: Arc<Profile>,
    pub(crate) held: Arc<HeldInstances>,
}

/// What the members of a view have said about their instances: see [`Node::withheld`](crate::Node::withheld).
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Withheld {
    pub(crate) answers: BTreeMap<NodeId, Answer>,
    /// The members whose current list is unknown, so that some of their instances may be missing.
    pub unanswered: Vec<NodeName>,
}

impl View {
    /// Like [`View::instances`], and also those that are out of service on members that have not left.
    #[doc(hidden)]
    pub fn all_instances<'a>(
        &'a self,
        withheld: &'a Withheld,
        service: Option<&str>,
        tags: &BTreeMap<String, String>,
    ) -> Vec<ServiceInstance<'a>> {
        let tagged = self.indexed(&self.members.instances().out, service);
        let answered = self.withholding().filter_map(|member| {
            let answer = withheld.answers.get(&member.name.id())?;
            Some(answer.untagged(member, service))
        });
        let others = tagged.chain(answered.flatten());
        let mut instances = self.instances(service, tags);
        instances.extend(others.filter(|it| it.has_all(tags)));
        instances.sort_by_key(|it| it.service);
        instances
    }

    /// The members that have announced a list, and have not left.
    pub(crate) fn withholding(&self) -> impl Iterator<Item = &MemberView> {
        let ids = self.members.instances().withholding.iter();
        ids.filter_map(|id| self.members.by_id(*id))
    }
}

impl Answer {
    pub(crate) fn is_current(&self, member: &MemberView) -> bool {
        self.profile.life >= member.profile().life
    }

    /// The instances that the member's tags do not have.
    fn untagged<'a>(
        &'a self,
        member: &'a MemberView,
        wanted: Option<&str>,
    ) -> impl Iterator<Item = ServiceInstance<'a>> {
        let states = self.held.states.iter();
        states.filter_map(move |((service, port), &state)| {
            let is_wanted = wanted.is_none_or(|it| it.eq_ignore_ascii_case(service));
            let is_tagged = || {
                let mut tagged = member.tags().iter().filter_map(|it| declared(it.0, it.1));
                tagged.any(|it| it.1 == *port && it.0.eq_ignore_ascii_case(service))
            };
            // It has passed once, and newer tags no longer have it.
            let has_ended = state == InstanceState::Passing && !self.is_current(member);
            (is_wanted && !has_ended && !is_tagged()).then(|| ServiceInstance {
                service,
                member,
                port: *port,
                state: state.on(member),
                member_tags: &self.held.tags,
            })
        })
    }
}
