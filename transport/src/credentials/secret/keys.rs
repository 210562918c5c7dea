//! Derives keys from the cluster secret with HKDF-SHA256.
//!
//! The salt and the labels are part of the wire format.

use convoke_core::NodeName;
use ring::{hkdf, hmac};
use zeroize::Zeroizing;

use super::Secret;

/// Derives one key per purpose.
pub(crate) struct DerivedKeys(hkdf::Prk);

impl DerivedKeys {
    pub(crate) fn from(secret: &Secret) -> Self {
        Self::from_bytes(secret.as_bytes())
    }

    /// Derives the keys from any bytes. Anyone who knows `material` can derive them too.
    pub(crate) fn from_bytes(material: &[u8]) -> Self {
        Self(hkdf::Salt::new(hkdf::HKDF_SHA256, b"convoke/1").extract(material))
    }

    pub(crate) fn for_purpose(&self, purpose: &str) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.key(&[b"purpose ", purpose.as_bytes()]))
    }

    pub(crate) fn key<const N: usize>(&self, purpose: &[&[u8]]) -> [u8; N] {
        let mut key = [0; N];
        let expanded = self.0.expand(purpose, KeyBytes(N)).expect("keys are short");
        expanded
            .fill(&mut key)
            .expect("the length is the one that was asked for");
        key
    }

    pub(crate) fn fingerprint(&self) -> String {
        format!("{:016x}", u64::from_be_bytes(self.key(&[b"fingerprint"])))
    }

    /// The key of a node's QUIC stateless reset tokens.
    pub(crate) fn reset_key(&self, name: &NodeName) -> hmac::Key {
        let key: [u8; 32] = self.key(&[b"stateless reset", name.as_str().as_bytes()]);
        hmac::Key::new(hmac::HMAC_SHA256, &key)
    }

    /// Like [`DerivedKeys::reset_key`], for the RPC port.
    pub(crate) fn rpc_reset_key(&self, name: &NodeName) -> hmac::Key {
        let key: [u8; 32] = self.key(&[b"rpc stateless reset", name.as_str().as_bytes()]);
        hmac::Key::new(hmac::HMAC_SHA256, &key)
    }

    /// The key of a node's QUIC connection ids.
    pub(crate) fn connection_id_key(&self, name: &NodeName) -> u64 {
        u64::from_le_bytes(self.key(&[b"connection id", name.as_str().as_bytes()]))
    }
}

struct KeyBytes(usize);

impl hkdf::KeyType for KeyBytes {
    fn len(&self) -> usize {
        self.0
    }
}
