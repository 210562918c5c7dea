//! A server's process.

use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

/// A process in the background. It is killed on drop.
#[derive(Debug)]
pub struct Process(Child);

impl Process {
    /// Starts the command, with its standard error in the file `log`.
    pub fn start(command: &mut Command, log: &Path) -> Self {
        let log = File::create(log).expect("the folder is writable");
        let child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn();
        Self(child.unwrap_or_else(|error| panic!("{command:?}: {error} (see tests/README.md)")))
    }

    /// Whether it has not ended yet.
    pub fn is_running(&mut self) -> bool {
        matches!(self.0.try_wait(), Ok(None))
    }

    /// Sends SIGTERM, and returns the exit code when the process has ended.
    pub fn terminate(&mut self) -> Option<i32> {
        if self.is_running() {
            kill_process(Pid::from_child(&self.0), Signal::TERM).expect("the child is ours");
        }
        crate::eventually("the process ends", || {
            let status = self.0.try_wait().expect("the child is ours");
            status.ok_or_else(|| "it is running".to_owned())
        })
        .code()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
