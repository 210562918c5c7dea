//! Systems without inotify, where files are polled.

use std::io;
use std::path::Path;

pub(super) fn prepare() {}

pub(super) fn watch(_: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
