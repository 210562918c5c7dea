//! Binds a TCP connection to a gossip connection between the same two processes.

use convoke_core::NodeId;
use ring::hmac;

use crate::quic::link::Link;

const LABEL: &[u8] = b"EXPORTER-convoke-hints/1";

pub(super) type Proof = [u8; 32];

/// Who sends a proof.
#[derive(Clone, Copy)]
pub(super) enum Role {
    Observer,
    Member,
}

/// The secret of one observer on one gossip connection.
pub(super) struct Key(hmac::Key);

impl Key {
    pub(super) fn of(link: &Link, observer: NodeId) -> Option<Self> {
        let secret = link.export(LABEL, &observer.0.to_le_bytes())?;
        Some(Self(hmac::Key::new(hmac::HMAC_SHA256, &secret)))
    }

    pub(super) fn prove(&self, role: Role) -> Proof {
        let tag = hmac::sign(&self.0, &[role as u8]);
        tag.as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    pub(super) fn accepts(&self, role: Role, proof: &Proof) -> bool {
        hmac::verify(&self.0, &[role as u8], proof).is_ok()
    }
}
