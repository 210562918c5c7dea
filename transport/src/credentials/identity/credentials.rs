//! One immutable generation of a node's credentials: what it presents, accepts and derives.

use std::sync::Arc;

use convoke_core::NodeName;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, TrustAnchor, UnixTime};
use rustls::sign::CertifiedKey;
use zeroize::Zeroizing;

use super::pki::Pki;
use super::rejection::Rejection;
use super::verify::Trust;
use super::{provider, shared_secret};
use crate::host::runtime::random;
use crate::secret::{DerivedKeys, SECRETS_MAX, Secret};
use crate::security::{CredentialError, Mode};

/// The prefix of an entry that is appended to a CA-issued chain to identify the process. A cloned
/// machine has the same certificate, and must still be told apart from the node itself. Random
/// bytes follow the prefix, and then the node's name, which is used only under a name binding.
const PROCESS_ID: &[u8] = b"convoke process ";
const PROCESS_ID_BYTES: usize = 16;

pub(crate) struct Credentials {
    /// Counts the changes since the node started.
    pub(crate) generation: u64,
    pub(crate) mode: Mode,
    pub(super) own: Arc<CertifiedKey>,
    /// The key of a derived certificate, as PKCS#8. Empty in PKI mode.
    pub(super) derived_key: Zeroizing<Vec<u8>>,
    pub(super) trust: Arc<Trust>,
    /// The authorities of the secrets that this process has authenticated with, the latest first.
    presented: Vec<TrustAnchor<'static>>,
    /// One for each accepted secret, the active one first.
    pub(super) secrets: Vec<DerivedKeys>,
    pub(crate) pki: Option<Pki>,
}

impl Credentials {
    /// Builds credentials that accept `secrets` and `pki`. `mode` selects which of the two the node
    /// presents, so that one must be given. A certificate that has not changed since `previous` is
    /// reused.
    pub(crate) fn new(
        name: &NodeName,
        mode: Mode,
        secrets: &[Secret],
        pki: Option<Pki>,
        previous: Option<&Self>,
    ) -> Result<Self, CredentialError> {
        let failed = |error: &dyn std::fmt::Display| CredentialError::Generate(error.to_string());
        let anchors = anchors(secrets).map_err(|error| failed(&error))?;
        let secrets: Vec<_> = secrets.iter().map(DerivedKeys::from).collect();
        let unchanged = previous.filter(|previous| match (mode, &pki) {
            _ if previous.mode != mode => false,
            (Mode::Pki, Some(pki)) => without_process_id(&previous.own.cert) == pki.chain(),
            _ => previous.trust.secrets.first() == anchors.first(),
        });
        let (own, derived_key) = match (unchanged, mode, &pki) {
            (Some(previous), ..) => (previous.own.clone(), previous.derived_key.clone()),
            (None, Mode::Pki, Some(pki)) => (with_process_id(&pki.own, name), Zeroizing::default()),
            (None, Mode::Pki, None) => return Err(CredentialError::NoPkiFiles),
            (None, Mode::Secret, _) => derive(name, &secrets[0]).map_err(|error| failed(&error))?,
        };
        let earlier = previous.iter().flat_map(|it| &it.presented);
        let earlier = earlier.filter(|anchor| anchors.first() != Some(anchor));
        let presented = anchors.first().into_iter().chain(earlier);
        let presented = presented.take(SECRETS_MAX).cloned().collect();
        let trust = Trust {
            retired: previous.map_or_default(|it| it.retired_after(&anchors)),
            secrets: anchors,
            authorities: pki.as_ref().map(|pki| pki.authorities.clone()),
            algorithms: provider().signature_verification_algorithms,
        };
        Ok(Self {
            generation: previous.map_or(0, |previous| previous.generation + 1),
            mode,
            own,
            derived_key,
            trust: Arc::new(trust),
            presented,
            secrets,
            pki,
        })
    }

    /// The secrets that are retired once the node accepts only `next`.
    ///
    /// A rotation retires a secret that the node has authenticated with, after it has accepted the
    /// successor beside it. A swap in one step or a return to a former secret retires nothing, because
    /// the dropped secret may still be the cluster's.
    fn retired_after(&self, next: &[TrustAnchor<'static>]) -> Vec<TrustAnchor<'static>> {
        let accepted = &self.trust.secrets;
        let is_rotation = next.first().is_some_and(|active| {
            accepted.first() == Some(active)
                || (accepted.contains(active) && !self.presented.contains(active))
        });
        let replaced = accepted.iter();
        let replaced = replaced.filter(|anchor| is_rotation && self.presented.contains(anchor));
        let retired = replaced.chain(&self.trust.retired);
        let retired = retired.filter(|anchor| !next.contains(anchor));
        retired.take(SECRETS_MAX).cloned().collect()
    }

    /// Whether `secrets` would take the node back to a retired secret, and drop all that it accepts.
    pub(crate) fn is_undone_by(&self, secrets: &[Secret]) -> bool {
        let (accepted, retired) = (&self.trust.secrets, &self.trust.retired);
        !accepted.is_empty()
            && !retired.is_empty()
            && anchors(secrets).is_ok_and(|next| {
                next.first().is_some_and(|active| retired.contains(active))
                    && !next.iter().any(|anchor| accepted.contains(anchor))
            })
    }

    /// Verifies a peer's chain. Returns its expiry time in seconds since 1970, or `None` if it
    /// never expires.
    pub(crate) fn verify(&self, chain: &[CertificateDer<'_>]) -> Result<Option<u64>, Rejection> {
        let (leaf, intermediates) = chain.split_first().ok_or(Rejection::Invalid)?;
        self.trust.verify(leaf, intermediates, UnixTime::now())
    }

    /// Whether the node accepts more than one secret, or certificates from a CA.
    pub(crate) fn accepts_others(&self) -> bool {
        self.secrets.len() > 1 || self.pki.is_some()
    }

    /// Whether both present the same certificate.
    pub(crate) fn presents_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.own, &other.own)
    }

    /// One key for each accepted secret and CA. Every peer that accepts this node can derive the
    /// first key.
    pub(crate) fn shared_keys(&self, purpose: &str) -> Vec<Zeroizing<[u8; 32]>> {
        let of_secrets = self.secrets.iter().map(|keys| keys.for_purpose(purpose));
        let of_authorities = self.pki.iter().flat_map(Pki::public_keys);
        let of_authorities = of_authorities.map(|keys| keys.for_purpose(purpose));
        match self.mode {
            Mode::Secret => of_secrets.chain(of_authorities).collect(),
            Mode::Pki => of_authorities.chain(of_secrets).collect(),
        }
    }

    /// The fingerprint of the active secret, or in PKI mode of the node's CA.
    pub(super) fn fingerprint(&self) -> String {
        match (self.mode, &self.pki) {
            (Mode::Pki, Some(pki)) => pki.status().authority,
            _ => self.secrets[0].fingerprint(),
        }
    }
}

fn anchors(secrets: &[Secret]) -> Result<Vec<TrustAnchor<'static>>, Box<dyn std::error::Error>> {
    let anchor = |secret| {
        let (_, root) = shared_secret::authority(&DerivedKeys::from(secret))?;
        Ok(webpki::anchor_from_trusted_cert(&root)?.to_owned())
    };
    secrets.iter().map(anchor).collect()
}

type Derived = (Arc<CertifiedKey>, Zeroizing<Vec<u8>>);

fn derive(name: &NodeName, secret: &DerivedKeys) -> Result<Derived, Box<dyn std::error::Error>> {
    let (issuer, _) = shared_secret::authority(secret)?;
    let (certificate, key) = shared_secret::certificate(name, &issuer)?;
    let key = Zeroizing::new(key.serialize_der());
    let der = PrivatePkcs8KeyDer::from(key.to_vec());
    let own = CertifiedKey::from_der(vec![certificate], der.into(), &provider())?;
    Ok((Arc::new(own), key))
}

fn with_process_id(own: &CertifiedKey, name: &NodeName) -> Arc<CertifiedKey> {
    let (mut own, id) = (own.clone(), random::<PROCESS_ID_BYTES>());
    own.cert
        .push([PROCESS_ID, &id, name.as_str().as_bytes()].concat().into());
    Arc::new(own)
}

/// The node name that a peer claims in the last entry of its chain. The peer's handshake signature
/// covers the name, but no CA has signed it.
pub(super) fn claimed_name(chain: &[CertificateDer<'_>]) -> Option<NodeName> {
    let name = chain
        .last()?
        .strip_prefix(PROCESS_ID)?
        .get(PROCESS_ID_BYTES..)?;
    std::str::from_utf8(name).ok()?.parse().ok()
}

pub(super) fn without_process_id<'a, 'b>(
    chain: &'a [CertificateDer<'b>],
) -> &'a [CertificateDer<'b>] {
    match chain {
        [rest @ .., last] if last.starts_with(PROCESS_ID) => rest,
        _ => chain,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rotation_retires_a_secret() {
        let name = "a@h".parse().unwrap();
        let secrets = [(); 3].map(|()| Secret::generate());
        // Each word is the content of the secret file, and each digit a secret.
        for (files, retired) in [
            ("0 01 10 1", "0"),
            ("0 01 1", "0"),
            ("0 01 10 1 12 21 2", "01"),
            ("0 01 10 1 2", "0"),
            ("0 01 10 1 10 01 0", "1"),
            ("0 1", ""),
            ("0 01 0", ""),
            ("0 01 10 0", ""),
        ] {
            let mut credentials = None;
            for file in files.split(' ') {
                let held = file.bytes().map(|n| secrets[usize::from(n - b'0')].clone());
                let held: Vec<_> = held.collect();
                let next = Credentials::new(&name, Mode::Secret, &held, None, credentials.as_ref());
                credentials = Some(next.unwrap());
            }
            let credentials = credentials.unwrap();
            let found = (0..3).filter(|&n| credentials.is_undone_by(&secrets[n..=n]));
            let found: String = found.map(|n| n.to_string()).collect();
            assert_eq!(found, retired, "{files}");
        }
    }
}
