//! One entry of a file for `kv import`, with the fields of both formats.

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use convoke::excerpt;
use convoke::services::KEY_BYTES_MAX;
use convoke_core::NodeName;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

use crate::args::KeyFormat;

/// Consul's name for the namespace and the partition of an entry that states none.
const DEFAULT: &str = "default";

/// Consul also reads the capitalized names, which its HTTP API writes.
#[derive(Deserialize)]
#[serde(expecting = "struct KvEntry")]
pub(super) struct FileEntry {
    #[serde(alias = "Key")]
    pub(super) key: String,
    #[serde(alias = "Value")]
    value: Option<String>,
    #[serde(flatten)]
    convoke: ConvokeFields,
    #[serde(flatten)]
    consul: ConsulFields,
}

#[derive(Deserialize)]
struct ConvokeFields {
    #[serde(default, deserialize_with = "present")]
    owner: Option<Option<NodeName>>,
    value_base64: Option<String>,
    writer: Option<IgnoredAny>,
    written_at: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct ConsulFields {
    #[serde(default, alias = "Flags", deserialize_with = "present")]
    flags: Option<Option<u64>>,
    #[serde(alias = "Namespace")]
    namespace: Option<String>,
    #[serde(alias = "Partition")]
    partition: Option<String>,
}

/// Tells a null from a missing field, because even a null shows the format.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    field: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

impl FileEntry {
    /// Whether it has a field that only this format has.
    pub(super) fn has_fields_of(&self, format: KeyFormat) -> bool {
        let (own, consul) = (&self.convoke, &self.consul);
        match format {
            KeyFormat::Convoke => {
                own.owner.is_some()
                    || own.value_base64.is_some()
                    || own.writer.or(own.written_at).is_some()
            }
            KeyFormat::Consul => {
                consul.flags.is_some() || consul.namespace.is_some() || consul.partition.is_some()
            }
        }
    }

    /// Whether it has no `flags`, and a value that is valid base64 but does not decode to text.
    pub(super) fn may_be_a_word(&self) -> bool {
        let decoded = self.value.as_deref().and_then(from_base64);
        self.consul.flags.is_none() && decoded.is_some_and(|it| str::from_utf8(&it).is_err())
    }

    pub(super) fn is_owned(&self) -> bool {
        matches!(self.convoke.owner, Some(Some(_)))
    }

    pub(super) fn has_flags(&self) -> bool {
        matches!(self.consul.flags, Some(Some(1..)))
    }

    /// `NAME`, or `PARTITION/NAME` outside the default partition.
    pub(super) fn namespace(&self) -> String {
        let [partition, name] = [&self.consul.partition, &self.consul.namespace]
            .map(|it| it.as_deref().filter(|it| !it.is_empty()).unwrap_or(DEFAULT));
        match partition {
            DEFAULT => name.to_owned(),
            _ => format!("{partition}/{name}"),
        }
    }

    /// Checks what does not depend on the format.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let key = &self.key;
        ensure!(
            (1..=KEY_BYTES_MAX).contains(&key.len()) && !key.contains(char::is_control),
            "invalid key {:?}: use 1 to {KEY_BYTES_MAX} bytes of text without control characters",
            excerpt::value(key)
        );
        ensure!(
            self.namespace().len() <= KEY_BYTES_MAX,
            "the namespace is too long: the limit is {KEY_BYTES_MAX} bytes"
        );
        if let (Some(text), Some(encoded)) = (&self.value, &self.convoke.value_base64) {
            ensure!(
                from_base64(encoded).is_some_and(|it| it == text.as_bytes()),
                "the key {key:?} has both `value` and `value_base64`: keep one"
            );
        }
        Ok(())
    }

    /// A lower bound of the value's size in either format.
    pub(super) fn value_bytes_min(&self) -> usize {
        let text = self.value.as_ref().or(self.convoke.value_base64.as_ref());
        let text = text.map_or_default(String::as_str);
        // Four characters of base64 hold three bytes, less a margin for line breaks and padding.
        (text.len() * 7 / 10).saturating_sub(4)
    }

    pub(super) fn decode(&self, format: KeyFormat) -> anyhow::Result<Vec<u8>> {
        let key = &self.key;
        match (&self.convoke.value_base64, format) {
            (Some(text), _) => from_base64(text)
                .with_context(|| format!("the key {key:?} needs base64 in `value_base64`")),
            (None, KeyFormat::Convoke) => (self.value.clone().map(Vec::from)).with_context(|| {
                format!("the key {key:?} needs text in `value`, or base64 in `value_base64`")
            }),
            (None, KeyFormat::Consul) => from_base64(self.value.as_deref().unwrap_or_default())
                .with_context(|| {
                    format!("the file is read as Consul's, so the key {key:?} needs base64 in `value`: correct it, or pass `--format convoke`")
                }),
        }
    }
}

/// Like Consul, ignores the line breaks that the `base64` command adds.
fn from_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text.replace(['\r', '\n'], "")).ok()
}
