//! Waits for files to change, without polling where the kernel can report it.
//!
//! A process has one inotify instance and one thread that reads it, because a user may have only
//! 128 instances. Any event, or a change of the mount table, wakes every [`FileWatch`], and each
//! owner then checks its own files.

#[cfg(target_os = "linux")]
mod inotify;
#[cfg(not(target_os = "linux"))]
mod unsupported;

use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use tokio::sync::watch;

#[cfg(target_os = "linux")]
use self::inotify as system;
#[cfg(not(target_os = "linux"))]
use self::unsupported as system;

static EVENTS: LazyLock<watch::Sender<()>> = LazyLock::new(watch::Sender::default);

/// A watch on a set of files. Use it in a loop: [`Self::arm`], look at the files, then [`Self::changed`].
#[derive(Debug)]
pub struct FileWatch {
    events: watch::Receiver<()>,
    is_armed: bool,
}

impl FileWatch {
    /// Opens the process's inotify instance. Call it before a node binds its ports: a dying process
    /// releases its newest descriptors first, and releasing this instance before the ports would
    /// delay crash hints by 5 to 20 ms.
    pub fn prepare() {
        system::prepare();
    }

    /// Watches these files, and the directories and symbolic links that lead to them. Blocks.
    pub fn arm<'a>(paths: impl IntoIterator<Item = &'a Path>) -> Self {
        let events = EVENTS.subscribe();
        let is_armed = paths.into_iter().all(|path| {
            let log =
                |error: &std::io::Error| tracing::debug!("polling {}: {error}", path.display());
            system::watch(path).inspect_err(log).is_ok()
        });
        Self { events, is_armed }
    }

    /// Returns when a file may have changed since [`Self::arm`]. If one cannot be watched, as when it
    /// is missing or on a network file system, returns after `interval` at the latest. Cancel safe.
    pub async fn changed(&mut self, interval: Duration) {
        let limit = if self.is_armed {
            Duration::MAX
        } else {
            interval
        };
        let _ = tokio::time::timeout(limit, self.events.changed()).await;
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[tokio::test]
    async fn every_way_to_change_a_file_is_reported_without_polling() {
        let changes: [fn(&Path) -> std::io::Result<()>; 6] = [
            |dir| fs::write(dir.join("v1/key"), "new"),
            |dir| fs::remove_file(dir.join("v1/key")),
            |dir| fs::rename(dir.join("v2/key"), dir.join("v1/key")),
            |dir| fs::rename(dir.join("v1"), dir.join("v0")),
            |dir| fs::rename(dir.join("next"), dir.join("data")),
            |dir| fs::remove_file(dir.join("key")),
        ];
        for (n, change) in changes.into_iter().enumerate() {
            // The layout of a Kubernetes secret volume.
            let folder = tempfile::tempdir_in("/dev/shm").unwrap();
            let (dir, key) = (folder.path(), folder.path().join("key"));
            for (version, link) in [("v1", "data"), ("v2", "next")] {
                fs::create_dir(dir.join(version)).unwrap();
                fs::write(dir.join(version).join("key"), version).unwrap();
                symlink(version, dir.join(link)).unwrap();
            }
            // The target has a trailing slash, as tab completion writes it.
            symlink("data/", dir.join("current")).unwrap();
            symlink("current/key", &key).unwrap();
            // Lets the events of the previous round pass.
            tokio::time::sleep(Duration::from_millis(50)).await;
            let mut watch = FileWatch::arm([&*key]);
            assert!(watch.is_armed);
            change(dir).unwrap();
            let changed = watch.changed(Duration::ZERO);
            let reported = tokio::time::timeout(Duration::from_secs(180), changed).await;
            assert!(reported.is_ok(), "change {n}");
        }
    }

    #[test]
    fn a_missing_file_a_link_loop_and_a_file_system_without_events_are_polled() {
        let folder = tempfile::tempdir().unwrap();
        let (missing, circle) = (folder.path().join("missing"), folder.path().join("loop"));
        symlink("loop", &circle).unwrap();
        for path in [&*missing, &*circle, Path::new("/proc/version")] {
            assert!(!FileWatch::arm([path]).is_armed, "{}", path.display());
        }
    }
}
