//! The PEM files (RFC 7468) of every certificate, key and revocation list that Convoke loads.
//!
//! The `pem` crate parses the blocks, but passes over anything that it does not recognize as one. A skipped
//! revocation list would keep a revoked node in the cluster, so this module refuses a file with the remains
//! of a block. Errors never quote the input, which may hold a key.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use pem::{EncodeConfig, LineEnding};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use zeroize::Zeroizing;

const FILE_BYTES_MAX: u64 = 16 << 20;
const LABEL_BYTES_MAX: usize = 40;
const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
/// A line with this many base64 characters is data, not a remark. Tools wrap at 64 or 76.
const DATA_LINE_BYTES_MIN: usize = 60;

/// The blocks of a PEM file, in order.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem(pub Vec<Block>);

/// One decoded block.
#[derive(Clone, PartialEq, Eq)]
pub struct Block {
    /// The words after `BEGIN`, in printable ASCII.
    pub label: String,
    /// The line of `BEGIN`, counted from 1.
    pub line: usize,
    /// The content.
    pub der: Zeroizing<Vec<u8>>,
}

/// What a block holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An X.509 certificate.
    Certificate,
    /// A certificate revocation list.
    Crl,
    /// An unencrypted private key.
    Key,
    /// The curve parameters that `openssl ecparam` writes before a key. They are not needed, because
    /// the key names its curve too.
    Parameters,
    /// Anything else.
    Other,
}

/// Why a file is unusable. Each message is meant to be printed after the file's name. The numbers
/// in the variants are line numbers.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum PemError {
    #[error("{0}: check the path and its permissions")]
    Io(#[from] io::Error),
    #[error("expected a regular file of at most 16 MiB")]
    NotRegular,
    #[error(
        "line {0} has binary data, such as DER or PKCS#12: convert it to PEM, as with `openssl x509 -inform DER` or `openssl crl -inform DER`"
    )]
    Binary(usize),
    #[error(
        "line {0} belongs to no block: restore the `-----BEGIN` line before it, or decode the file if all of it is base64"
    )]
    Unmarked(usize),
    #[error("the block at line {0} is damaged or incomplete: copy the file again")]
    Damaged(usize),
    #[error(
        "the block at line {0} has `\\n` in place of line breaks: extract it from JSON with `jq -r`"
    )]
    Escaped(usize),
    #[error("the key at line {0} is encrypted: decrypt it with `openssl pkey`")]
    Encrypted(usize),
    #[error("it has no `BEGIN {0}` block: use the right file, in PEM format")]
    Empty(&'static str),
    #[error(
        "it has no `BEGIN {wanted}` block, but `BEGIN {found}`: {}",
        remedy(found)
    )]
    OtherKind { wanted: &'static str, found: String },
}

impl Pem {
    /// Reads and parses a regular file of at most 16 MiB. Uses blocking I/O.
    ///
    /// # Errors
    /// If the file cannot be read, or [`Pem::parse`] fails.
    pub fn read(path: &Path) -> Result<Self, PemError> {
        let mut bytes = Zeroizing::new(Vec::new());
        Self::read_unparsed(path, &mut bytes)?;
        Self::parse(&bytes)
    }

    /// The first step of [`Pem::read`], which appends the file to `bytes`.
    #[doc(hidden)]
    pub fn read_unparsed(path: &Path, bytes: &mut Vec<u8>) -> Result<(), PemError> {
        // Opening a pipe would wait for a writer.
        let metadata = fs::metadata(path)?;
        if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
            return Err(PemError::NotRegular);
        }
        // A buffer that grew would leave copies of a key behind.
        bytes.reserve(metadata.len() as usize + 1);
        File::open(path)?.take(FILE_BYTES_MAX).read_to_end(bytes)?;
        Ok(())
    }

    /// Parses UTF-8 or UTF-16 text in linear time. A line that starts with `#` is a comment.
    ///
    /// # Errors
    /// If any block is damaged, or there is data outside the blocks.
    pub fn parse(input: &[u8]) -> Result<Self, PemError> {
        let text = without_comments(input)?;
        let starts = text.match_indices(BEGIN).map(|(at, _)| at);
        let bounds: Vec<_> = [0].into_iter().chain(starts).chain([text.len()]).collect();
        let mut blocks = Vec::new();
        let mut line = 1;
        for bound in bounds.windows(2) {
            let part = &text[bound[0]..bound[1]];
            let mut outside = 0;
            if part.starts_with(BEGIN) {
                blocks.push(Block::parse(part, line)?);
                outside = part.find(END).map_or(0, |at| at + END.len());
            }
            let is_remnant = |text: &str| text.contains(END) || text.split('\r').any(is_data);
            if let Some(index) = part[outside..].lines().position(is_remnant) {
                let first = line + part[..outside].matches('\n').count();
                return Err(PemError::Unmarked(first + index));
            }
            line += part.matches('\n').count();
        }
        let last = text.rsplit(['\n', '\r']).next().unwrap_or_default();
        if !last.is_empty() && BEGIN.starts_with(last) {
            return Err(PemError::Damaged(line));
        }
        Ok(Self(blocks))
    }

    /// The blocks of one kind.
    pub fn of(&self, kind: Kind) -> impl Iterator<Item = &Block> {
        self.0.iter().filter(move |block| block.kind() == kind)
    }

    /// Like [`Pem::of`], but requires at least one block.
    ///
    /// # Errors
    /// If there is no block of this kind. The error names what the file has instead.
    pub fn require(&self, kind: Kind) -> Result<Vec<&Block>, PemError> {
        let wanted = match kind {
            Kind::Crl => "X509 CRL",
            Kind::Key => "PRIVATE KEY",
            _ => "CERTIFICATE",
        };
        let blocks: Vec<_> = self.of(kind).collect();
        match self.of(Kind::Other).chain(&self.0).next() {
            None => Err(PemError::Empty(wanted)),
            Some(other) if blocks.is_empty() => Err(PemError::OtherKind {
                wanted,
                found: other.label.clone(),
            }),
            Some(_) => Ok(blocks),
        }
    }

    /// All certificates.
    ///
    /// # Errors
    /// If there is none.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, PemError> {
        let blocks = self.require(Kind::Certificate)?.into_iter();
        Ok(blocks.map(|block| block.der.to_vec().into()).collect())
    }

    /// The first private key.
    ///
    /// # Errors
    /// If there is no unencrypted one.
    pub fn key(&self) -> Result<PrivateKeyDer<'static>, PemError> {
        let block = self.require(Kind::Key)?[0];
        let der = block.der.to_vec();
        Ok(match block.label.as_str() {
            "RSA PRIVATE KEY" => PrivateKeyDer::Pkcs1(der.into()),
            "EC PRIVATE KEY" => PrivateKeyDer::Sec1(der.into()),
            _ => PrivateKeyDer::Pkcs8(der.into()),
        })
    }

    /// The blocks in the strict form that every other reader accepts.
    pub fn to_text(&self) -> Zeroizing<String> {
        let block = |it: &Block| pem::Pem::new(&it.label, it.der.to_vec());
        let form = EncodeConfig::new().set_line_ending(LineEnding::LF);
        let blocks = self.0.iter().map(|it| pem::encode_config(&block(it), form));
        Zeroizing::new(blocks.collect())
    }
}

impl Block {
    /// The kind of content, according to the label.
    pub fn kind(&self) -> Kind {
        match self.label.as_str() {
            "CERTIFICATE" | "X509 CERTIFICATE" => Kind::Certificate,
            "X509 CRL" => Kind::Crl,
            "PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY" => Kind::Key,
            "EC PARAMETERS" => Kind::Parameters,
            _ => Kind::Other,
        }
    }

    /// A warning that this block is not used, with advice on what to do.
    pub fn unused(&self) -> String {
        let Self { label, line, .. } = self;
        let remedy = conversion(label).unwrap_or("move it to the right file, or remove it");
        format!("the {label} block at line {line} is not used: {remedy}")
    }

    /// Parses the block at the start of `text`.
    fn parse(text: &str, line: usize) -> Result<Self, PemError> {
        let (body, _) = text.split_once(END).ok_or(PemError::Damaged(line))?;
        if body.contains("4,ENCRYPTED") {
            return Err(PemError::Encrypted(line));
        }
        if body.contains("\\n") {
            return Err(PemError::Escaped(line));
        }
        // The parser would take the lines before an empty one for headers.
        let one_line = Zeroizing::new(text.replace(['\r', '\n'], " "));
        let parsed = pem::parse(&*one_line).map_err(|_| PemError::Damaged(line))?;
        let block = Self {
            label: parsed.tag().to_owned(),
            line,
            der: Zeroizing::new(parsed.into_contents()),
        };
        let is_printable = block.label.len() <= LABEL_BYTES_MAX
            && block
                .label
                .bytes()
                .all(|byte| (b' '..=b'~').contains(&byte));
        // A block with a missing line is still valid base64, so check the length that the DER declares.
        let is_whole = matches!(block.kind(), Kind::Parameters | Kind::Other)
            || sequence_length(&block.der) == Some(block.der.len());
        (is_printable && is_whole)
            .then_some(block)
            .ok_or(PemError::Damaged(line))
    }
}

/// The text with its comment lines emptied. Only ASCII matters, so UTF-16
/// just loses its zero bytes. That also reads a file to which Windows PowerShell has appended.
fn without_comments(input: &[u8]) -> Result<Zeroizing<String>, PemError> {
    let decoded = Zeroizing::new(String::from_utf8_lossy(input).into_owned());
    // Ctrl-Z is allowed, because the `copy` command of Windows appends it when it concatenates files.
    let is_binary =
        |c: char| c.is_ascii_control() && !c.is_whitespace() && !matches!(c, '\0' | '\x1a');
    if let Some(at) = decoded.find(is_binary).or_else(|| decoded.find("\0\0\0")) {
        return Err(PemError::Binary(decoded[..at].matches('\n').count() + 1));
    }
    let narrow = Zeroizing::new(decoded.replace('\0', ""));
    let lines = narrow.split_inclusive(['\n', '\r']).map(|line| {
        let is_comment = line.chars().find(char::is_ascii_graphic) == Some('#');
        if is_comment {
            &line[line.trim_end_matches('\n').len()..]
        } else {
            line
        }
    });
    Ok(Zeroizing::new(lines.collect()))
}

/// Whether the line looks like base64 data. It must have both upper-case and lower-case letters, so
/// that a hash or a row of `=` is not taken for base64.
fn is_data(line: &str) -> bool {
    let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/".contains(byte);
    let mut runs = line.trim().as_bytes().split(|byte| !is_base64(byte));
    runs.next().is_some_and(|data| {
        data.len() >= DATA_LINE_BYTES_MIN
            && data.iter().any(u8::is_ascii_lowercase)
            && data.iter().any(u8::is_ascii_uppercase)
    })
}

/// The length that a DER sequence declares, with its header.
fn sequence_length(der: &[u8]) -> Option<usize> {
    match *der {
        [0x30, short @ 0..=0x7f, ..] => Some(2 + usize::from(short)),
        [0x30, long @ 0x81..=0x83, ..] => {
            let digits = der.get(2..2 + usize::from(long - 0x80))?;
            let length = digits.iter().fold(0, |sum, it| sum << 8 | usize::from(*it));
            Some(2 + digits.len() + length)
        }
        _ => None,
    }
}

fn remedy(label: &str) -> &'static str {
    conversion(label).unwrap_or("use the right file")
}

/// What to do with a format that is often mistaken for a supported one.
fn conversion(label: &str) -> Option<&'static str> {
    Some(match label {
        "ENCRYPTED PRIVATE KEY" => "it is encrypted, so decrypt it with `openssl pkey`",
        "OPENSSH PRIVATE KEY" => "convert it with `ssh-keygen -p -m PKCS8`",
        "TRUSTED CERTIFICATE" => "convert it with `openssl x509`",
        "PKCS7" => "convert it with `openssl pkcs7 -print_certs`",
        "CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST" => {
            "use the certificate that the CA issues for this request"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    /// A block whose content is a sequence of 100 bytes of `fill`.
    fn block(label: &str, fill: u8) -> String {
        let der = [&[0x30, 100][..], &[fill; 100]].concat().into();
        let (label, line) = (label.into(), 1);
        Pem(vec![Block { label, line, der }]).to_text().to_string()
    }

    fn fills(input: &[u8]) -> Result<Vec<u8>, String> {
        let pem = Pem::parse(input).map_err(|error| error.to_string())?;
        Ok(pem.0.iter().map(|block| block.der[2]).collect())
    }

    #[test]
    fn every_pair_of_forms_gives_both_blocks() {
        let forms: [fn(String) -> Vec<u8>; 14] = [
            String::into_bytes,
            |it| it.trim_end().into(),
            |it| format!("\u{feff}{it}").into(),
            |it| format!("{it}\x1a").into(),
            |it| it.replace('\n', "\r\n").into(),
            |it| it.replace('\n', "\r").into(),
            |it| it.replace('\n', "\n\n").into(),
            |it| [b"subject=Z\xfcrich\n", it.as_bytes()].concat(),
            |it| it.replace('\n', " ").into(),
            |it| format!("  {}", it.replace('\n', " \n\t")).into(),
            |it| {
                format!(
                    "Bag Attributes\nsubject=CN = Zürich\n{}\n{it}",
                    "=".repeat(70)
                )
                .into()
            },
            |it| format!("# BEGIN MANAGED BLOCK\n{it}# END MANAGED BLOCK\n").into(),
            |it| {
                Vec::from_iter(
                    format!("\u{feff}{it}")
                        .encode_utf16()
                        .flat_map(u16::to_le_bytes),
                )
            },
            |it| {
                Vec::from_iter(
                    format!("\u{feff}{it}")
                        .encode_utf16()
                        .flat_map(u16::to_be_bytes),
                )
            },
        ];
        for (a, first) in forms.iter().enumerate() {
            for (b, second) in forms.iter().enumerate() {
                let file = [first(block("X509 CRL", 1)), second(block("X509 CRL", 2))].concat();
                assert_eq!(fills(&file), Ok(vec![1, 2]), "forms {a} and {b}");
            }
        }
    }

    #[test]
    fn damage_after_a_valid_block_is_reported_with_its_line() {
        let (valid, next) = (block("CERTIFICATE", 1), block("CERTIFICATE", 106));
        let without =
            |line| next.replacen(&format!("{}\n", next.lines().nth(line).unwrap()), "", 1);
        let header = "-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n";
        for (damage, cause) in [
            (without(0), "line 6 belongs to no block"),
            (without(2), "line 6 is damaged"),
            (next[..8].into(), "line 6 is damaged"),
            (without(4), "line 6 is damaged"),
            (without(4) + &valid, "line 6 is damaged"),
            (
                next.replace("END CERTIFICATE", "END X509 CRL"),
                "line 6 is damaged",
            ),
            (
                next.replace("CERTIFICATE", "\x1b[2J"),
                "line 6 has binary data",
            ),
            (next.replace("CERTIFICATE", "\u{202e}"), "line 6 is damaged"),
            (next.replace("-----", "----"), "line 7 belongs to no block"),
            (
                STANDARD.encode(b"0d".repeat(50)),
                "line 6 belongs to no block",
            ),
            (
                next.replace("-----", "\u{2014}\u{2013}"),
                "line 7 belongs to no block",
            ),
            (
                format!("# no final newline{next}"),
                "line 7 belongs to no block",
            ),
            (STANDARD.encode(&next), "line 6 belongs to no block"),
            (next.replace('\n', "\\n"), "line 6 has `\\n`"),
            (next.replacen("-----\n", header, 1), "line 6 is encrypted"),
            ("0\x03\x02\x01\x01".into(), "line 6 has binary data"),
            ("\0".repeat(512), "line 6 has binary data"),
        ] {
            let error = fills(format!("{valid}{damage}").as_bytes()).unwrap_err();
            assert!(error.contains(cause), "{damage:?}: {error}");
        }
    }

    #[test]
    fn a_block_that_is_commented_out_does_not_count() {
        let comment = |line| format!("# {line}\n");
        let disabled: String = block("CERTIFICATE", 1).lines().map(comment).collect();
        let file = disabled + &block("CERTIFICATE", 2);
        assert_eq!(fills(file.as_bytes()), Ok(vec![2]));
    }

    #[test]
    fn a_missing_kind_is_reported_with_what_the_file_has() {
        for (file, cause) in [
            (String::new(), "no `BEGIN PRIVATE KEY` block: use"),
            (block("PUBLIC KEY", 1), "but `BEGIN PUBLIC KEY`"),
            (
                block("CERTIFICATE", 1) + &block("ENCRYPTED PRIVATE KEY", 1),
                "decrypt",
            ),
        ] {
            let error = Pem::parse(file.as_bytes()).unwrap().key().unwrap_err();
            assert!(error.to_string().contains(cause), "{error}");
        }
    }
}
