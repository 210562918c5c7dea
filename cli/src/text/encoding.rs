//! Reads text as editors and shells save it: UTF-8, or UTF-16 with a byte order mark.

use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};

/// UTF-16 input is converted in chunks of about this many bytes of UTF-8.
const CHUNK_BYTES: usize = 8 << 10;

/// Reads a UTF-16 code unit in one byte order.
type ReadUnit = fn([u8; 2]) -> u16;

/// Yields the text as UTF-8 without a byte order mark, in constant memory. Input without a UTF-16
/// mark is passed on unchecked.
pub(crate) fn to_utf8<'a>(mut input: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut start = Vec::new();
    input.by_ref().take(3).read_to_end(&mut start)?;
    let (mark, unit): (_, Option<ReadUnit>) = match start[..] {
        [0xef, 0xbb, 0xbf] => (3, None),
        [0xff, 0xfe, ..] => (2, Some(u16::from_le_bytes)),
        [0xfe, 0xff, ..] => (2, Some(u16::from_be_bytes)),
        _ if start.contains(&0) => return Err(invalid(HAS_NUL)),
        _ => (0, None),
    };
    let rest = Cursor::new(start.split_off(mark)).chain(input);
    Ok(match unit {
        None => Box::new(rest),
        Some(unit) => Box::new(Utf16 {
            input: BufReader::new(rest),
            unit,
            converted: Cursor::default(),
        }),
    })
}

/// The error message for NUL bytes, which are typical of UTF-16 without a byte order mark.
pub(crate) const HAS_NUL: &str =
    "the file has NUL bytes, so it is not UTF-8 text: save it as UTF-8";
const NOT_UTF_16: &str = "the file is not UTF-8 or valid UTF-16: save it as UTF-8";

struct Utf16<R> {
    input: R,
    unit: ReadUnit,
    converted: Cursor<String>,
}

impl<R: BufRead> Utf16<R> {
    fn next_unit(&mut self) -> io::Result<Option<u16>> {
        if self.input.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut pair = [0; 2];
        match self.input.read_exact(&mut pair) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Err(invalid(NOT_UTF_16)),
            read => read.map(|()| Some((self.unit)(pair))),
        }
    }

    fn convert_chunk(&mut self) -> io::Result<String> {
        let mut text = String::new();
        while text.len() < CHUNK_BYTES
            && let Some(first) = self.next_unit()?
        {
            let second = match first {
                0xd800..0xdc00 => self.next_unit()?,
                _ => None,
            };
            for c in char::decode_utf16(std::iter::once(first).chain(second)) {
                text.push(c.map_err(|_| invalid(NOT_UTF_16))?);
            }
        }
        Ok(text)
    }
}

impl<R: BufRead> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.converted.fill_buf()?.is_empty() {
            self.converted = Cursor::new(self.convert_chunk()?);
        }
        self.converted.read(buffer)
    }
}

fn invalid(message: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, message)
}
