//! Whole-file reads, and atomic replacement: write a new file, fsync, rename, fsync the directory.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::error::{StoreError, failed};
use crate::host::filesystem;

/// Writes `parts` as the file `name` with mode 0600. Returns the open file, positioned at its end. Blocks.
pub(crate) fn replace(
    dir: &Path,
    name: &str,
    parts: impl IntoIterator<Item = impl AsRef<[u8]>>,
) -> Result<File, StoreError> {
    let (path, beside) = (dir.join(name), dir.join(format!("{name}.new")));
    let write = || {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o600);
        let file = options.open(&beside)?;
        write_parts(&file, parts)?;
        file.sync_all().map(|()| file)
    };
    let file = write().map_err(|cause| {
        // A partial file takes room on a disk that may be full.
        let _ = fs::remove_file(&beside);
        failed("write", &beside)(cause)
    })?;
    fs::rename(&beside, &path).map_err(failed("replace", &path))?;
    filesystem::sync_directory(dir).map_err(failed("write", dir))?;
    Ok(file)
}

/// Writes `parts` at the file's position, small ones together. Blocks.
pub(super) fn write_parts(
    file: &File,
    parts: impl IntoIterator<Item = impl AsRef<[u8]>>,
) -> io::Result<()> {
    let mut file = BufWriter::new(file);
    (parts.into_iter()).try_for_each(|part| file.write_all(part.as_ref()))?;
    file.flush()
}

/// Reads a whole file, or returns `None` if it does not exist.
pub(crate) fn read(path: &Path, bytes_max: u64) -> Result<Option<Vec<u8>>, StoreError> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(failed("read", path))?,
    };
    let mut bytes = Vec::new();
    let read = file.take(bytes_max).read_to_end(&mut bytes);
    read.map(|_| Some(bytes)).map_err(failed("read", path))
}
