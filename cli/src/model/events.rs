//! The events of the event stream.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use convoke::view::serves;
use convoke::{Downed, Event, MemberEvent, Notice, Profile};
use convoke_core::NodeName;
use convoke_core::output::EventKind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::keyword::Vocabulary as _;
use super::services::PayloadFields;
use super::status::policy;
use super::{hundredths, rfc3339};

/// The event with which a stream may begin.
pub(crate) const OPENED: &str = "opened";
/// The `reason` of that event if the agent has started later than the stream was to begin.
pub(crate) const STARTED: &str = "started";
/// The same if it no longer has the earlier events.
pub(crate) const OVERFLOW: &str = "overflow";

/// One event of `/v1/events` and `monitor --json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct EventObject {
    pub(crate) at: String,
    pub(crate) seq: u64,
    pub(crate) event: String,
    #[serde(flatten)]
    pub(crate) detail: Detail,
}

/// The details of an event. Keys that do not apply to its kind are absent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Detail {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) node: Option<NodeName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) incarnation: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) address: Option<SocketAddr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tags: Option<BTreeMap<String, String>>,
    /// `maintenance` or `unready`: the member has these tags, but is in no answer by tag or service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) not_serving: Option<String>,
    /// For `tags_changed`: `maintenance`, `maintenance-ended`, `unready`, `ready`, `check-failing` or
    /// `check-recovered`. For `opened`: `started` or `overflow`, if earlier events are missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    /// The keys of the tags that are new or have another value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) tags_set: Vec<String>,
    /// The keys of the tags that are gone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) tags_removed: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<String>>)]
    pub(crate) unreachable: Option<Vec<NodeName>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) share: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) quorum: Option<bool>,
    /// When the partition began, or when the node went down. For `opened`: the time from which no event is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) since: Option<String>,
    /// For a failure: true if the member's port was closed, false if the member was silent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refused: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lasted_ms: Option<u64>,
    /// For a healed partition: the number of sides that it had.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sides: Option<usize>,
    /// For a downed node: the policy that downed it. `present` of `all` members were on its side.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) policy: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) present: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) all: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) count: Option<u64>,
    /// The name of the user event, query or election.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    /// The sequence number of a user event, or of the first missed event. Each process numbers its own events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sequence: Option<u64>,
    #[serde(flatten)]
    pub(crate) payload: PayloadFields,
    /// The time left to reply to a query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) timeout_ms: Option<u64>,
    /// Identifies a query in `POST /v1/replies/{id}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<u64>,
    /// The fencing token of a leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) token: Option<u64>,
}

impl EventObject {
    pub(crate) fn of(notice: &Notice) -> Self {
        Self {
            at: rfc3339(notice.at),
            seq: notice.seq,
            event: notice.event.kind().as_str().into(),
            detail: Detail {
                since: notice.since.map(rfc3339),
                reason: notice.change.reason.map(|it| it.as_str().to_owned()),
                tags_set: notice.change.set.clone(),
                tags_removed: notice.change.removed.clone(),
                ..detail(&notice.event)
            },
        }
    }

    /// An event that happens now and is not in the journal.
    pub(crate) fn unnumbered(kind: &str, detail: Detail) -> Self {
        Self {
            at: rfc3339(SystemTime::now()),
            seq: 0,
            event: kind.to_owned(),
            detail,
        }
    }

    /// `None` unless this is an event of the engine that this release knows.
    pub(crate) fn kind(&self) -> Option<EventKind> {
        EventKind::from_word(&self.event)
    }

    /// Whether this `missed` has lost no event, and only says that the member list must be read again.
    pub(crate) fn is_reset(&self) -> bool {
        self.event == "missed" && self.detail.count == Some(0)
    }

    /// Reports that the reader missed `count` events, the last of which was `seq`.
    pub(crate) fn missed(seq: u64, count: u64) -> Self {
        let detail = Detail {
            count: Some(count),
            ..Detail::default()
        };
        Self {
            at: rfc3339(SystemTime::now()),
            seq,
            event: "missed".into(),
            detail,
        }
    }
}

fn detail(event: &Event) -> Detail {
    match event {
        Event::MemberJoined(profile) | Event::TagsChanged(profile) => of_profile(profile),
        Event::MemberSuspected(member)
        | Event::MemberRefuted(member)
        | Event::MemberLeft(member)
        | Event::MemberForgotten(member) => of_member(member),
        Event::MemberFailed { member, refused } => failed(member, *refused),
        Event::MemberRemoved(member) => of_removed(member),
        Event::PartitionDetected(partition) => of_partition(partition),
        Event::PartitionHealed { lasted, sides } => healed(*lasted, *sides),
        Event::Downed(downed) => of_downed(downed),
        Event::Restored | Event::QuorumLost | Event::QuorumGained => Detail::default(),
    }
}

fn of_member(member: &MemberEvent) -> Detail {
    let incarnation = Some(member.life.incarnation.0);
    Detail {
        node: Some(member.name.clone()),
        incarnation,
        ..Detail::default()
    }
}

fn failed(member: &MemberEvent, refused: bool) -> Detail {
    Detail {
        refused: Some(refused),
        ..of_member(member)
    }
}

/// A removal can cover all incarnations of a join epoch. The event then shows no incarnation.
fn of_removed(member: &MemberEvent) -> Detail {
    let incarnation = Some(member.life.incarnation.0).filter(|number| *number != u64::MAX);
    Detail {
        incarnation,
        ..of_member(member)
    }
}

fn of_profile(profile: &Profile) -> Detail {
    let status = profile.version.state().status;
    Detail {
        node: Some(profile.name.clone()),
        incarnation: Some(profile.life.incarnation.0),
        address: Some(profile.address),
        version: Some(profile.version.release().to_owned()),
        tags: Some(profile.tags.to_map()),
        not_serving: status
            .filter(|_| !serves(profile))
            .map(|it| it.as_str().to_owned()),
        ..Detail::default()
    }
}

fn of_partition(partition: &convoke_core::output::Partition) -> Detail {
    Detail {
        kind: Some(partition.kind.as_str().to_owned()),
        unreachable: Some(partition.unreachable.clone()),
        share: Some(hundredths(partition.share)),
        quorum: Some(partition.quorum),
        ..Detail::default()
    }
}

fn healed(lasted: Duration, sides: usize) -> Detail {
    Detail {
        lasted_ms: u64::try_from(lasted.as_millis()).ok(),
        sides: Some(sides),
        ..Detail::default()
    }
}

fn of_downed(downed: &Downed) -> Detail {
    Detail {
        policy: Some(policy(downed.policy).to_owned()),
        present: Some(downed.present),
        all: Some(downed.all),
        ..Detail::default()
    }
}
