//! Lists the nodes of this host that follow a secret file, so that a rotation knows whom it affects.
//!
//! The list is the file `.NAME.nodes` beside the secret file, with one data directory in each line. It
//! outlasts the nodes, so a line is only a hint: the directory's state says which file its node uses.

use std::ffi::{OsStr, OsString};
use std::fs::{File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};

/// Size limit of the list. Further lines are ignored.
const LIST_BYTES_MAX: u64 = 1 << 20;

/// The data directories that are listed for `secret_file`. Blocks.
pub(crate) fn followers(secret_file: &Path) -> Vec<PathBuf> {
    let listed = File::open(list_path(secret_file)).and_then(|list| {
        list.lock_shared()?;
        read(&list)
    });
    listed.unwrap_or_default()
}

/// Lists `data_dir`, and drops the directories that no longer exist. Blocks.
pub(crate) fn enroll(secret_file: &Path, data_dir: &Path) {
    if let Err(error) = add(secret_file, data_dir) {
        tracing::debug!(%error, "cannot list this node beside its secret file");
    }
}

fn add(secret_file: &Path, data_dir: &Path) -> io::Result<()> {
    let (path, data_dir) = (list_path(secret_file), data_dir.canonicalize()?);
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).mode(0o600);
    let list = options.truncate(false).open(path)?;
    // If this is root, the secret's owner must still be able to use the list.
    let owner = secret_file.metadata()?;
    let _ = fchown(&list, Some(owner.uid()), Some(owner.gid()));
    list.lock()?;
    let mut listed = read(&list)?;
    if listed.contains(&data_dir) {
        return Ok(());
    }
    listed.retain(|directory| !matches!(directory.try_exists(), Ok(false)));
    let mut text = Vec::new();
    for directory in listed.iter().chain([&data_dir]) {
        text.extend(directory.as_os_str().as_bytes());
        text.push(b'\n');
    }
    list.write_all_at(&text, 0)?;
    list.set_len(text.len() as u64)
}

fn read(list: &File) -> io::Result<Vec<PathBuf>> {
    let mut text = Vec::new();
    list.take(LIST_BYTES_MAX).read_to_end(&mut text)?;
    let lines = text.split(|byte| *byte == b'\n');
    let lines = lines.filter(|line| !line.is_empty());
    Ok(lines.map(|line| OsStr::from_bytes(line).into()).collect())
}

fn list_path(secret_file: &Path) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(secret_file.file_name().unwrap_or_default());
    name.push(".nodes");
    secret_file.with_file_name(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes of different releases may share a secret file.
    #[test]
    fn the_list_keeps_the_name_and_the_format_of_0_2_0() {
        let folder = tempfile::tempdir().unwrap();
        let data_dir = folder.path().canonicalize().unwrap();
        let secret = data_dir.join("secret");
        let list = data_dir.join(".secret.nodes");
        std::fs::write(&secret, "").unwrap();
        std::fs::write(&list, "/\n").unwrap();
        assert_eq!(followers(&secret), [Path::new("/")]);
        enroll(&secret, &data_dir);
        let expected = format!("/\n{}\n", data_dir.display());
        assert_eq!(std::fs::read_to_string(list).unwrap(), expected);
    }
}
