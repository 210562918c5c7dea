//! The value of a node's key: a small JSON object.
//!
//! ```json
//! {"address": "10.0.0.1:4370", "node": "convoke@10.0.0.1", "version": "0.2.0"}
//! ```
//!
//! Only `address`, the gossip address, is read. The other fields are for operators. A key that is
//! written by hand may have an empty value; the address then follows from the node name.

use std::net::SocketAddr;

use convoke_core::NodeName;
use serde::{Deserialize, Serialize};

use crate::{Me, Seed};

#[derive(Debug, Serialize)]
struct Written<'a> {
    address: SocketAddr,
    node: &'a str,
    version: &'a str,
}

#[derive(Debug, Deserialize)]
struct Read {
    address: SocketAddr,
}

/// The value for the local node.
pub(super) fn write(me: &Me) -> Vec<u8> {
    let entry = Written {
        address: me.address,
        node: me.name.as_str(),
        version: env!("CARGO_PKG_VERSION"),
    };
    serde_json::to_vec(&entry).expect("texts and an address are JSON")
}

/// The seed for a node's key and value. `None` if the value is malformed.
pub(super) fn read(name: NodeName, value: &[u8]) -> Option<Seed> {
    if value.is_empty() {
        return Some(Seed::Name(name));
    }
    let entry: Read = serde_json::from_slice(value).ok()?;
    Some(Seed::Address(entry.address))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name() -> NodeName {
        "a@10.0.0.1".parse().expect("a name")
    }

    #[test]
    fn an_entry_round_trips() {
        let address = "[fd00::1]:4371".parse().expect("an address");
        let me = Me {
            name: name(),
            address,
            cluster: "c".into(),
        };
        let value = write(&me);
        assert_eq!(
            read(name(), &value),
            Some(Seed::Address(address)),
            "{}",
            String::from_utf8_lossy(&value)
        );
    }

    #[test]
    fn unknown_fields_empty_values_and_garbage_are_tolerated() {
        let later = br#"{"address": "10.0.0.1:1", "weight": [1]}"#;
        assert_eq!(
            read(name(), later),
            Some(Seed::Address("10.0.0.1:1".parse().expect("an address")))
        );
        assert_eq!(read(name(), b""), Some(Seed::Name(name())));
        for garbage in [
            &b"{}"[..],
            b"\xff",
            b"10.0.0.1:4370",
            br#"{"address": "host"}"#,
            b"null",
        ] {
            assert_eq!(read(name(), garbage), None);
        }
    }
}
