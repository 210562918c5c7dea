//! [`convoke::text::decode`] for input that must be refused before its end has been read.

use std::io::{self, BufRead, BufReader, ErrorKind, Read};

use encoding_rs::{Decoder, DecoderResult, UTF_8};

const NOT_TEXT: &str = "the file is not UTF-8 or valid UTF-16: save it as UTF-8";

/// Yields UTF-8 without a byte order mark, in constant memory. A read needs room for 4 bytes.
pub(crate) struct Utf8<R> {
    input: BufReader<R>,
    /// `None` after the end of the input.
    decoder: Option<Decoder>,
}

impl<R: Read> Utf8<R> {
    pub(crate) fn new(input: R) -> Self {
        Self {
            input: BufReader::new(input),
            decoder: Some(UTF_8.new_decoder()),
        }
    }
}

impl<R: Read> Read for Utf8<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(decoder) = &mut self.decoder {
            let bytes = self.input.fill_buf()?;
            let (result, read, written) =
                decoder.decode_to_utf8_without_replacement(bytes, buffer, bytes.is_empty());
            if bytes.is_empty() {
                self.decoder = None;
            }
            self.input.consume(read);
            if matches!(result, DecoderResult::Malformed(..)) || buffer[..written].contains(&0) {
                return Err(io::Error::new(ErrorKind::InvalidData, NOT_TEXT));
            }
            if written > 0 {
                return Ok(written);
            }
        }
        Ok(0)
    }
}
