//! A disk whose flushes can be made slow, hang or fail while a node runs.
//!
//! A preloaded library replaces `fsync` and `fdatasync`. It reads the disk's condition from a file
//! on every call, so a change also applies to a flush that is already waiting.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;

use crate::fleet::Launch;
use crate::program::run;

/// The file `CONDITION` holds the delay of a flush in milliseconds, -1 for an I/O error, -2 for
/// a share, or -3 for unsteady metadata. The path of each flushed file is appended to `FLUSHED`.
const SHIM: &str = r#"
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static long delay_ms(void) {
    long ms = 0;
    FILE *file = fopen(CONDITION, "re");
    if (!file) return 0;
    if (fscanf(file, "%ld", &ms) != 1) ms = 0;
    fclose(file);
    return ms;
}

static void record(int fd) {
    char link[32], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    int length = readlink(link, path, sizeof path);
    FILE *file = fopen(FLUSHED, "ae");
    if (!file) return;
    if (length > 0) fprintf(file, "%.*s\n", length, path);
    fclose(file);
}

static int flush(long call, int fd) {
    long ms;
    record(fd);
    for (long waited = 0; waited < (ms = delay_ms()); waited += 20) usleep(20000);
    struct stat file;
    if (ms >= 0 || ms == -3 || (ms == -2 && !fstat(fd, &file) && !S_ISDIR(file.st_mode))) return syscall(call, fd);
    errno = ms == -2 ? EINVAL : EIO;
    return -1;
}

int bind(int fd, const char *address, unsigned length) {
    if (!memmem(address, length, "/control.sock", 13) || delay_ms() != -2) return syscall(SYS_bind, fd, address, length);
    errno = EPERM;
    return -1;
}

int statx(int dir, const char *path, int flags, unsigned mask, struct statx *file) {
    static __thread unsigned looks;
    int is_unsteady = delay_ms() == -3;
    if (is_unsteady && path && strstr(path, "/state.json") && looks++ % 2 == 0) {
        errno = ENOENT;
        return -1;
    }
    int result = syscall(SYS_statx, dir, path, flags, mask, file);
    if (is_unsteady && result == 0 && *path) file->stx_ino++;
    return result;
}

/* SMB cannot replace an open file, and deletes it in the attempt. */
int rename(const char *from, const char *to) {
    struct stat target, open;
    int is_at_risk = delay_ms() == -2 && !stat(to, &target);
    for (int fd = 0; is_at_risk && fd < 1024; fd++) {
        if (fstat(fd, &open) || open.st_dev != target.st_dev || open.st_ino != target.st_ino) continue;
        unlink(to);
        errno = EACCES;
        return -1;
    }
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

int fsync(int fd) { return flush(SYS_fsync, fd); }
int fdatasync(int fd) { return flush(SYS_fdatasync, fd); }
"#;

/// Controls the flushes of every node that was launched with [`Launch::on_disk`]. Clones share the disk.
#[derive(Clone, Debug)]
pub struct Disk {
    folder: Arc<TempDir>,
}

impl Disk {
    /// A healthy disk. Keep it for as long as its nodes run.
    ///
    /// # Panics
    /// If `cc` cannot build the library.
    #[expect(clippy::new_without_default, reason = "a disk runs the compiler")]
    pub fn new() -> Self {
        let folder = tempfile::tempdir().expect("the temporary folder is writable");
        let disk = Self {
            folder: Arc::new(folder),
        };
        std::fs::write(disk.file("shim.c"), SHIM).expect("a fresh folder is writable");
        let mut cc = Command::new("cc");
        cc.current_dir(disk.folder.path())
            .arg(format!("-DCONDITION={:?}", disk.file("condition")))
            .arg(format!("-DFLUSHED={:?}", disk.file("flushed")))
            .args(["-shared", "-fPIC", "shim.c", "-o", "shim.so"]);
        run(&mut cc).expect_code(0);
        disk
    }

    /// Delays every flush by `delay`, rounded up to 20 ms.
    pub fn slow(&self, delay: Duration) {
        self.set(&delay.as_millis().to_string());
    }

    /// Blocks every flush until the condition changes.
    pub fn hang(&self) {
        self.set(&i32::MAX.to_string());
    }

    /// Fails every flush with an I/O error.
    pub fn fail(&self) {
        self.set("-1");
    }

    /// Acts like a network share, which cannot flush a directory, hold `control.sock` or replace an open file.
    pub fn share(&self) {
        self.set("-2");
    }

    /// Acts like a FUSE volume after a rename: a path has another inode number than its open file, and every
    /// other look misses `state.json`.
    pub fn unsettle(&self) {
        self.set("-3");
    }

    /// Lets flushes complete normally, including those that are waiting.
    pub fn heal(&self) {
        self.set("0");
    }

    /// The files and directories that were flushed, in order.
    pub fn flushed(&self) -> Vec<PathBuf> {
        let paths = std::fs::read_to_string(self.file("flushed")).unwrap_or_default();
        paths.lines().map(PathBuf::from).collect()
    }

    fn set(&self, condition: &str) {
        // Renamed into place, so that a waiting flush never reads an empty file.
        std::fs::write(self.file("next"), condition)
            .and_then(|()| std::fs::rename(self.file("next"), self.file("condition")))
            .expect("the disk's folder is writable");
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

impl Launch {
    /// Lets `disk` control the node's flushes.
    pub fn on_disk(self, disk: &Disk) -> Self {
        self.preload(&disk.file("shim.so").display().to_string())
    }
}
