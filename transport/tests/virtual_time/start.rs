//! Options and data directories that a node must refuse or leave unchanged.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use convoke::{Options, StartError};

use crate::common::*;

async fn start(change: impl FnOnce(&mut Options)) -> Result<(), StartError> {
    let cluster = hosts(1);
    cluster[0].configure(change);
    cluster[0].start().await?.halt().await;
    Ok(())
}

/// Whether a node starts in a directory of this mode, and the mode afterwards.
async fn start_in(dir: &Path, mode: u32) -> (bool, u32) {
    fs::set_permissions(dir, Permissions::from_mode(mode)).unwrap();
    let started = start(|options| options.data_dir = Some(dir.to_owned())).await;
    (
        started.is_ok(),
        fs::metadata(dir).unwrap().permissions().mode() & 0o777,
    )
}

#[tokio::test(start_paused = true)]
async fn options_that_cannot_work_are_refused() {
    let error = start(|options| options.engine.probe_timeout_min *= 10).await;
    assert!(error.unwrap_err().to_string().contains("probe_timeout_min"));
    let error = start(|options| options.cluster_name = "c".repeat(256)).await;
    assert!(error.unwrap_err().to_string().contains("255 bytes"));
}

#[tokio::test(start_paused = true)]
async fn another_programs_directory_keeps_its_mode() {
    for (file, text) in [
        ("lock/entry", ""),
        ("lock", ""),
        ("lock", "1234\n"),
        ("lock", "text"),
        ("state.json", "{}"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        fs::write(dir.path().join("notes"), "").unwrap();
        assert_eq!(start_in(dir.path(), 0o755).await, (false, 0o755), "{file}");
        assert_eq!(fs::read_to_string(path).unwrap(), text);
    }
}

#[tokio::test(start_paused = true)]
async fn a_nodes_own_directory_is_made_private_again() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(start_in(dir.path(), 0o755).await, (true, 0o700));
    fs::write(dir.path().join("notes"), "").unwrap();
    for removed in ["lock", "state.json"] {
        fs::remove_file(dir.path().join(removed)).unwrap();
        assert_eq!(start_in(dir.path(), 0o755).await, (true, 0o700));
    }
}

#[tokio::test(start_paused = true)]
async fn another_programs_lock_file_is_not_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let notes = dir.path().join("notes");
    fs::write(&notes, "text").unwrap();
    symlink(&notes, dir.path().join("lock")).unwrap();
    assert_eq!(start_in(dir.path(), 0o700).await, (true, 0o700));
    assert_eq!(fs::read_to_string(notes).unwrap(), "text");
}
