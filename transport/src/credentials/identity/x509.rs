//! The fields of certificates and revocation lists that webpki does not expose (RFC 5280).
//!
//! Chains are verified by webpki alone. These fields tie a list to its issuer, and explain errors.

use std::fmt;

use rustls::pki_types::SubjectPublicKeyInfoDer;
use webpki::{ALL_VERIFICATION_ALGS, RawPublicKeyEntity};
use x509_parser::asn1_rs::{BitString, FromDer as _, Oid, ToDer as _};
use x509_parser::certificate::X509CertificateParser;
use x509_parser::nom::Parser as _;
use x509_parser::public_key::PublicKey;
use x509_parser::revocation_list::CertificateRevocationList;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo, X509Name};

/// Maximum number of characters of a distinguished name that an error message shows.
const NAME_CHARS_MAX: usize = 100;
const RSA_BITS_MIN: usize = 2048;

/// Unsupported algorithms and curves that CAs use.
const UNSUPPORTED: [(&str, &str); 9] = [
    ("1.2.840.113549.1.1.4", "RSA with MD5"),
    ("1.2.840.113549.1.1.5", "RSA with SHA-1"),
    ("1.2.840.113549.1.1.10", "RSA-PSS with these parameters"),
    ("1.2.840.10045.4.1", "ECDSA with SHA-1"),
    ("1.2.840.10045.4.3.4", "ECDSA with SHA-512"),
    ("1.3.101.113", "Ed448"),
    ("1.3.132.0.10", "ECDSA secp256k1"),
    ("1.3.132.0.33", "ECDSA P-224"),
    ("1.3.132.0.35", "ECDSA P-521"),
];

/// The envelope of a certificate or a revocation list.
#[derive(Clone, Debug)]
pub(super) struct Signed {
    content: Vec<u8>,
    /// The contents of the AlgorithmIdentifier.
    algorithm: Vec<u8>,
    unsupported: Option<&'static str>,
    signature: Vec<u8>,
}

/// A certificate of any version.
#[derive(Clone, Debug)]
pub(super) struct Certificate {
    pub(super) signed: Signed,
    pub(super) serial: Vec<u8>,
    pub(super) issuer: Name,
    pub(super) subject: Name,
    /// The SubjectPublicKeyInfo.
    pub(super) key: Vec<u8>,
}

/// The attribute values of a distinguished name. Comparison ignores their string type, order and
/// case, which some CAs change between a certificate and its revocation list.
#[derive(Clone, Debug)]
pub(super) struct Name(Vec<String>);

impl Signed {
    fn new(
        content: &[u8],
        algorithm: &AlgorithmIdentifier<'_>,
        signature: &BitString<'_>,
    ) -> Option<Self> {
        let mut id = algorithm.oid().to_der_vec().ok()?;
        if let Some(parameters) = algorithm.parameters() {
            parameters.write_der(&mut id).ok()?;
        }
        Some(Self {
            content: content.into(),
            algorithm: id,
            unsupported: unsupported(algorithm),
            signature: signature.data.to_vec(),
        })
    }

    /// A revocation list, with its issuer and its next update in seconds since 1970.
    pub(super) fn of_crl(der: &[u8]) -> Option<(Self, Name, u64)> {
        let (_, list) = CertificateRevocationList::from_der(der).ok()?;
        let signed = Self::new(
            list.tbs_cert_list.as_ref(),
            &list.signature_algorithm,
            &list.signature_value,
        )?;
        let next_update = list.next_update()?.timestamp().try_into().unwrap_or(0);
        Some((signed, Name::of(list.issuer()), next_update))
    }

    /// Whether the issuer's key made the signature. `None` if the algorithm is unsupported.
    pub(super) fn is_signed_by(&self, issuer: &Certificate) -> Option<bool> {
        let algorithms = ALL_VERIFICATION_ALGS.iter();
        let mut algorithms = algorithms
            .filter(|it| it.signature_alg_id().as_ref() == self.algorithm)
            .peekable();
        algorithms.peek()?;
        let key = SubjectPublicKeyInfoDer::from(&issuer.key[..]);
        let Ok(key) = RawPublicKeyEntity::try_from(&key) else {
            return Some(false);
        };
        Some(algorithms.any(|it| {
            key.verify_signature(*it, &self.content, &self.signature)
                .is_ok()
        }))
    }

    /// The name of an algorithm that [`Signed::is_signed_by`] does not support.
    pub(super) fn algorithm(&self) -> &'static str {
        self.unsupported.unwrap_or("an unknown algorithm")
    }
}

impl Certificate {
    pub(super) fn parse(der: &[u8]) -> Option<Self> {
        let mut parser = X509CertificateParser::new().with_deep_parse_extensions(false);
        let (_, parsed) = parser.parse(der).ok()?;
        Some(Self {
            signed: Signed::new(
                parsed.tbs_certificate.as_ref(),
                &parsed.signature_algorithm,
                &parsed.signature_value,
            )?,
            serial: parsed.raw_serial().into(),
            issuer: Name::of(parsed.issuer()),
            subject: Name::of(parsed.subject()),
            key: parsed.public_key().raw.into(),
        })
    }

    pub(super) fn is_issued_by(&self, issuer: &Self) -> bool {
        self.issuer == issuer.subject && self.signed.is_signed_by(issuer) == Some(true)
    }

    /// The type of the key, if it is known to be unsupported.
    pub(super) fn unsupported_key(&self) -> Option<String> {
        let (_, key) = SubjectPublicKeyInfo::from_der(&self.key).ok()?;
        match key.parsed() {
            Ok(PublicKey::RSA(rsa)) => {
                (rsa.key_size() < RSA_BITS_MIN).then(|| format!("RSA of {} bits", rsa.key_size()))
            }
            _ => unsupported(&key.algorithm).map(Into::into),
        }
    }
}

impl Name {
    fn of(name: &X509Name<'_>) -> Self {
        let values = name
            .iter_attributes()
            .map(|it| String::from_utf8_lossy(it.as_slice()));
        // A BMPString has two bytes for each character.
        Self(values.map(|it| it.replace('\0', "")).collect())
    }

    fn canonical(&self) -> Vec<String> {
        let mut values: Vec<_> = self.0.iter().map(|it| it.to_lowercase()).collect();
        values.sort_unstable();
        values
    }
}

impl PartialEq for Name {
    fn eq(&self, other: &Self) -> bool {
        self.canonical() == other.canonical()
    }
}

/// Quoted, escaped and shortened.
impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text: String = self.0.join(", ").chars().take(NAME_CHARS_MAX).collect();
        write!(f, "{text:?}")
    }
}

/// The name of the algorithm or its curve, if it is known to be unsupported.
fn unsupported(algorithm: &AlgorithmIdentifier<'_>) -> Option<&'static str> {
    let curve = algorithm.parameters().and_then(|it| it.as_oid().ok());
    let ids = [Some(algorithm.oid()), curve.as_ref()].map(|id| id.map(Oid::to_id_string));
    let mut rows = UNSUPPORTED.iter();
    rows.find(|row| ids.contains(&Some(row.0.to_owned())))
        .map(|row| row.1)
}

/// Reads `der` as a certificate and as a revocation list, for [`crate::fuzzing::pem`].
pub(crate) fn fuzz(der: &[u8]) {
    if let Some(certificate) = Certificate::parse(der) {
        assert!(!certificate.subject.to_string().contains(char::is_control));
        certificate.is_issued_by(&certificate);
        certificate.unsupported_key();
    }
    if let Some((_, issuer, _)) = Signed::of_crl(der) {
        assert!(!issuer.to_string().contains(char::is_control));
    }
}
