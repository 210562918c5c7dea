//! The fields of certificates and revocation lists that webpki does not expose (RFC 5280).
//!
//! Chains are verified by webpki alone. These fields tie a list to its issuer, and explain errors.

use std::fmt;

use rustls::pki_types::SubjectPublicKeyInfoDer;
use webpki::{ALL_VERIFICATION_ALGS, RawPublicKeyEntity};
use yasna::{parse_ber, parse_der};

/// Maximum number of characters of a distinguished name that an error message shows.
const NAME_CHARS_MAX: usize = 100;
const RSA: &[u64] = &[1, 2, 840, 113_549, 1, 1, 1];
const RSA_BITS_MIN: usize = 2048;

/// Unsupported algorithms and curves that CAs use.
const UNSUPPORTED: [(&[u64], &str); 9] = [
    (&[1, 2, 840, 113_549, 1, 1, 4], "RSA with MD5"),
    (&[1, 2, 840, 113_549, 1, 1, 5], "RSA with SHA-1"),
    (
        &[1, 2, 840, 113_549, 1, 1, 10],
        "RSA-PSS with these parameters",
    ),
    (&[1, 2, 840, 10045, 4, 1], "ECDSA with SHA-1"),
    (&[1, 2, 840, 10045, 4, 3, 4], "ECDSA with SHA-512"),
    (&[1, 3, 101, 113], "Ed448"),
    (&[1, 3, 132, 0, 10], "ECDSA secp256k1"),
    (&[1, 3, 132, 0, 33], "ECDSA P-224"),
    (&[1, 3, 132, 0, 35], "ECDSA P-521"),
];

/// The envelope of a certificate or a revocation list. Each field is in DER.
#[derive(Clone, Debug)]
pub(super) struct Signed {
    content: Vec<u8>,
    algorithm: Vec<u8>,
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
    pub(super) fn parse(der: &[u8]) -> Option<Self> {
        let [content, algorithm, signature]: [Vec<u8>; 3] = elements(der)?.try_into().ok()?;
        Some(Self {
            content,
            algorithm,
            signature,
        })
    }

    /// Whether the issuer's key made the signature. `None` if the algorithm is unsupported.
    pub(super) fn is_signed_by(&self, issuer: &Certificate) -> Option<bool> {
        let (id, bits) = (value(&self.algorithm)?, value(&self.signature)?);
        let algorithms = ALL_VERIFICATION_ALGS.iter();
        let mut algorithms = algorithms
            .filter(|it| it.signature_alg_id().as_ref() == id)
            .peekable();
        algorithms.peek()?;
        let key = SubjectPublicKeyInfoDer::from(&issuer.key[..]);
        let (Ok(key), [0, signature @ ..]) = (RawPublicKeyEntity::try_from(&key), &bits[..]) else {
            return Some(false);
        };
        Some(algorithms.any(|it| key.verify_signature(*it, &self.content, signature).is_ok()))
    }

    /// The name of an algorithm that [`Signed::is_signed_by`] does not support.
    pub(super) fn algorithm(&self) -> &'static str {
        unsupported(&self.algorithm).unwrap_or("an unknown algorithm")
    }

    /// The issuer of a version 2 revocation list, and its next update in seconds since 1970.
    pub(super) fn crl_header(&self) -> Option<(Name, u64)> {
        let fields = elements(&self.content)?;
        let [_version, _algorithm, issuer, _this_update, next_update, ..] = &fields[..] else {
            return None;
        };
        let time = parse_der(next_update, |it| Ok(*it.read_utctime()?.datetime())).or_else(|_| {
            parse_der(next_update, |it| {
                Ok(*it.read_generalized_time()?.datetime())
            })
        });
        let seconds = time.ok()?.unix_timestamp().try_into().unwrap_or(0);
        Some((Name::parse(issuer)?, seconds))
    }
}

impl Certificate {
    pub(super) fn parse(der: &[u8]) -> Option<Self> {
        let signed = Signed::parse(der)?;
        let fields = elements(&signed.content)?;
        // Skip the version field, which has the tag [0]. A version 1 certificate omits it.
        let fields = &fields[usize::from(fields.first()?.starts_with(&[0xa0]))..];
        let [serial, _algorithm, issuer, _validity, subject, key, ..] = fields else {
            return None;
        };
        Some(Self {
            serial: value(serial)?,
            issuer: Name::parse(issuer)?,
            subject: Name::parse(subject)?,
            key: key.clone(),
            signed,
        })
    }

    pub(super) fn is_issued_by(&self, issuer: &Self) -> bool {
        self.issuer == issuer.subject && self.signed.is_signed_by(issuer) == Some(true)
    }

    /// The type of the key, if it is known to be unsupported.
    pub(super) fn unsupported_key(&self) -> Option<String> {
        let [algorithm, bits]: [Vec<u8>; 2] = elements(&self.key)?.try_into().ok()?;
        if !identifiers(&algorithm).iter().any(|id| id == RSA) {
            return unsupported(&algorithm).map(Into::into);
        }
        let modulus = value(elements(value(&bits)?.get(1..)?)?.first()?)?;
        let bits = 8 * modulus.iter().skip_while(|byte| **byte == 0).count();
        (bits < RSA_BITS_MIN).then(|| format!("RSA of {bits} bits"))
    }
}

impl Name {
    fn parse(der: &[u8]) -> Option<Self> {
        let mut values = Vec::new();
        for set in elements(der)? {
            // Parse as BER: DER requires a sorted set, and not every CA sorts it.
            for attribute in parse_ber(&set, |it| it.collect_set_of(|it| it.read_der())).ok()? {
                let text = value(elements(&attribute)?.last()?)?;
                // Drop zero bytes, because a BMPString has two bytes for each character.
                values.push(String::from_utf8_lossy(&text).replace('\0', ""));
            }
        }
        Some(Self(values))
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

/// The elements of a sequence, each in DER.
fn elements(der: &[u8]) -> Option<Vec<Vec<u8>>> {
    parse_der(der, |it| it.collect_sequence_of(|it| it.read_der())).ok()
}

/// An element without its tag and length.
fn value(der: &[u8]) -> Option<Vec<u8>> {
    parse_der(der, |it| Ok(it.read_tagged_der()?.value().to_vec())).ok()
}

/// The algorithm and any curve of an AlgorithmIdentifier.
fn identifiers(algorithm: &[u8]) -> Vec<Vec<u64>> {
    let read = |der: Vec<u8>| parse_der(&der, |it| Ok(it.read_oid()?.components().clone())).ok();
    let elements = elements(algorithm).into_iter().flatten();
    elements.filter_map(read).collect()
}

fn unsupported(algorithm: &[u8]) -> Option<&'static str> {
    let ids = identifiers(algorithm);
    let known = UNSUPPORTED
        .iter()
        .find(|row| ids.iter().any(|id| id == row.0));
    known.map(|row| row.1)
}

/// Reads `der` as a certificate and as a revocation list, for [`crate::fuzzing::pem`].
pub(crate) fn fuzz(der: &[u8]) {
    if let Some(certificate) = Certificate::parse(der) {
        assert!(!certificate.subject.to_string().contains(char::is_control));
        certificate.is_issued_by(&certificate);
        certificate.unsupported_key();
    }
    if let Some((issuer, _)) = Signed::parse(der).and_then(|it| it.crl_header()) {
        assert!(!issuer.to_string().contains(char::is_control));
    }
}
