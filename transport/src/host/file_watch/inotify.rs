//! Watches inodes, not directory entries, so that other files in a directory cause no event.
//!
//! Deleting or replacing a file changes its link count, which is reported. The kernel drops a watch
//! with its inode.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::thread;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use rustix::fs::statfs;

use super::EVENTS;

/// File systems on which every change passes through this kernel: ext2 to ext4, XFS, Btrfs, ZFS, F2FS,
/// overlayfs, tmpfs and ramfs.
const LOCAL: [u32; 8] = [
    0xef53,
    0x5846_5342,
    0x9123_683e,
    0x2fc1_2fc1,
    0xf2f5_2010,
    0x794c_7630,
    0x0102_1994,
    0x8584_58f6,
];
/// Maximum number of symbolic links that are followed for one file.
const LINKS_MAX: usize = 40;

static INSTANCE: LazyLock<io::Result<Arc<File>>> = LazyLock::new(|| {
    let instance = Arc::new(File::from(inotify::init(CreateFlags::CLOEXEC)?));
    let (events, mounts) = (instance.clone(), File::open("/proc/self/mountinfo")?);
    thread::Builder::new().name("files".into()).spawn(move || {
        loop {
            match wait(&events, &mounts) {
                Err(error) if error.kind() != io::ErrorKind::Interrupted => {
                    return tracing::error!("changes to files are no longer noticed: {error}");
                }
                _ => EVENTS.send_replace(()),
            }
        }
    })?;
    Ok(instance)
});

/// Returns after an event or a change of the mount table. The mount table is watched too, because a
/// mount over a watched path causes no inotify event.
fn wait(mut events: &File, mounts: &File) -> io::Result<()> {
    let mut sources = [
        PollFd::new(events, PollFlags::IN),
        PollFd::new(mounts, PollFlags::PRI),
    ];
    poll(&mut sources, None)?;
    match sources[0].revents().is_empty() {
        true => Ok(()),
        false => events.read(&mut [0; 4096]).map(drop),
    }
}

pub(super) fn prepare() {
    LazyLock::force(&INSTANCE);
}

pub(super) fn watch(path: &Path) -> io::Result<()> {
    let failed = |error: &io::Error| io::Error::other(format!("no inotify instance: {error}"));
    let instance = INSTANCE.as_ref().map_err(failed)?;
    let mut paths = vec![std::path::absolute(path)?];
    for _ in 0..LINKS_MAX {
        let Some(path) = paths.pop() else {
            return Ok(());
        };
        // A trailing slash would make the calls below follow a link.
        let path = PathBuf::from_iter(path.components());
        for step in path.ancestors() {
            if !LOCAL.contains(&(statfs(step)?.f_type as u32)) {
                return Err(io::Error::other("its file system may not report changes"));
            }
            let kind = fs::symlink_metadata(step)?.file_type();
            let mut flags = WatchFlags::DONT_FOLLOW | WatchFlags::MOVE_SELF;
            if !kind.is_dir() {
                flags |= WatchFlags::MODIFY
                    | WatchFlags::CLOSE_WRITE
                    | WatchFlags::ATTRIB
                    | WatchFlags::DELETE_SELF;
            }
            inotify::add_watch(&**instance, step, flags)?;
            if kind.is_symlink() {
                paths.push(step.with_file_name("").join(fs::read_link(step)?));
            }
        }
    }
    Err(io::Error::other("too many symbolic links"))
}
