//! Binds a TCP connection to a gossip connection between the same two processes.
//!
//! A proof also covers the observer's TCP source address, so it is invalid if the connection passes
//! through a proxy. Otherwise a proxy that stops would look like a crash of the member.

use std::net::SocketAddr;

use convoke_core::NodeId;
use ring::hmac;

use crate::links::quic::link::Link;

const LABEL: &[u8] = b"EXPORTER-convoke-hints/1";

pub(super) type Proof = [u8; 32];

/// Who sends a proof.
#[derive(Clone, Copy)]
pub(super) enum Role {
    Observer,
    Member,
}

/// The secret of one observer on one gossip connection, for one TCP source address.
pub(super) struct Key(hmac::Key);

impl Key {
    pub(super) fn of(link: &Link, observer: NodeId, source: SocketAddr) -> Option<Self> {
        let context = format!(
            "{} {} {}",
            observer.0,
            source.ip().to_canonical(),
            source.port()
        );
        let secret = link.export(LABEL, context.as_bytes())?;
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
