//! Serf's names for events, and its filters.

use convoke_core::output::EventKind;

use super::EventFilter;

pub(crate) const JOINED: &str = EventKind::MemberJoined.as_str();
pub(crate) const TAGS_CHANGED: &str = EventKind::TagsChanged.as_str();
pub(crate) const LEFT: &str = EventKind::MemberLeft.as_str();
pub(crate) const REMOVED: &str = EventKind::MemberRemoved.as_str();
pub(crate) const FORGOTTEN: &str = EventKind::MemberForgotten.as_str();
/// Each membership event that Serf also has, with Serf's name for it.
pub(crate) const MEMBER_EVENTS: [(&str, &str); 6] = [
    (JOINED, "member-join"),
    (LEFT, "member-leave"),
    (REMOVED, "member-leave"),
    (EventKind::MemberFailed.as_str(), "member-failed"),
    (TAGS_CHANGED, "member-update"),
    (FORGOTTEN, "member-reap"),
];

/// Reads a filter of Serf's, such as `member-join,user:deploy`.
pub(crate) fn filter(text: &str) -> Result<EventFilter, String> {
    let mut terms = Vec::new();
    for term in text.split(',').map(str::trim) {
        let known = terms.len();
        let events = MEMBER_EVENTS
            .iter()
            .filter(|(_, name)| [*name, "*"].contains(&term));
        terms.extend(events.map(|(kind, _)| *kind));
        match term.split(':').next() {
            _ if term == "*" => terms.extend(["user", "query"]),
            Some("user" | "query") => terms.push(term.trim_suffix(':')),
            _ if terms.len() > known => {}
            _ => {
                return Err(format!(
                    "unknown Serf event {term:?}: use *, member-join, member-leave, member-failed, member-update, member-reap, user[:NAME] or query[:NAME]"
                ));
            }
        }
    }
    terms.join(",").parse()
}
