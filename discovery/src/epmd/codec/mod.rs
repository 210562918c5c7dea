//! Encoding and decoding of EPMD messages.
//!
//! Integers are big-endian. A request is a 16-bit length followed by that many bytes, the first of
//! which is the request type. A response has no length prefix: it is self-delimiting, or ends when
//! the connection closes.

use std::fmt;

/// The longest node name, in bytes: 255 characters of up to four bytes, as in Erlang's `epmd`.
pub const NAME_BYTES_MAX: usize = 255 * 4;
/// The largest request that the server reads, in bytes. It fits a registration with the longest
/// name and some extra data.
pub const REQUEST_BYTES_MAX: usize = 2048;
/// The largest lookup response that the client reads, in bytes.
pub const FOUND_BYTES_MAX: usize = 4096;
/// The largest list of names that the client reads, in bytes.
pub const NAMES_BYTES_MAX: usize = 64 << 10;

const REGISTER: u8 = 120;
const REGISTERED: u8 = 121;
const REGISTERED_LONG: u8 = 118;
const LOOK_UP: u8 = 122;
const FOUND: u8 = 119;
const NAMES: u8 = 110;
const KILL: u8 = 107;
/// The response that refuses a [`Request::Kill`].
pub const KILL_DENIED: &[u8] = b"NO";

/// The first version of the Erlang distribution protocol with a 32-bit creation number.
const LONG_CREATION: u16 = 6;

/// A node's registration record.
#[derive(Clone, PartialEq, Eq)]
pub struct Entry {
    /// The part of the node's name before the `@`.
    pub name: String,
    /// The port that the node listens on.
    pub port: u16,
    /// The node type: 77 for a normal node, 72 for a hidden one.
    pub kind: u8,
    /// The transport protocol. Convoke uses 0 (TCP over IPv4), because QUIC has no assigned value.
    pub protocol: u8,
    /// The highest version of the Erlang distribution protocol that the node supports.
    pub highest: u16,
    /// The lowest version of the Erlang distribution protocol that the node supports.
    pub lowest: u16,
    /// Opaque extra data. Convoke sends none.
    pub extra: Vec<u8>,
}

impl Entry {
    /// The record of a Convoke node: a normal node with versions 5 to 6 and no extra data.
    pub fn of(name: &str, port: u16) -> Self {
        Self {
            name: name.to_owned(),
            port,
            kind: 77,
            protocol: 0,
            highest: 6,
            lowest: 5,
            extra: Vec::new(),
        }
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at port {}", self.name, self.port)
    }
}

/// A request to an `epmd`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Registers a node for as long as the connection stays open (`ALIVE2_REQ`).
    Register(Entry),
    /// Asks for the record of the node with this name (`PORT_PLEASE2_REQ`).
    LookUp(String),
    /// Asks for all registered names (`NAMES_REQ`).
    Names,
    /// Asks the server to exit (`KILL_REQ`). [`Server`](super::Server) always refuses.
    Kill,
}

/// Why a message could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// The input ends early, and more bytes may complete the message.
    Incomplete,
    /// The input is invalid, for the given reason.
    #[doc(alias("invalid", "malformed"))]
    Strange(&'static str),
}

/// The response to a [`Request::Register`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registered {
    /// Whether the server accepted the registration.
    #[doc(alias = "accepted")]
    pub taken_in: bool,
    /// A number that distinguishes this registration from the previous one of the same name.
    pub creation: u32,
}

impl Request {
    /// Encodes the request, including its length prefix.
    ///
    /// # Panics
    /// If the request is longer than 65,535 bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut body = Vec::new();
        match self {
            Self::Register(entry) => {
                body.push(REGISTER);
                put_entry(&mut body, entry);
            }
            Self::LookUp(name) => {
                body.push(LOOK_UP);
                body.extend_from_slice(name.as_bytes());
            }
            Self::Names => body.push(NAMES),
            Self::Kill => body.push(KILL),
        }
        let length =
            u16::try_from(body.len()).expect("names are short: checked when they are made");
        [&length.to_be_bytes(), body.as_slice()].concat()
    }

    /// Decodes a complete request, without its length prefix.
    ///
    /// # Errors
    /// [`DecodeError::Strange`] if the request is invalid, truncated or of an unknown type.
    pub fn decode(body: &[u8]) -> Result<Self, DecodeError> {
        let strange = DecodeError::Strange;
        match body {
            [REGISTER, rest @ ..] => match entry(&mut Reader(rest)) {
                Err(DecodeError::Incomplete) => Err(strange("truncated registration")),
                Ok(entry) if entry.port == 0 => Err(strange("registration without a port")),
                read => read.map(Self::Register),
            },
            [LOOK_UP, rest @ ..] => Ok(Self::LookUp(name(rest)?)),
            [NAMES] => Ok(Self::Names),
            [KILL] => Ok(Self::Kill),
            _ => Err(strange("unknown request type")),
        }
    }
}

impl Registered {
    /// Encodes the response for a node whose [`Entry::highest`] is `highest`. From version 6, the
    /// creation number has 32 bits; for older nodes it is reduced to the range 1 to 3.
    pub fn encode(self, highest: u16) -> Vec<u8> {
        let result = u8::from(!self.taken_in);
        if highest >= LONG_CREATION {
            let creation = self.creation.to_be_bytes();
            return [&[REGISTERED_LONG, result], creation.as_slice()].concat();
        }
        // Erlang's `epmd` gives older nodes a two-bit creation number.
        let creation = (self.creation % 3 + 1) as u16;
        [&[REGISTERED, result], creation.to_be_bytes().as_slice()].concat()
    }

    /// Decodes the response to a registration.
    ///
    /// # Errors
    /// If the input is incomplete or is not such a response.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader(bytes);
        let kind = reader.u8()?;
        if ![REGISTERED, REGISTERED_LONG].contains(&kind) {
            return Err(DecodeError::Strange("expected a registration response"));
        }
        let taken_in = reader.u8()? == 0;
        let creation = match kind {
            REGISTERED_LONG => reader.u32()?,
            _ => u32::from(reader.u16()?),
        };
        Ok(Self { taken_in, creation })
    }
}

/// Encodes the response to a [`Request::LookUp`]; `None` means that the node is not registered.
///
/// # Panics
/// If the entry's name or extra data is longer than 65,535 bytes.
pub fn encode_found(found: Option<&Entry>) -> Vec<u8> {
    match found {
        None => vec![FOUND, 1],
        Some(entry) => {
            let mut bytes = vec![FOUND, 0];
            put_entry(&mut bytes, entry);
            bytes
        }
    }
}

/// Decodes the response to a [`Request::LookUp`]. Returns `None` if the node is not registered.
///
/// # Errors
/// If the input is incomplete or invalid.
pub fn decode_found(bytes: &[u8]) -> Result<Option<Entry>, DecodeError> {
    let mut reader = Reader(bytes);
    if reader.u8()? != FOUND {
        return Err(DecodeError::Strange("expected a port lookup response"));
    }
    match (reader.u8()?, reader.0) {
        (0, _) => {}
        (_, []) => return Ok(None),
        _ => return Err(DecodeError::Strange("trailing bytes after the response")),
    }
    let entry = entry(&mut reader)?;
    if entry.port == 0 {
        return Err(DecodeError::Strange("node entry without a port"));
    }
    Ok(Some(entry))
}

/// Encodes the response to [`Request::Names`]: the server's own `port`, then one line for each
/// node, as `epmd -names` prints it.
pub fn encode_names<'a>(port: u16, entries: impl Iterator<Item = &'a Entry>) -> Vec<u8> {
    let mut bytes = u32::from(port).to_be_bytes().to_vec();
    for Entry { name, port, .. } in entries {
        bytes.extend_from_slice(format!("name {name} at port {port}\n").as_bytes());
    }
    bytes
}

/// Decodes a complete response to [`Request::Names`] into names and ports.
///
/// # Errors
/// If the input is shorter than its header, is not UTF-8, or has a malformed line.
pub fn decode_names(bytes: &[u8]) -> Result<Vec<(String, u16)>, DecodeError> {
    let mut reader = Reader(bytes);
    reader.u32()?;
    let text = std::str::from_utf8(reader.0);
    let text = text.map_err(|_| DecodeError::Strange("name list is not UTF-8"))?;
    text.lines()
        .map(|line| {
            let pair = line.strip_prefix("name ")?.split_once(" at port ")?;
            Some((pair.0.to_owned(), pair.1.trim().parse().ok()?))
        })
        .collect::<Option<_>>()
        .ok_or(DecodeError::Strange("malformed name list"))
}

fn put_entry(bytes: &mut Vec<u8>, entry: &Entry) {
    let text = |bytes: &mut Vec<u8>, text: &[u8]| {
        let length = u16::try_from(text.len()).expect("it is short: checked when it was read");
        bytes.extend_from_slice(&length.to_be_bytes());
        bytes.extend_from_slice(text);
    };
    bytes.extend_from_slice(&entry.port.to_be_bytes());
    bytes.extend_from_slice(&[entry.kind, entry.protocol]);
    bytes.extend_from_slice(&entry.highest.to_be_bytes());
    bytes.extend_from_slice(&entry.lowest.to_be_bytes());
    text(bytes, entry.name.as_bytes());
    text(bytes, &entry.extra);
}

fn entry(reader: &mut Reader<'_>) -> Result<Entry, DecodeError> {
    let (port, kind, protocol) = (reader.u16()?, reader.u8()?, reader.u8()?);
    let (highest, lowest) = (reader.u16()?, reader.u16()?);
    let length = reader.u16()?;
    if usize::from(length) > NAME_BYTES_MAX {
        return Err(DecodeError::Strange("node name too long"));
    }
    let name = name(reader.take(length.into())?)?;
    let length = reader.u16()?;
    if usize::from(length) > REQUEST_BYTES_MAX {
        return Err(DecodeError::Strange("extra data too long"));
    }
    let extra = reader.take(length.into())?.to_vec();
    Ok(Entry {
        name,
        port,
        kind,
        protocol,
        highest,
        lowest,
        extra,
    })
}

/// Rejects control characters, because the list of names has one name per line.
fn name(bytes: &[u8]) -> Result<String, DecodeError> {
    let text = std::str::from_utf8(bytes).ok();
    let text = text.filter(|text| {
        !text.is_empty() && text.len() <= NAME_BYTES_MAX && !text.contains(char::is_control)
    });
    text.map(str::to_owned)
        .ok_or(DecodeError::Strange("invalid node name"))
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self
            .0
            .split_at_checked(length)
            .ok_or(DecodeError::Incomplete)?;
        self.0 = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let taken = self.take(N)?;
        Ok(taken.try_into().expect("as many bytes as were asked for"))
    }

    fn u8(&mut self) -> Result<u8, DecodeError> {
        self.array::<1>().map(|[byte]| byte)
    }

    fn u16(&mut self) -> Result<u16, DecodeError> {
        self.array().map(u16::from_be_bytes)
    }

    fn u32(&mut self) -> Result<u32, DecodeError> {
        self.array().map(u32::from_be_bytes)
    }
}

#[cfg(test)]
mod tests;
