//! Decides from a stream's events whether the watched state must be read again.
//!
//! In a large fleet, nearly all events are about members that do not run the watched service. An event that
//! declares no instance matters only if its member is in the list. That is checked once the list is known,
//! because the event may arrive during a read.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use convoke::ports::declared;
use convoke_core::NodeName;
use tokio::sync::Notify;

use crate::model::Detail;

/// What has happened since the last read began.
#[derive(Default)]
pub(super) struct Changes {
    is_outdated: Cell<bool>,
    /// The members of the events that declared no instance.
    members: RefCell<BTreeSet<NodeName>>,
    noted: Notify,
}

impl Changes {
    /// The state may have changed.
    pub(super) fn note(&self) {
        self.is_outdated.set(true);
        self.noted.notify_one();
    }

    pub(super) fn note_event(&self, event: Detail, service: &str) {
        let tags = event.tags.iter().flatten();
        let declares_instance = tags
            .filter_map(|(key, value)| declared(key, value))
            .any(|(name, _)| name.eq_ignore_ascii_case(service));
        match event.node {
            Some(member) if !declares_instance => {
                self.members.borrow_mut().insert(member);
                self.noted.notify_one();
            }
            _ => self.note(),
        }
    }

    /// Call it before each read.
    pub(super) fn clear(&self) {
        self.is_outdated.set(false);
        self.members.take();
    }

    /// Waits until the last read may be outdated. Cancel safe.
    pub(super) async fn wait(&self, is_listed: impl Fn(&NodeName) -> bool) {
        while !self.is_outdated.get() && !self.members.take().iter().any(&is_listed) {
            self.noted.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_an_event_that_can_change_the_list_causes_a_read() {
        for (node, tag, expected) in [
            (Some("other@h"), None, false),
            (Some("other@h"), Some("db_port"), false),
            (Some("other@h"), Some("web_port"), true),
            (Some("other@h"), Some("WEB_port.80"), true),
            (Some("listed@h"), None, true),
            (Some("listed@h"), Some("db_port"), true),
            (None, None, true),
        ] {
            let changes = Changes::default();
            let event = Detail {
                node: node.map(|it| it.parse().unwrap()),
                tags: tag.map(|key| [(key.into(), "80".into())].into()),
                ..Detail::default()
            };
            changes.note_event(event, "web");
            let is_due = || (changes.wait(|it| it.as_str() == "listed@h").now_or_never()).is_some();
            assert_eq!(is_due(), expected, "{node:?} {tag:?}");
            changes.clear();
            assert!(!is_due());
        }
    }
}
