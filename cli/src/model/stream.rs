//! Parses the events of a stream for a command, whose agent may run a later release.
//!
//! A command skips an event of a kind that it does not know, and ignores unknown fields. An event
//! of a known kind that does not parse is an error, because the command would miss what it says.

use convoke_core::output::EventKind;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::EventObject;
use super::elections::{CampaignEvent, LEADER_ELECTED, LEADER_ENDED, Leaders};
use super::holds::HoldEvent;
use super::measure::MeasureEvent;
use super::services::{KvEvent, QUERY, QueryEvent, USER_EVENT, USER_EVENTS_MISSED};

/// The events of one stream.
pub(crate) trait StreamEvent: DeserializeOwned {
    /// Whether this release sends events with this value in their field `event`.
    fn has_kind(kind: &str) -> bool;

    /// Returns `None` for an event to skip.
    fn parse(json: &str) -> serde_json::Result<Option<Self>> {
        #[derive(Deserialize)]
        struct Kind {
            event: String,
        }
        let is_unknown =
            || serde_json::from_str(json).is_ok_and(|kind: Kind| !Self::has_kind(&kind.event));
        match serde_json::from_str(json) {
            Err(_) if is_unknown() => Ok(None),
            parsed => parsed.map(Some),
        }
    }
}

/// An event of an unknown kind still parses if it has the usual fields, so `monitor` shows it.
impl StreamEvent for EventObject {
    fn has_kind(kind: &str) -> bool {
        let others = [
            LEADER_ELECTED,
            LEADER_ENDED,
            USER_EVENT,
            USER_EVENTS_MISSED,
            QUERY,
            "missed",
        ];
        others.contains(&kind) || EventKind::ALL.map(EventKind::as_str).contains(&kind)
    }
}

impl StreamEvent for KvEvent {
    fn has_kind(kind: &str) -> bool {
        matches!(kind, "put" | "delete" | "conflict" | "caught_up" | "missed")
    }
}

impl StreamEvent for QueryEvent {
    fn has_kind(kind: &str) -> bool {
        matches!(kind, "ack" | "answer" | "failed" | "finished")
    }
}

impl StreamEvent for CampaignEvent {
    fn has_kind(kind: &str) -> bool {
        matches!(
            kind,
            "waiting" | "elected" | "renewed" | "step_down" | "lost" | "refused"
        )
    }
}

impl StreamEvent for HoldEvent {
    fn has_kind(kind: &str) -> bool {
        matches!(kind, "opened" | "ended")
    }
}

impl StreamEvent for MeasureEvent {
    fn has_kind(kind: &str) -> bool {
        matches!(kind, "progress" | "finished" | "failed")
    }
}

/// The items of this stream have no field `event`.
impl StreamEvent for Leaders {
    fn has_kind(_: &str) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use utoipa::PartialSchema;

    use super::*;
    use crate::model::{SeedStanding, credentials::RotationState};

    fn assert_skips_only_unknown_kinds<T: StreamEvent>(malformed: &str) {
        let later = r#"{"event": "later", "count": "many"}"#;
        assert!(T::parse(later).unwrap().is_none());
        for json in [malformed, "{}", "[", r#"{"event": 1}"#] {
            assert!(T::parse(json).is_err(), "{json}");
        }
    }

    #[test]
    fn an_unknown_event_is_skipped_and_a_malformed_one_is_an_error() {
        assert_skips_only_unknown_kinds::<EventObject>(r#"{"event": "member_failed"}"#);
        assert_skips_only_unknown_kinds::<KvEvent>(r#"{"event": "put"}"#);
        assert_skips_only_unknown_kinds::<QueryEvent>(r#"{"event": "finished"}"#);
        assert_skips_only_unknown_kinds::<CampaignEvent>(r#"{"event": "lost"}"#);
        assert_skips_only_unknown_kinds::<HoldEvent>(r#"{"event": "ended"}"#);
        assert_skips_only_unknown_kinds::<MeasureEvent>(r#"{"event": "failed"}"#);
        assert_skips_only_unknown_kinds::<Leaders>(r#"{"leaders": []}"#);
    }

    /// A variant's schema lists its kind as the only value of the field `event`.
    fn assert_has_each_kind<T: StreamEvent + PartialSchema>() {
        let schema = serde_json::to_value(T::schema()).unwrap().to_string();
        let kinds: Vec<_> = schema.split(r#""enum":[""#).skip(1).collect();
        assert!(kinds.len() > 1, "{schema}");
        for rest in kinds {
            let (kind, _) = rest.split_once('"').unwrap();
            assert!(T::has_kind(kind), "{kind}");
        }
    }

    #[test]
    fn each_variant_is_a_known_kind() {
        assert_has_each_kind::<KvEvent>();
        assert_has_each_kind::<QueryEvent>();
        assert_has_each_kind::<CampaignEvent>();
        assert_has_each_kind::<HoldEvent>();
        assert_has_each_kind::<MeasureEvent>();
    }

    #[test]
    fn an_unknown_state_reads_as_undecided() {
        let later = r#""later""#;
        let standing: SeedStanding = serde_json::from_str(later).unwrap();
        assert_eq!(standing, SeedStanding::NotAMember);
        let rotation: RotationState = serde_json::from_str(later).unwrap();
        assert_eq!(rotation, RotationState::Running);
    }
}
