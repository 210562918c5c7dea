//! How to give a secret file permissions that are accepted, and that let this process read it.
//!
//! A file that is mounted into a container keeps its owner on the host, so mode 0600 usually locks the
//! container's user out. It can also be changed only on the host. A service's sandbox has read-only
//! mounts too, so a mount does not prove a container: it only decides which advice comes first.

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use convoke_core::remedy::quoted;
use rustix::process::{getegid, geteuid, getgroups};

use super::file::may_be_world_readable;

/// The fix for a file that other users can access. It follows a colon.
pub(crate) fn of_exposure(path: &Path) -> String {
    let file = quoted(&path.to_string_lossy());
    let chmod = |mode| {
        format!("run `chmod {mode} {file}`, or in a container give the host's file that mode")
    };
    let user = geteuid();
    let Ok(found) = path.metadata() else {
        return chmod(600);
    };
    if user.is_root() || found.uid() == user.as_raw() {
        return chmod(600);
    }
    let mut groups = getgroups()
        .unwrap_or_default()
        .into_iter()
        .chain([getegid()]);
    if groups.any(|group| group.as_raw() == found.gid()) {
        return chmod(640);
    }
    let chown = format!(
        "run `chown {} {file} && chmod 600 {file}` as root",
        user.as_raw()
    );
    let in_container = in_container(path);
    if may_be_world_readable(path) {
        format!("in a container, {in_container}. Elsewhere, {chown}")
    } else {
        format!("{chown}. In a container, {in_container}")
    }
}

/// A further sentence for a file whose own mode denies a read, with the period that precedes it.
pub(crate) fn of_denial(path: &Path, cause: &io::Error) -> String {
    if cause.kind() == ErrorKind::PermissionDenied && path.is_file() {
        format!(". In a container, {}", in_container(path))
    } else {
        String::new()
    }
}

fn in_container(path: &Path) -> &'static str {
    if may_be_world_readable(path) {
        "run `chmod 644` on the host's file, and keep it in a private directory"
    } else {
        "run `chmod 644` on the host's file, keep it in a private directory, and mount it read-only"
    }
}
