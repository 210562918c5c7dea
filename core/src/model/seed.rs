//! A node name or address at which a member may be found.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use crate::model::name::{NAME_BYTES_MAX, NameError, NodeName};

/// How many passes of discovery in a row must omit a seed to unlist it, if the source gives full answers.
pub const OMISSIONS: u8 = 2;
/// The same if it gives partial ones.
pub const OMISSIONS_MAX: u8 = 12;

/// A possible member of the cluster: a seed, or the target of a join or a diagnosis.
///
/// Parses from a node name, such as `app2@10.0.0.7`, or from an IP address with a port, such as
/// `10.0.0.7:4372`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Seed {
    /// The node with this name. Its host is resolved, and its port is computed or looked up, when
    /// it is dialed.
    Name(NodeName),
    /// Any node that listens at this gossip address.
    Address(SocketAddr),
}

/// The string is neither a node name nor an IP address with a port.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not a valid seed: expected a node name (convoke2@10.0.0.7) or an address with a port (10.0.0.7:4370, [::1]:4370){reason}"
)]
pub struct SeedError {
    text: String,
    reason: String,
}

impl Seed {
    /// Whether this is the node with that name, which advertises that gossip address.
    #[doc(hidden)]
    pub fn is(&self, name: &NodeName, address: SocketAddr) -> bool {
        match self {
            Self::Name(own) => own == name,
            Self::Address(own) => *own == address,
        }
    }
}

impl From<NodeName> for Seed {
    fn from(name: NodeName) -> Self {
        Self::Name(name)
    }
}

impl From<SocketAddr> for Seed {
    fn from(address: SocketAddr) -> Self {
        Self::Address(address)
    }
}

impl FromStr for Seed {
    type Err = SeedError;

    fn from_str(text: &str) -> Result<Self, SeedError> {
        if let Ok(address) = text.parse() {
            return Ok(Self::Address(address));
        }
        let named = text.parse().map(Self::Name);
        named.map_err(|error: NameError| SeedError {
            text: text.chars().take(NAME_BYTES_MAX).collect(),
            reason: if text.contains('@') {
                format!(": {error}")
            } else {
                String::new()
            },
        })
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => name.fmt(f),
            Self::Address(address) => address.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_is_a_name_or_an_address_and_prints_as_it_is_read() {
        for text in [
            "convoke2@10.0.0.7",
            "a@host.example",
            "10.0.0.7:4999",
            "[::1]:4999",
        ] {
            let seed: Seed = text.parse().expect(text);
            assert_eq!(seed.to_string(), text);
            assert_eq!(matches!(seed, Seed::Name(_)), text.contains('@'), "{text}");
        }
    }

    #[test]
    fn an_invalid_seed_is_refused_with_examples() {
        for text in ["", "10.0.0.7", "host:4370", "10.0.0.7:99999", "a@b c", "@h"] {
            let error = text.parse::<Seed>().expect_err(text).to_string();
            assert!(
                error.contains("convoke2@10.0.0.7") && error.contains("10.0.0.7:4370"),
                "{error}"
            );
        }
        let long = "x".repeat(1 << 20).parse::<Seed>().unwrap_err();
        assert!(long.to_string().len() < 1000);
    }
}
