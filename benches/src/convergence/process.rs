//! A process that is a node.

use std::io;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A running process, which ends with the last handle to it.
#[derive(Clone, Debug)]
pub struct Process(Arc<Guard>);

/// The lock lets any handle end it; it is taken a few times in a process's life.
#[derive(Debug)]
struct Guard(Mutex<Child>);

impl Process {
    /// Starts it, and hands out what it says on its standard output. What it complains of goes where the
    /// command says.
    ///
    /// # Errors
    /// When the program is not there or can't be run.
    pub fn start(command: &mut Command) -> io::Result<(Self, ChildStdout)> {
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()?;
        let said = child.stdout.take().expect("it is piped");
        Ok((Self(Arc::new(Guard(Mutex::new(child)))), said))
    }

    /// Whether it has ended by itself.
    pub(super) fn has_ended(&self) -> bool {
        let ended = self.0.child().try_wait();
        ended.is_ok_and(|status| status.is_some())
    }

    /// Ends it without a word (`kill -9`).
    pub(super) fn kill(&self) {
        self.0.kill();
    }
}

impl Guard {
    fn child(&self) -> MutexGuard<'_, Child> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn kill(&self) {
        let mut child = self.child();
        // It may have ended by itself.
        let _ = child.kill();
        let _ = child.wait();
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.kill();
    }
}
