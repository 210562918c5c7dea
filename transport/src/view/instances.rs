//! The instances of services. A service is a view of tags: see [`ports`](crate::ports).

use std::collections::BTreeMap;
use std::sync::Arc;

use convoke_core::NodeId;
use rpds::RedBlackTreeSetSync;

use super::{MemberView, View};
use crate::view::ports::{declared, has_tag, is_scope};

/// A service's name in lower case, a member and a port.
type Entry = (Arc<str>, NodeId, u16);

/// The instances on serving members, so that a lookup need not read the other members. Views share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Index(RedBlackTreeSetSync<Entry>);

/// One port of a service on a serving member.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct ServiceInstance<'a> {
    /// The service's name, in lower case.
    pub service: &'a str,
    /// The member that runs it.
    pub member: &'a MemberView,
    /// Its port.
    pub port: u16,
}

impl Index {
    /// Follows the change of one member.
    pub(super) fn replace(&mut self, before: Option<&MemberView>, after: Option<&MemberView>) {
        let [before, after] = [before, after].map(|it| it.filter(|it| it.is_serving()));
        if before.map(MemberView::tags) == after.map(MemberView::tags) {
            return;
        }
        for entry in before.into_iter().flat_map(entries) {
            self.0.remove_mut(&entry);
        }
        for entry in after.into_iter().flat_map(entries) {
            self.0.insert_mut(entry);
        }
    }
}

fn entries(member: &MemberView) -> impl Iterator<Item = Entry> {
    let ports = member.tags().iter().filter_map(|it| declared(it.0, it.1));
    ports.map(|(name, port)| (name.to_ascii_lowercase().into(), member.name.id(), port))
}

impl View {
    /// The instances that have all of these tags, grouped by service. The name of a `service` limits them
    /// to it, whatever its case.
    #[doc(hidden)]
    pub fn instances(
        &self,
        service: Option<&str>,
        tags: &BTreeMap<String, String>,
    ) -> Vec<ServiceInstance<'_>> {
        let wanted = service.map(str::to_ascii_lowercase);
        let first: Entry = (wanted.as_deref().unwrap_or_default().into(), NodeId(0), 0);
        let entries = self.members.instances.0.range(first..);
        let entries = entries.take_while(|it| wanted.as_deref().is_none_or(|name| *it.0 == *name));
        let instances = entries.filter_map(|(service, id, port)| {
            Some(ServiceInstance {
                service,
                member: self.members.by_id(*id)?,
                port: *port,
            })
        });
        let has_all =
            |it: &ServiceInstance<'_>| tags.iter().all(|tag| it.tags().any(|own| own == tag));
        instances.filter(has_all).collect()
    }
}

impl<'a> ServiceInstance<'a> {
    /// Its member's tags, without those of the service's other instances.
    pub fn tags(self) -> impl Iterator<Item = (&'a String, &'a String)> {
        let all = self.member.tags();
        // `has_tag` reads every tag, and is always true for a member without scopes.
        let has_scopes = all.keys().any(|key| is_scope(key));
        let is_own = move |key| !is_scope(key) && has_tag(all, (self.service, self.port), key);
        all.iter().filter(move |it| !has_scopes || is_own(it.0))
    }
}

#[cfg(test)]
mod tests {
    use convoke_core::NodeName;

    use super::*;
    use crate::view::fixture::{History, should_serve};

    type Found = (String, NodeName, u16);

    /// Reads every member, and knows the tags that a [`History`] has.
    fn scan(view: &View, only_web: bool) -> Vec<Found> {
        let mut found = Vec::new();
        for member in view.members().filter(|it| should_serve(it)) {
            let tag = |key| member.tags().get(key).map(String::as_str);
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
        let instances = view.instances(service, tags);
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
                    let mut expected = scan(&view, !tags.is_empty());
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
