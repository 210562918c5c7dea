//! A load balancer (Debian's package haproxy).

use std::fs::File;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

/// A real HAProxy. It is killed on drop.
#[derive(Debug)]
pub struct Haproxy {
    child: Child,
    folder: TempDir,
}

impl Haproxy {
    /// Starts HAProxy with this configuration, and does not wait until it listens.
    pub fn start(config: &str) -> Self {
        let folder = tempfile::tempdir().expect("the temporary folder is writable");
        std::fs::write(folder.path().join("haproxy.cfg"), config).expect("a writable folder");
        let log = File::create(folder.path().join("log")).expect("a writable folder");
        crate::require("haproxy");
        let child = Command::new("haproxy")
            .args(["-db", "-n", "100", "-f", "haproxy.cfg"])
            .current_dir(folder.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn();
        let child = child.expect("haproxy is installed");
        Self { child, folder }
    }

    /// What it has logged so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }
}

impl Drop for Haproxy {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
