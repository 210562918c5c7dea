//! The keys of QUIC connection ids and stateless resets, which follow the current credentials.
//!
//! A node has one pair of keys for each credential that it accepts, and a connection id shows which
//! pair made it. So the node answers the reset probes of every peer that it would accept in a
//! handshake. After a restart, it can also reset connections that began before a rotation.
//!
//! In PKI mode nodes share no secret. Connections then use keys derived from the node's private
//! key, and probes use a publicly known connection id key, so the token in the reply to a probe
//! cannot reset a real connection.
//!
//! A node that is looking for its first cluster also answers probes for [`anyone`] on its gossip port,
//! so that members notice a new seed whatever its name.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use convoke_core::NodeName;
use quinn::crypto::{CryptoError, HmacKey};
use quinn_proto::{ConnectionId, ConnectionIdGenerator, HashedConnectionIdGenerator, InvalidCid};
use ring::hmac;

use super::TlsIdentity;
use super::credentials::Credentials;
use super::following::Following;
use crate::secret::DerivedKeys;
use crate::security::Mode;

const CONNECTION_ID_BYTES: usize = 8;

/// The keys of one endpoint for one credential.
pub(crate) struct KeyPair {
    connection_id: u64,
    /// The connection id key of probes for [`anyone`], if the endpoint answers those.
    anyone: Option<u64>,
    reset: hmac::Key,
}

/// The keys of one endpoint, and its [`TlsIdentity::is_seeking`].
#[derive(Clone)]
pub(crate) struct ResetKeys(Following<Vec<KeyPair>>, Arc<AtomicBool>);

impl ResetKeys {
    /// The keys of the RPC port or the gossip port. If the two shared their reset keys, one port
    /// would reveal the token for a connection id that is in use on the other (RFC 9000 §21.11).
    pub(crate) fn new(identity: &TlsIdentity, is_rpc: bool) -> Self {
        let name = identity.name().clone();
        let pairs = Following::new(identity, move |credentials| {
            let pair = |shared: &DerivedKeys, private: &DerivedKeys| KeyPair {
                connection_id: shared.connection_id_key(&name),
                anyone: (!is_rpc).then(|| shared.connection_id_key(&anyone())),
                reset: match is_rpc {
                    true => private.rpc_reset_key(&name),
                    false => private.reset_key(&name),
                },
            };
            let of_secrets = credentials.secrets.iter().map(|keys| pair(keys, keys));
            let private = credentials.pki.iter().map(|pki| &pki.private_keys);
            let of_pki = private.flat_map(|keys| [pair(keys, keys), pair(&public(), keys)]);
            match credentials.mode {
                Mode::Secret => of_secrets.chain(of_pki).collect(),
                Mode::Pki => of_pki.chain(of_secrets).collect(),
            }
        });
        Self(pairs, identity.is_seeking.clone())
    }
}

impl Credentials {
    /// Returns a connection id that `peer` answers with a stateless reset. In secret mode, also
    /// returns an HMAC tag that starts with the expected reset token.
    pub(crate) fn probe(&self, peer: &NodeName) -> (ConnectionId, Option<hmac::Tag>) {
        let secret = self.secrets.first().filter(|_| self.mode == Mode::Secret);
        let key = secret.unwrap_or(&public()).connection_id_key(peer);
        let id = HashedConnectionIdGenerator::from_key(key).generate_cid();
        (
            id,
            secret.map(|keys| hmac::sign(&keys.reset_key(peer), &id)),
        )
    }

    /// A connection id that every new node answers, if it accepts these credentials.
    pub(crate) fn probe_anyone(&self) -> ConnectionId {
        self.probe(&anyone()).0
    }
}

/// The name in a probe for any node. It is part of the protocol.
fn anyone() -> NodeName {
    "anyone@seed.invalid".parse().expect("the name is valid")
}

fn public() -> DerivedKeys {
    DerivedKeys::from_bytes(b"pki")
}

impl KeyPair {
    fn made(&self, id: &[u8]) -> bool {
        is_made_with(self.connection_id, id)
    }
}

fn is_made_with(key: u64, id: &[u8]) -> bool {
    let generator = HashedConnectionIdGenerator::from_key(key);
    id.len() == CONNECTION_ID_BYTES && generator.validate(&ConnectionId::new(id)).is_ok()
}

impl ConnectionIdGenerator for ResetKeys {
    fn generate_cid(&mut self) -> ConnectionId {
        HashedConnectionIdGenerator::from_key(self.0.get()[0].connection_id).generate_cid()
    }

    fn validate(&self, id: &ConnectionId) -> Result<(), InvalidCid> {
        let is_seeking = self.1.load(Relaxed);
        let is_for_anyone =
            |pair: &KeyPair| is_seeking && pair.anyone.is_some_and(|key| is_made_with(key, id));
        let is_known = self
            .0
            .get()
            .iter()
            .any(|pair| pair.made(id) || is_for_anyone(pair));
        is_known.ok_or(InvalidCid)
    }

    fn cid_len(&self) -> usize {
        CONNECTION_ID_BYTES
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

impl HmacKey for ResetKeys {
    fn sign(&self, id: &[u8], signature: &mut [u8]) {
        let pairs = self.0.get();
        let pair = pairs.iter().find(|pair| pair.made(id)).unwrap_or(&pairs[0]);
        signature.copy_from_slice(hmac::sign(&pair.reset, id).as_ref());
    }

    fn signature_len(&self) -> usize {
        ring::digest::SHA256_OUTPUT_LEN
    }

    fn verify(&self, id: &[u8], signature: &[u8]) -> Result<(), CryptoError> {
        let signed = |pair: &KeyPair| hmac::verify(&pair.reset, id, signature).is_ok();
        self.0.get().iter().any(signed).ok_or(CryptoError)
    }
}
