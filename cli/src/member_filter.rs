//! Selects members by name, state and tags, for both the API and `convoke members`.

use std::fmt;
use std::str::FromStr;

use convoke::{MemberState, MemberView, View};
use convoke_core::NodeName;
use convoke_core::name::NAME_BYTES_MAX;
use wildmatch::WildMatch;

use crate::config::Tag;

/// A member must match one of the names, one of the states, and all of the tags. An empty list
/// matches every member. Without states, tags are a lookup, and select only serving members.
#[derive(Debug, Default)]
pub(crate) struct Filter {
    pub(crate) names: Vec<NamePattern>,
    pub(crate) states: Vec<MemberState>,
    pub(crate) tags: Vec<Tag>,
}

impl Filter {
    /// The members that match, sorted by name.
    pub(crate) fn select<'a>(&self, view: &'a View) -> Vec<&'a MemberView> {
        let matches = |member: &&MemberView| self.matches(member);
        if self.names.is_empty() && self.states.is_empty() && self.tags.is_empty() {
            return view.members().collect();
        }
        // The view can find the members with some tags, and the failed ones, without reading the others.
        let mut members: Vec<_> = if self.states == [MemberState::Failed] {
            view.troubled_members().filter(matches).collect()
        } else if self.states.is_empty() && !self.tags.is_empty() {
            let tags = self
                .tags
                .iter()
                .map(|it| (it.key.clone(), it.value.clone()));
            view.running_with(&tags.collect()).filter(matches).collect()
        } else {
            view.unordered_members().filter(matches).collect()
        };
        members.sort_unstable_by_key(|it| &it.name);
        members
    }

    fn matches(&self, member: &MemberView) -> bool {
        let has_state = self.states.contains(&member.state);
        let is_eligible = has_state || member.is_serving();
        let has = |tag: &Tag| member.tags().get(&tag.key) == Some(&tag.value);
        (self.states.is_empty() || has_state)
            && (self.tags.is_empty() || (is_eligible && self.tags.iter().all(has)))
            && self.matches_name(&member.name)
    }

    pub(crate) fn matches_name(&self, name: &NodeName) -> bool {
        self.names.is_empty() || self.names.iter().any(|pattern| pattern.matches(name))
    }
}

/// A case-insensitive pattern with `*` and `?`, for a whole node name or either side of its `@`.
#[derive(Clone, Debug)]
pub(crate) struct NamePattern(WildMatch);

impl NamePattern {
    fn matches(&self, name: &NodeName) -> bool {
        let name = name.as_str();
        name.split('@')
            .chain([name])
            .any(|part| self.0.matches(part))
    }
}

impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for NamePattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let allowed = |c: char| c.is_ascii_alphanumeric() || "*?@.:_-".contains(c);
        if (1..=NAME_BYTES_MAX).contains(&text.len()) && text.chars().all(allowed) {
            return Ok(Self(WildMatch::new_case_insensitive(text)));
        }
        Err(format!(
            "expected a node name or host of at most {NAME_BYTES_MAX} characters, optionally with \
             the wildcards * and ?, such as 'web*' or '*@10.0.1.?'"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_the_name_the_host_or_both() {
        let name = "web12@10.0.1.7".parse().unwrap();
        let matches = |pattern: &str| pattern.parse::<NamePattern>().unwrap().matches(&name);
        for pattern in ["web12", "WEB*", "web??", "10.0.1.7", "*@10.0.1.?", "*"] {
            assert!(matches(pattern), "{pattern}");
        }
        for pattern in ["web", "web1", "web?", "10.0.1", "web12@10.0.2.*"] {
            assert!(!matches(pattern), "{pattern}");
        }
    }

    #[test]
    fn regular_expressions_and_lists_are_rejected() {
        for pattern in ["", "^web", "web[12]", "a|b", "a,b"] {
            assert!(pattern.parse::<NamePattern>().is_err(), "{pattern}");
        }
    }
}
