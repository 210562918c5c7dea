//! Reloads credential files when they change.
//!
//! It has its own thread, because reading a file can block. Handing each check to the blocking pool
//! would wake the node's thread twice, which an idle node otherwise does about twice a second.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{io, thread};

use super::Keeper;

/// Time between two checks of the files.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Changed files are loaded once they have stayed the same for this long.
const SETTLE_TIME: Duration = Duration::from_millis(200);

/// Dropping it ends the thread.
pub(crate) struct Watcher {
    _running: mpsc::Sender<()>,
}

impl Watcher {
    pub(crate) fn start(keeper: Arc<Keeper>) -> io::Result<Self> {
        let (running, stopped) = mpsc::channel();
        let wait = move |time| stopped.recv_timeout(time) == Err(RecvTimeoutError::Timeout);
        thread::Builder::new()
            .name("credentials".into())
            .spawn(move || {
                while wait(POLL_INTERVAL) {
                    if let Some(seen) = keeper.pending().filter(|_| wait(SETTLE_TIME)) {
                        keeper.reload(&seen);
                    }
                }
            })?;
        Ok(Self { _running: running })
    }
}
