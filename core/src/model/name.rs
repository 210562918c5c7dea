//! Node names and ids, and the ports that a name implies.
//!
//! A node name has the form `name@host`. The number at the end of `name` is an offset that is added
//! to three base ports. Several nodes can therefore share a host, and a name is enough to find a
//! peer: `convoke1@10.0.0.5` gossips on UDP port 4371 by default.

use std::borrow::{Borrow, Cow};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;
use std::sync::Arc;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;
use xxhash_rust::xxh3::xxh3_64;

use crate::model::setting_names::Setting;

/// The UDP gossip port at offset 0.
pub const GOSSIP_PORT_BASE: u16 = 4370;
/// The UDP port for remote calls between nodes at offset 0.
pub const RPC_PORT_BASE: u16 = 5370;
/// The TCP port of the HTTP API at offset 0.
pub const HTTP_PORT_BASE: u16 = 18083;
/// Maximum port offset. It keeps derived ports within a range that a firewall can allow.
pub const PORT_OFFSET_MAX: u16 = 999;
/// Maximum length of a node name in bytes: 64 before the `@`, and 253 for the host.
pub const NAME_BYTES_MAX: usize = 318;
const LOCAL_PART_BYTES_MAX: usize = 64;
const HOST_BYTES_MAX: usize = 253;

/// A validated and normalized node name, `name@host`.
///
/// Create one with [`str::parse`]. It is cheap to clone, sorts as text, and caches its [`NodeId`].
#[derive(Clone, Eq, PartialOrd, Ord)]
pub struct NodeName {
    text: Arc<str>,
    id: NodeId,
}

/// The 64-bit hash of a [`NodeName`]. It identifies a member in the member list and on the wire.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(#[serde(with = "postcard::fixint::le")] pub u64);

/// The part of a node name after the `@`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Host {
    /// An IPv4 or IPv6 address.
    Ip(IpAddr),
    /// A domain name, which the driver resolves.
    Domain(String),
}

/// Why a string is not a valid node name. Each variant holds the input, cut to [`NAME_BYTES_MAX`]
/// characters.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum NameError {
    /// There is no `@`, or nothing before it.
    #[error("invalid node name {0:?}: expected name@host, for example convoke@127.0.0.1")]
    NoLocalPart(String),
    /// The part before the `@` is longer than 64 bytes, or has a character outside `[A-Za-z0-9_-]`.
    #[error(
        "invalid node name {0:?}: the part before the '@' must be 1 to 64 letters, digits, '_' or '-'"
    )]
    LocalPart(String),
    /// The host is neither an address nor a domain name.
    #[error(
        "invalid node name {0:?}: the host after the '@' must be an IPv4 address, an IPv6 address or a domain name"
    )]
    Host(String),
}

/// The number at the end of a name's local part exceeds [`PORT_OFFSET_MAX`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "node name {name:?} ends in {digits}, which exceeds the maximum port offset of 999: rename the node, or set {} and {}",
    Setting("node.listen"),
    Setting("node.rpc_listen")
)]
pub struct OffsetError {
    /// The whole name.
    pub name: String,
    /// The digits that end its local part.
    pub digits: String,
}

impl NodeName {
    /// The whole name, `name@host`.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The part before the `@`.
    pub fn local_part(&self) -> &str {
        self.split().0
    }

    /// The part after the `@`.
    pub fn host(&self) -> Host {
        let host = self.split().1;
        host.parse()
            .map_or_else(|_| Host::Domain(host.to_owned()), Host::Ip)
    }

    /// The node's id.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// The port offset: the number at the end of the local part, or 0 if there is none. A dash is
    /// not a minus sign, so `convoke-1` has offset 1.
    ///
    /// # Errors
    /// If the number exceeds [`PORT_OFFSET_MAX`].
    pub fn port_offset(&self) -> Result<u16, OffsetError> {
        let local = self.local_part();
        let digits = &local[local.trim_end_matches(|c: char| c.is_ascii_digit()).len()..];
        if digits.is_empty() {
            return Ok(0);
        }
        match digits.parse::<u16>() {
            Ok(offset) if offset <= PORT_OFFSET_MAX => Ok(offset),
            _ => Err(OffsetError {
                name: self.to_string(),
                digits: digits.to_owned(),
            }),
        }
    }

    fn split(&self) -> (&str, &str) {
        self.text
            .split_once('@')
            .expect("a node name has an '@': checked when it was made")
    }
}

impl FromStr for NodeName {
    type Err = NameError;

    /// Parses `name@host` and normalizes the host. Domain names are lowercased and lose a final
    /// dot. IPv6 addresses lose their brackets and take their canonical form.
    fn from_str(text: &str) -> Result<Self, NameError> {
        let Some((local, host)) = text.split_once('@').filter(|(local, _)| !local.is_empty())
        else {
            return Err(NameError::NoLocalPart(shorten(text)));
        };
        let letter = |c: u8| c.is_ascii_alphanumeric() || c == b'_' || c == b'-';
        if local.len() > LOCAL_PART_BYTES_MAX || !local.bytes().all(letter) {
            return Err(NameError::LocalPart(shorten(text)));
        }
        let spelt = normalise(host).ok_or_else(|| NameError::Host(shorten(text)))?;
        let text: Arc<str> = match spelt {
            Cow::Borrowed(spelt) if spelt.len() == host.len() => text.into(),
            spelt => format!("{local}@{spelt}").into(),
        };
        let id = NodeId(xxh3_64(text.as_bytes()));
        Ok(Self { text, id })
    }
}

/// Truncates invalid input for an error message.
fn shorten(text: &str) -> String {
    text.chars().take(NAME_BYTES_MAX).collect()
}

/// The canonical spelling of a host, or `None` if it is invalid. The result borrows `host` if that
/// is already canonical.
fn normalise(host: &str) -> Option<Cow<'_, str>> {
    let bare = host.strip_circumfix('[', ']');
    if bare.is_some() || host.contains(':') {
        let v6 = bare.unwrap_or(host).parse::<Ipv6Addr>().ok()?;
        return Some(v6.to_string().into());
    }
    if host.parse::<Ipv4Addr>().is_ok() {
        return Some(host.into());
    }
    let domain = host.trim_suffix('.');
    let label = |l: &str| {
        (1..=63).contains(&l.len())
            && l.bytes()
                .all(|c| c.is_ascii_alphanumeric() || c == b'-' || c == b'_')
            && !l.starts_with('-')
            && !l.ends_with('-')
    };
    // A numeric last label means a mistyped IPv4 address, not a domain.
    let numeric_end = domain
        .rsplit('.')
        .next()
        .is_some_and(|l| l.bytes().all(|c| c.is_ascii_digit()));
    let valid = domain.len() <= HOST_BYTES_MAX && domain.split('.').all(label) && !numeric_end;
    let has_capitals = domain.bytes().any(|c| c.is_ascii_uppercase());
    valid.then(|| {
        if has_capitals {
            domain.to_ascii_lowercase().into()
        } else {
            domain.into()
        }
    })
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(ip) => ip.fmt(f),
            Self::Domain(domain) => domain.fmt(f),
        }
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl fmt::Debug for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

impl PartialEq for NodeName {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id && self.text == other.text
    }
}

/// Hashes like the name's string, so a map with `NodeName` keys can be queried by `&str`.
impl Hash for NodeName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl Borrow<str> for NodeName {
    fn borrow(&self) -> &str {
        &self.text
    }
}

impl Serialize for NodeName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for NodeName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(Spelling)
    }
}

/// Parses a name from a borrowed string, which avoids a temporary allocation.
struct Spelling;

impl Visitor<'_> for Spelling {
    type Value = NodeName;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a node name, name@host")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<NodeName, E> {
        text.parse().map_err(E::custom)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> NodeName {
        text.parse().expect(text)
    }

    #[test]
    fn the_offset_is_the_number_that_ends_the_name() {
        let cases = [
            ("convoke", 0),
            ("convoke1", 1),
            ("convoke-1", 1),
            ("n0", 0),
            ("n007", 7),
            ("a1b", 0),
            ("n999", 999),
            ("42", 42),
        ];
        for (local, offset) in cases {
            assert_eq!(
                name(&format!("{local}@127.0.0.1")).port_offset(),
                Ok(offset),
                "{local}"
            );
        }
    }

    #[test]
    fn an_offset_past_999_names_the_settings_that_fix_it() {
        for local in ["n1000", "n65535", "n99999999999999999999"] {
            let error = name(&format!("{local}@127.0.0.1"))
                .port_offset()
                .unwrap_err()
                .to_string();
            for setting in ["Options::listen", "Options::rpc_listen"] {
                assert!(error.contains(setting), "{error}");
            }
        }
    }

    #[test]
    fn one_node_has_one_spelling() {
        assert_eq!(name("a@[::1]"), name("a@0:0:0:0:0:0:0:1"));
        assert_eq!(name("a@S1.Example.ORG."), name("a@s1.example.org"));
        assert_ne!(name("A@h.example"), name("a@h.example"));
    }

    #[test]
    fn hosts_are_told_apart() {
        assert_eq!(
            name("a@10.0.0.7").host(),
            Host::Ip("10.0.0.7".parse().unwrap())
        );
        assert_eq!(name("a@::1").host(), Host::Ip("::1".parse().unwrap()));
        assert_eq!(
            name("a@s1.example.org").host(),
            Host::Domain("s1.example.org".into())
        );
    }

    #[test]
    fn what_is_not_a_name_is_refused() {
        for text in [
            "",
            "@",
            "a",
            "a@",
            "@h",
            "a b@h",
            "a@h h",
            "a@@h",
            "ä@h",
            "a@-h",
            "a@h-",
            "a@h..h",
            "a@10.0.0.256",
            "a@10.0.0",
            "a@[::1",
            "a@::zz",
            "a@h/x",
            "a@h:4370",
        ] {
            assert!(text.parse::<NodeName>().is_err(), "{text:?}");
        }
        assert!(format!("{}@h", "a".repeat(65)).parse::<NodeName>().is_err());
        assert!(
            format!("a@{}", "h".repeat(300))
                .parse::<NodeName>()
                .is_err()
        );
    }

    #[test]
    fn the_id_is_a_published_hash_of_the_name() {
        assert_eq!(
            name("convoke@127.0.0.1").id(),
            NodeId(xxh3_64(b"convoke@127.0.0.1"))
        );
    }
}
