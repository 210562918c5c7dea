//! Application bytes, and the rules for the names that go with them.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::output::Rejected;

/// Maximum size of the payload of a user event, a query or an answer to a query, in bytes.
pub const PAYLOAD_BYTES_MAX: usize = 64 << 10;
/// Maximum size of a value on the wire, in bytes. The configured limit is usually lower.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
/// Maximum size of a batch of writes, in bytes. Each counts as its key, its value and 128 bytes.
pub const BATCH_BYTES_MAX: usize = 2 << 20;
/// Maximum length of the name of a user event, a query or a call handler, in bytes.
pub const NAME_BYTES_MAX: usize = 128;
/// Maximum length of a key, in bytes.
pub const KEY_BYTES_MAX: usize = 512;

/// Immutable bytes that are cheap to clone.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Payload(Arc<[u8]>);

impl Payload {
    /// The bytes as text, if they are valid UTF-8.
    pub fn as_str(&self) -> Option<&str> {
        str::from_utf8(&self.0).ok()
    }

    /// Checks the length against a limit; `what` names the payload in the error.
    ///
    /// # Errors
    /// [`Rejected::TooLarge`].
    pub fn check(&self, what: &'static str, limit: usize) -> Result<(), Rejected> {
        let bytes = self.len();
        if bytes > limit {
            return Err(Rejected::TooLarge { what, bytes, limit });
        }
        Ok(())
    }
}

/// Checks the name of a user event, a query or a call handler; `what` names it in the error.
///
/// # Errors
/// If it is empty, is longer than [`NAME_BYTES_MAX`] or contains a control character.
pub fn check_name(what: &'static str, name: &str) -> Result<(), Rejected> {
    check_text(what, name, NAME_BYTES_MAX)
}

pub(super) fn check_text(what: &'static str, text: &str, limit: usize) -> Result<(), Rejected> {
    if text.is_empty() || text.len() > limit || text.contains(char::is_control) {
        return Err(Rejected::InvalidName { what, limit });
    }
    Ok(())
}

impl Deref for Payload {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl AsRef<[u8]> for Payload {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl From<&[u8]> for Payload {
    fn from(bytes: &[u8]) -> Self {
        Self(bytes.into())
    }
}

impl<const N: usize> From<&[u8; N]> for Payload {
    fn from(bytes: &[u8; N]) -> Self {
        bytes.as_slice().into()
    }
}

impl From<Vec<u8>> for Payload {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes.into())
    }
}

impl From<&str> for Payload {
    fn from(text: &str) -> Self {
        text.as_bytes().into()
    }
}

impl From<String> for Payload {
    fn from(text: String) -> Self {
        text.into_bytes().into()
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN: usize = 64;
        let shown = &self[..self.len().min(SHOWN)];
        write!(f, "b\"{}\"", shown.escape_ascii())?;
        if self.len() > SHOWN {
            write!(f, "... ({} bytes)", self.len())?;
        }
        Ok(())
    }
}

impl Serialize for Payload {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self)
    }
}

impl<'de> Deserialize<'de> for Payload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_bytes(PayloadVisitor)
    }
}

struct PayloadVisitor;

impl Visitor<'_> for PayloadVisitor {
    type Value = Payload;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Payload, E> {
        Ok(bytes.into())
    }
}
