//! What a member has changed in its tags, and why.
//!
//! Gossip does not carry the names of checks. A failing check is known by the tags that it withdraws.

use convoke_core::{NodeName, Profile};

use crate::view::NotServing;

/// The difference between two profiles of one process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TagChange {
    /// `None` if the member's state of service is the same as before.
    pub reason: Option<Reason>,
    /// The keys that are new or have another value, sorted.
    pub set: Vec<String>,
    /// The keys that are gone, sorted.
    pub removed: Vec<String>,
}

/// A change in a member's state of service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// It announces this instead of a lesser cause, or of none.
    Began(NotServing),
    /// It no longer announces this. A lesser cause may remain.
    Ended(NotServing),
}

impl TagChange {
    pub(crate) fn between(before: &Profile, after: &Profile) -> Self {
        let set = (after.tags.iter()).filter(|&(key, value)| before.tags.get(key) != Some(value));
        let removed = (before.tags.keys()).filter(|key| !after.tags.contains_key(key));
        Self {
            reason: Reason::between(before, after),
            set: set.map(|(key, _)| key.to_owned()).collect(),
            removed: removed.map(ToOwned::to_owned).collect(),
        }
    }

    pub(crate) fn log(&self, node: &NodeName, member: &Profile) {
        let list = |keys: &[String]| (!keys.is_empty()).then(|| keys.join(","));
        tracing::info!(
            %node,
            member = %member.name,
            incarnation = member.life.incarnation.0,
            set = list(&self.set),
            removed = list(&self.removed),
            "member {}",
            self.reason.map_or("changed its tags", Reason::describe)
        );
    }
}

impl Reason {
    fn between(before: &Profile, after: &Profile) -> Option<Self> {
        let cause = |profile: &Profile| NotServing::of(profile.version.state());
        Self::of(cause(before), cause(after))
    }

    /// A member announces only its first cause. If one replaces another, the first of the two has therefore
    /// begun or ended, and the other may have held all along.
    fn of(before: Option<NotServing>, after: Option<NotServing>) -> Option<Self> {
        let first = before.into_iter().chain(after).min()?;
        if before == after {
            None
        } else if after == Some(first) {
            Some(Self::Began(first))
        } else {
            Some(Self::Ended(first))
        }
    }

    /// The word in the HTTP API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Began(cause) => cause.as_str(),
            Self::Ended(NotServing::Maintenance) => "maintenance-ended",
            Self::Ended(NotServing::Unready) => "ready",
            Self::Ended(NotServing::CheckFailing) => "check-recovered",
        }
    }

    fn describe(self) -> &'static str {
        match self {
            Self::Began(NotServing::Maintenance) => "went into maintenance",
            Self::Began(NotServing::Unready) => "is unready",
            Self::Began(NotServing::CheckFailing) => "has a failing check",
            Self::Ended(NotServing::Maintenance) => "ended its maintenance",
            Self::Ended(NotServing::Unready) => "is ready again",
            Self::Ended(NotServing::CheckFailing) => "no longer has a failing check",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::NotServing::{CheckFailing, Maintenance, Unready};
    use super::*;

    #[test]
    fn the_reason_is_the_first_cause_that_has_begun_or_ended() {
        let causes = [None, Some(Maintenance), Some(Unready), Some(CheckFailing)];
        let word = |before, after| Reason::of(before, after).map_or("", Reason::as_str);
        let words = causes.map(|before| causes.map(|after| word(before, after)));
        let ended = "maintenance-ended";
        let expected = [
            ["", "maintenance", "unready", "check-failing"],
            [ended, "", ended, ended],
            ["ready", "maintenance", "", "ready"],
            ["check-recovered", "maintenance", "unready", ""],
        ];
        assert_eq!(words, expected);
    }
}
