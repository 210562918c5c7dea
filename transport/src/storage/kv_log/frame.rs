//! One record in `kv.log`. It is written and read in chunks, because a snapshot is as large as the state.
//!
//! ```text
//! length u32 | !length u32 | first 8 bytes of SHA-256 | record      (little endian)
//! ```

use std::io::{self, Read};
use std::iter::once;

use convoke_core::services::Record;
use ring::digest::{Context, SHA256};

const LENGTH_BYTES: u64 = 8;
const CHECKSUM_BYTES: u64 = 8;
const CHUNK_BYTES: u64 = 32 << 10;
/// So many zeros in a row are taken for a block that was never written. The fields of a record have fewer.
const UNWRITTEN: [u8; 4] = [0; 4];

pub(super) enum Frame {
    /// A record, and the size of its frame.
    Intact(Record, u64),
    /// The end of the file, or an append that a crash interrupted and that was never acknowledged.
    Unfinished,
    Damaged,
}

/// The size and the chunks of a frame. `body` is called twice, because the checksum comes first.
pub(super) fn encode<I: Iterator<Item = Vec<u8>>>(
    body: impl Fn() -> I,
) -> (usize, impl Iterator<Item = Vec<u8>>) {
    let (mut hash, mut bytes) = (Context::new(&SHA256), 0);
    for chunk in body() {
        hash.update(&chunk);
        bytes += chunk.len();
    }
    let length = u32::try_from(bytes).expect("the state is limited to about 1 GiB");
    let (length, inverse) = (length.to_le_bytes(), (!length).to_le_bytes());
    let head = [&length[..], &inverse, &checksum(hash)].concat();
    (head.len() + bytes, once(head).chain(body()))
}

pub(super) fn read(input: &mut impl Read) -> io::Result<Frame> {
    let Ok(lengths) = read_up_to(input, LENGTH_BYTES)?.try_into() else {
        return Ok(Frame::Unfinished);
    };
    let Some(length) = length(lengths) else {
        return Ok(Frame::Damaged);
    };
    let bytes = CHECKSUM_BYTES + u64::from(length);
    let mut rest = input.take(bytes);
    let expected = read_up_to(&mut rest, CHECKSUM_BYTES)?;
    let (mut hash, mut failure) = (Context::new(&SHA256), None);
    let mut chunks = std::iter::from_fn(|| {
        let chunk = read_up_to(&mut rest, CHUNK_BYTES).map_err(|error| failure = Some(error));
        let chunk = chunk.ok().filter(|chunk| !chunk.is_empty())?;
        hash.update(&chunk);
        Some(chunk)
    })
    .fuse();
    let record = Record::decode_chunks(&mut chunks);
    chunks.for_each(drop);
    failure.map_or(Ok(()), Err)?;
    Ok(match record {
        _ if rest.limit() > 0 => Frame::Unfinished,
        Ok(record) if expected == checksum(hash) => Frame::Intact(record, LENGTH_BYTES + bytes),
        _ => Frame::Damaged,
    })
}

/// Whether the rest of a file, from a damaged frame on, is an append that a power loss has torn. Such a
/// frame is the last, and has lost its header or has unwritten blocks.
pub(super) fn is_torn(rest: &[u8]) -> bool {
    let has_header = |bytes: &[u8]| bytes.first_chunk().copied().and_then(length).is_some();
    let is_intact =
        |mut bytes: &[u8]| has_header(bytes) && matches!(read(&mut bytes), Ok(Frame::Intact(..)));
    ((!has_header(rest) && !has_half_a_header(rest))
        || rest.windows(UNWRITTEN.len()).any(|it| it == UNWRITTEN))
        && !(1..rest.len()).any(|at| is_intact(&rest[at..]))
}

/// Whether the length or its inverse fits a frame that ends with the file. A torn append loses both.
fn has_half_a_header(rest: &[u8]) -> bool {
    let length = (rest.len() as u64).wrapping_sub(LENGTH_BYTES + CHECKSUM_BYTES) as u32;
    rest.starts_with(&length.to_le_bytes()) || rest.get(4..8) == Some(&(!length).to_le_bytes())
}

/// `None` if the length does not match its inverse.
fn length(bytes: [u8; LENGTH_BYTES as usize]) -> Option<u32> {
    let both = u64::from_le_bytes(bytes);
    (both as u32 == !(both >> 32) as u32).then_some(both as u32)
}

/// Returns fewer bytes only at the end of the input.
pub(super) fn read_up_to(input: &mut impl Read, count: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(count).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn checksum(hash: Context) -> [u8; 8] {
    let sum = hash.finish();
    *sum.as_ref().first_chunk().expect("SHA-256 has 32 bytes")
}
