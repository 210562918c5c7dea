//! The outer object of `state.json` and its address book: `{format, sha256, state}`.
//!
//! The checksum covers the raw text of `state`.

use std::fmt::Display;
use std::io;
use std::path::Path;

use ring::digest;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use thiserror::Error;

use crate::error::{StoreError, failed};
use crate::storage::whole_file;

pub(super) const FORMAT: u32 = 1;
/// Size limit of a file, for reads and writes. A member takes less than 700 bytes.
const FILE_BYTES_MAX: u64 = 1 << 30;

#[derive(Deserialize)]
struct Frame<'a> {
    #[serde(default)]
    sha256: String,
    #[serde(borrow)]
    state: &'a RawValue,
}

/// The only field that every version of the format has.
#[derive(Deserialize)]
struct Format {
    format: u32,
}

#[derive(Debug, Error)]
pub(super) enum Unreadable {
    #[error("{0}")]
    Damaged(String),
    #[error("it has the newer format {0}")]
    Newer(u32),
}

pub(super) fn damaged(cause: impl Display) -> Unreadable {
    Unreadable::Damaged(cause.to_string())
}

/// `None` if the file does not exist.
pub(super) fn read(file: &Path) -> Result<Option<Vec<u8>>, StoreError> {
    whole_file::read(file, FILE_BYTES_MAX)
}

/// Blocks until the file is on disk.
pub(super) fn replace(dir: &Path, name: &str, text: String) -> Result<(), StoreError> {
    if text.len() as u64 > FILE_BYTES_MAX {
        let cause = io::ErrorKind::FileTooLarge.into();
        return Err(failed("write", &dir.join(name))(cause));
    }
    whole_file::replace(dir, name, [text]).map(drop)
}

pub(super) fn to_text(content: &impl Serialize) -> String {
    let mut text = serde_json::to_string_pretty(content).expect("the content is plain data");
    let sum = checksum(&text);
    // The address book of a large fleet has tens of megabytes, so it is not copied.
    text.insert_str(
        0,
        &format!("{{\n  \"format\": {FORMAT},\n  \"sha256\": \"{sum}\",\n  \"state\": "),
    );
    text + "\n}\n"
}

pub(super) fn from_bytes<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Unreadable> {
    let text = std::str::from_utf8(bytes).map_err(damaged)?;
    let Format { format } = serde_json::from_str(text).map_err(damaged)?;
    if format > FORMAT {
        return Err(Unreadable::Newer(format));
    }
    let frame: Frame<'_> = serde_json::from_str(text).map_err(damaged)?;
    if checksum(frame.state.get()) != frame.sha256 {
        return Err(damaged("checksum mismatch"));
    }
    serde_json::from_str(frame.state.get()).map_err(damaged)
}

pub(super) fn checksum(text: &str) -> String {
    let sum = digest::digest(&digest::SHA256, text.as_bytes());
    data_encoding::HEXLOWER.encode(sum.as_ref())
}
