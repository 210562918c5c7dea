//! The instances of services. A service is a view of tags: see [`ports`](crate::ports).

use std::collections::BTreeMap;

use convoke_core::release::Instances;
use convoke_core::{MemberTags, NodeId};
use rpds::RedBlackTreeSetSync;
use serde::{Deserialize, Serialize};

use super::instance_set::{Entry, InstanceSet};
use super::{MemberState, MemberView, NotServing, View};
use crate::view::ports::{declared, has_tag, is_scope};

type Tags = BTreeMap<String, String>;

/// Lets a lookup read only the members that it concerns. Views share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    /// The instances in the tags of serving members.
    pub(super) serving: InstanceSet,
    /// Those of the other members that have not left.
    pub(super) out: InstanceSet,
    /// The members that announce [`Instances::Withheld`], and have not left.
    pub(super) withholding: RedBlackTreeSetSync<NodeId>,
    /// The serving members that announce [`Instances::Restoring`].
    restoring: RedBlackTreeSetSync<NodeId>,
}

/// One port of a service on a member.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct ServiceInstance<'a> {
    /// The service's name, in lower case.
    pub service: &'a str,
    /// The member that runs it.
    pub member: &'a MemberView,
    /// Its port.
    pub port: u16,
    /// Whether it is in service.
    pub state: InstanceState,
    /// The tags that its member has while the instance is in service.
    pub(super) member_tags: &'a MemberTags,
}

/// Whether an instance is in service, and why not. Members send it, so its variants cannot change.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InstanceState {
    /// Lookups have it.
    Passing,
    /// Its [check fails](crate::HeldTags::set_failing).
    CheckFailing,
    /// Its [server has crashed](crate::Node::set_crashed_tags).
    Crashed,
    /// Its member lacks the cluster's keys.
    Unready,
    /// Its member is in maintenance.
    Maintenance,
    /// Its member was declared failed.
    Failed,
}

impl Index {
    /// Follows the change of one member.
    pub(super) fn replace(&mut self, before: Option<&MemberView>, after: Option<&MemberView>) {
        let both = [before, after].map(|it| it.filter(|it| it.state != MemberState::Left));
        let only = |keep: fn(&&MemberView) -> bool| both.map(|it| it.filter(keep));
        replace_entries(&mut self.serving, only(|it| it.is_serving()));
        replace_entries(&mut self.out, only(|it| !it.is_serving()));
        let withholding = only(|it| matches!(word(it), Instances::Withheld(_)));
        replace_id(&mut self.withholding, withholding);
        let restoring = only(|it| word(it) == Instances::Restoring && it.is_serving());
        replace_id(&mut self.restoring, restoring);
    }
}

fn word(member: &MemberView) -> Instances {
    member.announced().instances
}

fn replace_entries(set: &mut InstanceSet, members: [Option<&MemberView>; 2]) {
    let [before, after] = members.map(|it| it.into_iter().flat_map(entries));
    if !before.clone().eq(after.clone()) {
        before.for_each(|entry| set.remove(entry));
        after.for_each(|entry| set.insert(entry));
    }
}

pub(super) fn replace_id(set: &mut RedBlackTreeSetSync<NodeId>, members: [Option<&MemberView>; 2]) {
    match members {
        [Some(before), None] => _ = set.remove_mut(&before.name.id()),
        [None, Some(after)] => set.insert_mut(after.name.id()),
        _ => {}
    }
}

fn entries(member: &MemberView) -> impl Iterator<Item = Entry<'_>> + Clone {
    let ports = member.tags().iter().filter_map(|it| declared(it.0, it.1));
    ports.map(|(name, port)| (name, member.name.id(), port))
}

impl View {
    /// The instances in service that have all of these tags, grouped by service. The name of a `service`
    /// limits them to it, whatever its case.
    #[doc(hidden)]
    pub fn instances(&self, service: Option<&str>, tags: &Tags) -> Vec<ServiceInstance<'_>> {
        let instances = self.indexed(&self.members.instances().serving, service);
        instances.filter(|it| it.has_all(tags)).collect()
    }

    /// Each service in order, with the number of its [instances](View::instances). Reads no member.
    #[doc(hidden)]
    pub fn instance_counts(&self) -> Vec<(&str, usize)> {
        self.members.instances().serving.counts()
    }

    /// The serving members that have restarted, and whose held tags may not all be back.
    #[doc(hidden)]
    pub fn restoring_members(&self) -> impl Iterator<Item = &MemberView> {
        let ids = self.members.instances().restoring.iter();
        ids.filter_map(|id| self.members.by_id(*id))
    }

    pub(super) fn indexed<'a>(
        &'a self,
        set: &'a InstanceSet,
        service: Option<&str>,
    ) -> impl Iterator<Item = ServiceInstance<'a>> + use<'a> {
        set.of(service).filter_map(|entry| self.instance(entry))
    }

    pub(super) fn instance<'a>(&'a self, entry: Entry<'a>) -> Option<ServiceInstance<'a>> {
        let (service, id, port) = entry;
        let member = self.members.by_id(id)?;
        Some(ServiceInstance {
            service,
            member,
            port,
            state: InstanceState::Passing.on(member),
            member_tags: member.tags(),
        })
    }
}

impl<'a> ServiceInstance<'a> {
    /// Its member's tags, without those of the service's other instances.
    pub fn tags(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let all = self.member_tags;
        // `has_tag` reads every tag, and is always true for a member without scopes.
        let has_scopes = all.keys().any(is_scope);
        let is_own = move |key| !is_scope(key) && has_tag(all, (self.service, self.port), key);
        all.iter().filter(move |it| !has_scopes || is_own(it.0))
    }

    pub(super) fn has_all(self, tags: &Tags) -> bool {
        (tags.iter()).all(|(key, value)| self.tags().any(|own| own == (key, value)))
    }
}

impl InstanceState {
    /// The word, as in the HTTP API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Passing => "passing",
            Self::CheckFailing => NotServing::CheckFailing.as_str(),
            Self::Crashed => "crashed",
            Self::Unready => NotServing::Unready.as_str(),
            Self::Maintenance => NotServing::Maintenance.as_str(),
            Self::Failed => MemberState::Failed.as_str(),
        }
    }

    /// A reason that applies to the whole member hides the instance's own.
    pub(super) fn on(self, member: &MemberView) -> Self {
        if member.is_serving() {
            return self;
        }
        match member.not_serving() {
            Some(NotServing::Maintenance) => Self::Maintenance,
            Some(NotServing::Unready) => Self::Unready,
            Some(NotServing::CheckFailing) | None => Self::Failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use convoke_core::NodeName;

    use super::*;
    use crate::view::Withheld;
    use crate::view::fixture::{History, should_serve};

    type Found = (String, NodeName, u16);

    /// Reads every member, and knows the tags that a [`History`] has.
    fn scan(view: &View, only_web: bool, is_listed: fn(&MemberView) -> bool) -> Vec<Found> {
        let mut found = Vec::new();
        for member in view.members().filter(|it| is_listed(it)) {
            let tag = |key| member.tags().get(key);
            for (service, key) in [
                ("http", "http_port"),
                ("http", "HTTP_port.82"),
                ("http2", "http2_port"),
            ] {
                let Some(port) = tag(key) else { continue };
                let is_in_scope =
                    service != "http" || tag("http_port[role]").is_none_or(|it| it == port);
                if !only_web || (tag("role") == Some("web") && is_in_scope) {
                    found.push((service.into(), member.name.clone(), port.parse().unwrap()));
                }
            }
        }
        found.sort();
        found
    }

    fn look_up(view: &View, service: Option<&str>, tags: &BTreeMap<String, String>) -> Vec<Found> {
        describe(view.instances(service, tags))
    }

    fn describe(instances: Vec<ServiceInstance<'_>>) -> Vec<Found> {
        assert!(instances.is_sorted_by_key(|it| it.service));
        let describe = |it: ServiceInstance<'_>| {
            assert!(it.tags().all(|(key, _)| !key.contains('[')));
            (it.service.to_owned(), it.member.name.clone(), it.port)
        };
        let mut found: Vec<_> = instances.into_iter().map(describe).collect();
        found.sort();
        found
    }

    #[test]
    fn after_any_history_the_index_has_what_a_scan_finds() {
        for seed in 0..20 {
            let mut history = History::new(seed);
            let mut view = history.step();
            for _ in 0..100 {
                // A later change must not reach into a view that shares the index.
                let next = history.step();
                for tags in [BTreeMap::new(), History::eligible()] {
                    let withheld = Withheld::default();
                    let all = view.all_instances(&withheld, None, &tags);
                    let is_right = |it: &ServiceInstance<'_>| {
                        (it.state == InstanceState::Passing) == should_serve(it.member)
                    };
                    assert!(all.iter().all(is_right), "seed {seed}");
                    let has_stayed = |it: &MemberView| it.state != MemberState::Left;
                    let expected = scan(&view, !tags.is_empty(), has_stayed);
                    assert_eq!(describe(all), expected, "seed {seed}");

                    let mut expected = scan(&view, !tags.is_empty(), should_serve);
                    assert_eq!(look_up(&view, None, &tags), expected, "seed {seed}");
                    expected.retain(|it| it.0 == "http");
                    assert_eq!(look_up(&view, Some("Http"), &tags), expected, "seed {seed}");
                    assert_eq!(look_up(&view, Some("htt"), &tags), []);
                }
                view = next;
            }
        }
    }
}
