//! The JSON types of tags, keys, user events, queries and key ownership.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use convoke::services::{self, KvChange, QueryUpdate};
use convoke_core::NodeName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::rfc3339;

/// Values of `EventObject::event` besides the membership events.
pub(crate) const USER_EVENT: &str = "user_event";
pub(crate) const USER_EVENTS_MISSED: &str = "user_events_missed";
pub(crate) const QUERY: &str = "query";
pub(crate) const CALL: &str = "call";

/// The last millisecond that RFC 3339 can express in every time zone.
const STAMP_MS_MAX: u64 = 253_402_207_200_000;

/// Bytes: in `payload` if they are valid UTF-8, and otherwise in `payload_base64`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct PayloadFields {
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_base64: Option<String>,
}

impl PayloadFields {
    pub(crate) fn new(bytes: &[u8]) -> Self {
        let (payload, payload_base64) = encode(bytes);
        Self {
            payload,
            payload_base64,
        }
    }

    /// The memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        let text = self.payload.as_ref().or(self.payload_base64.as_ref());
        text.map_or(0, String::len)
    }

    pub(crate) fn to_vec(&self) -> Vec<u8> {
        decode(self.payload.as_deref(), self.payload_base64.as_deref()).unwrap_or_default()
    }
}

fn encode(bytes: &[u8]) -> (Option<String>, Option<String>) {
    match str::from_utf8(bytes) {
        Ok(text) => (Some(text.to_owned()), None),
        Err(_) => (None, Some(BASE64_STANDARD.encode(bytes))),
    }
}

fn decode(text: Option<&str>, base64: Option<&str>) -> Option<Vec<u8>> {
    let text = text.map(|text| text.as_bytes().to_vec());
    text.or_else(|| BASE64_STANDARD.decode(base64?).ok())
}

/// A key and its last write. The value is in `value` if it is valid UTF-8, and otherwise in
/// `value_base64`. A deletion has neither.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct KvEntry {
    pub(crate) key: String,
    /// Null for a cluster-wide key.
    #[schema(value_type = Option<String>)]
    pub(crate) owner: Option<NodeName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) writer: Option<NodeName>,
    /// The wall-clock part of the write's hybrid logical timestamp.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) written_at: Option<String>,
}

impl KvEntry {
    pub(crate) fn of(entry: &services::Entry) -> Self {
        let value = (!entry.is_deletion()).then(|| encode(entry.value()));
        let (value, value_base64) = value.unwrap_or_default();
        let millis = Duration::from_millis(entry.stamp().millis().min(STAMP_MS_MAX));
        Self {
            value,
            value_base64,
            writer: Some(entry.writer().clone()),
            written_at: Some(rfc3339(SystemTime::UNIX_EPOCH + millis)),
            ..Self::without_value(entry.key())
        }
    }

    fn without_value(key: &services::Key) -> Self {
        Self {
            key: key.name.to_string(),
            owner: key.owner.clone(),
            ..Self::default()
        }
    }

    pub(crate) fn value(&self) -> Option<Vec<u8>> {
        decode(self.value.as_deref(), self.value_base64.as_deref())
    }

    /// At least the first `bytes` of the value, and its whole length.
    pub(crate) fn value_start(&self, bytes: usize) -> (Vec<u8>, usize) {
        if let Some(text) = &self.value {
            return (text.bytes().take(bytes).collect(), text.len());
        }
        let base64 = self.value_base64.as_deref().unwrap_or_default();
        let start = base64.get(..bytes.div_ceil(3) * 4).unwrap_or(base64);
        let length = base64.trim_end_matches('=').len() * 3 / 4;
        (decode(None, Some(start)).unwrap_or_default(), length)
    }
}

/// A cluster-wide key and its new value, in exactly one of `value` and `value_base64`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct KvWrite {
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
}

impl KvWrite {
    /// Uses base64, whose size is known in advance.
    pub(crate) fn new(key: &str, value: &[u8]) -> Self {
        Self {
            key: key.to_owned(),
            value: None,
            value_base64: Some(BASE64_STANDARD.encode(value)),
        }
    }

    pub(crate) fn into_pair(self) -> Result<(String, Vec<u8>), String> {
        let value = match (self.value, self.value_base64) {
            (Some(text), None) => Some(text.into_bytes()),
            (None, base64) => decode(None, base64.as_deref()),
            (Some(_), Some(_)) => None,
        };
        let Some(value) = value else {
            let key = convoke::excerpt::quoted(&self.key);
            return Err(format!(
                "the key {key} needs either `value` or a valid `value_base64`"
            ));
        };
        Ok((self.key, value))
    }
}

/// A value that was overwritten by a write made without seeing it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct KvConflict {
    /// When this node noticed.
    pub(crate) at: String,
    pub(crate) lost: KvEntry,
    pub(crate) kept: KvEntry,
}

impl KvConflict {
    pub(crate) fn of(at: SystemTime, conflict: &services::Conflict) -> Self {
        Self {
            at: rfc3339(at),
            lost: KvEntry::of(&conflict.lost),
            kept: KvEntry::of(&conflict.kept),
        }
    }
}

/// One item of a watch. `caught_up` follows the keys that were present at its start. After `missed`, the
/// stream ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum KvEvent {
    Put(KvEntry),
    Delete(KvEntry),
    Conflict(Box<KvConflict>),
    CaughtUp,
    Missed {
        /// Why the stream ends.
        reason: String,
    },
}

impl KvEvent {
    pub(crate) fn of(change: &KvChange) -> Option<Self> {
        match change {
            KvChange::Put(entry) => Some(Self::Put(KvEntry::of(entry))),
            KvChange::Deleted(key) => Some(Self::Delete(KvEntry::without_value(key))),
            KvChange::Conflict(conflict) => Some(Self::Conflict(
                KvConflict::of(SystemTime::now(), conflict).into(),
            )),
            _ => None,
        }
    }
}

/// An accepted write or user event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Accepted {
    /// For a user event: its sequence number. Each process numbers its own events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sequence: Option<u64>,
    /// For a deletion: whether the key had a value on this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) existed: Option<bool>,
}

/// Changes to the node's tags.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TagsRequest {
    pub(crate) set: BTreeMap<String, String>,
    /// Applied before `set`.
    pub(crate) delete: Vec<String>,
}

/// The progress of a query. `finished` comes last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum QueryEvent {
    Ack {
        node: String,
    },
    Answer {
        node: String,
        #[serde(flatten)]
        payload: PayloadFields,
    },
    Failed {
        node: String,
        reason: String,
    },
    Finished {
        asked: usize,
        answered: usize,
        failed: usize,
        /// Members that did not acknowledge the query.
        missing: Vec<String>,
        /// Members that acknowledged it, but had not replied by the timeout.
        unfinished: Vec<String>,
        /// How many of `missing` the node never dialed, for lack of time or connections. Omitted if none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unasked: Option<usize>,
    },
}

impl QueryEvent {
    pub(crate) fn of(update: QueryUpdate) -> Option<Self> {
        let names = |names: &[NodeName]| names.iter().map(NodeName::to_string).collect();
        Some(match update {
            QueryUpdate::Acknowledged(node) => Self::Ack {
                node: node.to_string(),
            },
            QueryUpdate::Answered(node, answer) => Self::Answer {
                node: node.to_string(),
                payload: PayloadFields::new(&answer),
            },
            QueryUpdate::Failed(node, reason) => Self::Failed {
                node: node.to_string(),
                reason,
            },
            QueryUpdate::Finished(summary) => Self::Finished {
                asked: summary.asked,
                answered: summary.answered,
                failed: summary.failed,
                missing: names(&summary.missing),
                unfinished: names(&summary.unfinished),
                unasked: Some(summary.unasked).filter(|&count| count > 0),
            },
            _ => return None,
        })
    }
}

/// A member or an instance that owns a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Owner {
    #[schema(value_type = String)]
    pub(crate) name: NodeName,
    /// The member's gossip address or, with `service`, the instance's IP address and port.
    #[schema(value_type = String)]
    pub(crate) address: SocketAddr,
    /// The value of its tag `zone`.
    pub(crate) zone: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_of_a_value_comes_with_its_whole_length() {
        for byte in [b'a', 0xff] {
            for length in 0..12 {
                let bytes: Vec<_> = (0..length).map(|n| byte - n).collect();
                let (value, value_base64) = encode(&bytes);
                let entry = KvEntry {
                    value,
                    value_base64,
                    ..KvEntry::default()
                };
                for wanted in 0..14 {
                    let (start, whole) = entry.value_start(wanted);
                    assert_eq!(whole, bytes.len());
                    assert!(bytes.starts_with(&start));
                    assert!((wanted.min(whole)..wanted + 3).contains(&start.len()));
                }
            }
        }
    }
}
