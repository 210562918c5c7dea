//! The format and authentication of multicast messages.
//!
//! ```text
//! "CVB" | version | postcard of {kind, nonce, name, address} | HMAC-SHA-256 of all before it
//! ```
//!
//! The HMAC is verified first, so unauthenticated data is never parsed. Its key is bound to the
//! cluster name, so messages of another cluster are rejected even if it has the same secret.

use std::fmt;
use std::net::SocketAddr;

use convoke_core::NodeName;
use convoke_core::name::NAME_BYTES_MAX;
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use serde::{Deserialize, Serialize};

const MAGIC: &[u8; 3] = b"CVB";
/// The format version. It tells messages apart when nodes of different releases use one group.
const VERSION: u8 = 1;
const HEAD_BYTES: usize = MAGIC.len() + 1;
const PROOF_BYTES: usize = 32;
pub(super) const NONCE_BYTES: usize = 16;
/// Size of the largest message. It is the sum of the header, the kind and share, the nonce, the
/// name with its length, the address family, an IPv6 address, a port of up to three bytes, and the
/// HMAC.
pub(super) const BEACON_BYTES_MAX: usize =
    HEAD_BYTES + 2 + NONCE_BYTES + 2 + NAME_BYTES_MAX + 1 + 16 + 3 + PROOF_BYTES;

/// The HMAC-SHA-256 key that authenticates multicast queries and replies. `Debug` does not show it.
#[derive(Clone)]
pub struct BeaconKey(hmac::Key);

impl BeaconKey {
    /// Creates a key from 256 bits that only the cluster's nodes know. They must be random, or
    /// derived from a random secret for this purpose alone, as `convoke::discovery::beacon_key`
    /// does.
    pub fn new(bytes: &[u8; 32]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, bytes))
    }
}

impl fmt::Debug for BeaconKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BeaconKey(..)")
    }
}

/// Ties a reply to its query.
pub(super) type Nonce = [u8; NONCE_BYTES];

/// An unpredictable nonce.
pub(super) fn nonce() -> Nonce {
    let mut nonce = [0; NONCE_BYTES];
    SystemRandom::new()
        .fill(&mut nonce)
        .expect("the system has random numbers");
    nonce
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Kind {
    /// A query. Each listener replies with probability 1 / 4^`share`.
    Query { share: u8 },
    /// The reply to the query with the same nonce.
    Reply,
}

/// An authenticated message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Beacon {
    pub(super) kind: Kind,
    pub(super) nonce: Nonce,
    /// The sender's name.
    pub(super) name: NodeName,
    /// The sender's gossip address.
    pub(super) address: SocketAddr,
}

#[derive(Serialize, Deserialize)]
struct Body<'a> {
    kind: Kind,
    nonce: Nonce,
    #[serde(borrow)]
    name: &'a str,
    address: SocketAddr,
}

/// Why a datagram was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rejection {
    /// It belongs to another protocol, or is malformed.
    Noise,
    /// It has another format version.
    Version(u8),
    /// Its HMAC is wrong: the sender has another secret or cluster name.
    Unauthenticated,
}

/// Returns the current keys. The first key signs, and a message signed with any of them is
/// accepted.
type Keys = dyn Fn() -> Vec<BeaconKey> + Send + Sync;

/// Signs and verifies the messages of one cluster.
pub(super) struct Sealer {
    keys: Box<Keys>,
    /// The text that each key signs to derive a key for this cluster name.
    label: Vec<u8>,
}

impl fmt::Debug for Sealer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sealer(..)")
    }
}

impl Sealer {
    /// Uses one fixed key.
    pub(super) fn new(key: &BeaconKey, cluster: &str) -> Self {
        let key = key.clone();
        Self::with_keys(Box::new(move || vec![key.clone()]), cluster)
    }

    pub(super) fn with_keys(keys: Box<Keys>, cluster: &str) -> Self {
        let label = [b"cluster ", cluster.as_bytes()].concat();
        Self { keys, label }
    }

    fn bound_keys(&self) -> impl Iterator<Item = hmac::Key> {
        let bind = |key: BeaconKey| hmac::sign(&key.0, &self.label);
        let bound = (self.keys)().into_iter().map(bind);
        bound.map(|bound| hmac::Key::new(hmac::HMAC_SHA256, bound.as_ref()))
    }

    pub(super) fn seal(&self, beacon: &Beacon) -> Vec<u8> {
        let body = Body {
            kind: beacon.kind,
            nonce: beacon.nonce,
            name: beacon.name.as_str(),
            address: beacon.address,
        };
        let head = [&MAGIC[..], &[VERSION]].concat();
        let mut packet = postcard::serialize_with_flavor(&body, head)
            .expect("numbers and a text can be written");
        if let Some(key) = self.bound_keys().next() {
            packet.extend_from_slice(hmac::sign(&key, &packet).as_ref());
        }
        debug_assert!(packet.len() <= BEACON_BYTES_MAX);
        packet
    }

    pub(super) fn open(&self, packet: &[u8]) -> Result<Beacon, Rejection> {
        let rest = packet.strip_prefix(MAGIC).ok_or(Rejection::Noise)?;
        match rest.first() {
            Some(&VERSION) => {}
            Some(&version) => return Err(Rejection::Version(version)),
            None => return Err(Rejection::Noise),
        }
        let fits = (HEAD_BYTES + PROOF_BYTES..=BEACON_BYTES_MAX).contains(&packet.len());
        if !fits {
            return Err(Rejection::Noise);
        }
        let (said, proof) = packet.split_at(packet.len() - PROOF_BYTES);
        if !self
            .bound_keys()
            .any(|key| hmac::verify(&key, said, proof).is_ok())
        {
            return Err(Rejection::Unauthenticated);
        }
        parse(&said[HEAD_BYTES..]).ok_or(Rejection::Noise)
    }
}

/// Parses an authenticated body. `None` if it is malformed or its address cannot be dialed.
fn parse(said: &[u8]) -> Option<Beacon> {
    let (body, rest) = postcard::take_from_bytes::<Body<'_>>(said).ok()?;
    let address = body.address;
    let dialable =
        !address.ip().is_unspecified() && !address.ip().is_multicast() && address.port() != 0;
    let name = body.name.parse().ok()?;
    (rest.is_empty() && dialable).then_some(Beacon {
        kind: body.kind,
        nonce: body.nonce,
        name,
        address,
    })
}

/// The fuzz target of `tests/fuzz`: takes any bytes as a datagram, and as the body of an
/// authenticated one. Not part of the API.
pub fn fuzz_beacon(input: &[u8]) {
    let sealer = Sealer::new(&BeaconKey::new(&[7; 32]), "fuzz");
    let headed = [&MAGIC[..], &[VERSION], input].concat();
    assert!(sealer.open(input).is_err() && sealer.open(&headed).is_err());
    if let Some(beacon) = parse(input) {
        assert_eq!(sealer.open(&sealer.seal(&beacon)), Ok(beacon));
    }
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;

    use super::*;

    pub(crate) fn sealer(secret: u8, cluster: &str) -> Sealer {
        Sealer::new(&BeaconKey::new(&[secret; 32]), cluster)
    }

    fn beacon(kind: Kind, name: &str, address: &str) -> Beacon {
        Beacon {
            kind,
            nonce: nonce(),
            name: name.parse().unwrap(),
            address: address.parse().unwrap(),
        }
    }

    #[test]
    fn a_message_round_trips_within_its_size_limit() {
        let label = "a".repeat(63);
        let host = [&label[..], &label, &label, &label[..61]].join(".");
        let local = "n".repeat(NAME_BYTES_MAX - 1 - host.len());
        let long = format!("{local}@{host}");
        let sealer = sealer(1, "convoke");
        for name in ["a@10.0.0.7", "a@::1", &long] {
            for address in ["10.0.0.7:4370", "[fdff:ffff::ffff:ffff]:65535"] {
                for kind in [Kind::Reply, Kind::Query { share: 255 }] {
                    let said = beacon(kind, name, address);
                    let packet = sealer.seal(&said);
                    assert!(packet.len() <= BEACON_BYTES_MAX, "{}", packet.len());
                    assert_eq!(sealer.open(&packet), Ok(said));
                }
            }
        }
    }

    #[test]
    fn another_secret_or_cluster_name_is_rejected() {
        let said = beacon(Kind::Reply, "a@10.0.0.7", "10.0.0.7:4370");
        let packet = sealer(1, "convoke").seal(&said);
        for other in [sealer(2, "convoke"), sealer(1, "convok"), sealer(1, "")] {
            assert_eq!(other.open(&packet), Err(Rejection::Unauthenticated));
        }
        let mut newer = packet;
        newer[3] = 2;
        assert_eq!(
            sealer(1, "convoke").open(&newer),
            Err(Rejection::Version(2))
        );
    }

    #[test]
    fn the_first_key_seals_and_any_key_opens() {
        let keys = || [2, 1].map(|secret| BeaconKey::new(&[secret; 32])).into();
        let rotating = Sealer::with_keys(Box::new(keys), "convoke");
        let said = beacon(Kind::Reply, "a@10.0.0.7", "10.0.0.7:4370");
        let peers = [1, 2, 3].map(|secret| sealer(secret, "convoke"));
        let heard = peers
            .each_ref()
            .map(|peer| rotating.open(&peer.seal(&said)).is_ok());
        let hearing = peers
            .each_ref()
            .map(|peer| peer.open(&rotating.seal(&said)).is_ok());
        assert_eq!(
            (heard, hearing),
            ([true, true, false], [false, true, false])
        );
    }

    #[test]
    fn an_address_that_cannot_be_dialed_is_rejected() {
        let sealer = sealer(1, "convoke");
        for address in ["0.0.0.0:4370", "239.1.1.1:4370", "10.0.0.7:0", "[::]:1"] {
            let packet = sealer.seal(&beacon(Kind::Reply, "a@10.0.0.7", address));
            assert_eq!(sealer.open(&packet), Err(Rejection::Noise), "{address}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_are_rejected_without_a_panic(
            bytes in prop::collection::vec(any::<u8>(), 0..2 * BEACON_BYTES_MAX),
            headed in any::<bool>(),
        ) {
            let head = [&MAGIC[..], &[VERSION]].concat();
            let packet = if headed { [head, bytes].concat() } else { bytes };
            prop_assert!(sealer(1, "convoke").open(&packet).is_err());
        }

        #[test]
        fn a_message_with_any_bit_changed_or_any_end_cut_is_refused(
            bit in any::<prop::sample::Index>(),
            cut in any::<prop::sample::Index>(),
        ) {
            let sealer = sealer(1, "convoke");
            let said = beacon(Kind::Query { share: 3 }, "a@n1.example.org", "10.0.0.7:4370");
            let packet = sealer.seal(&said);
            let mut changed = packet.clone();
            let bit = bit.index(8 * packet.len());
            changed[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(sealer.open(&changed).is_err());
            prop_assert!(sealer.open(&packet[..cut.index(packet.len())]).is_err());
            prop_assert!(sealer.open(&[&packet[..], &[0]].concat()).is_err());
        }

        #[test]
        fn any_authenticated_body_is_parsed_or_rejected(
            said in prop::collection::vec(any::<u8>(), 0..BEACON_BYTES_MAX),
        ) {
            if let Some(parsed) = parse(&said) {
                let sealer = sealer(1, "convoke");
                prop_assert_eq!(sealer.open(&sealer.seal(&parsed)), Ok(parsed));
            }
        }
    }
}
