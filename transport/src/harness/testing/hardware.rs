//! The faults of a virtual host's processor and disk.

use std::io;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::future::BoxFuture;
use rustix::io::Errno;

use crate::host::runtime::virtual_host::VirtualHost;
use crate::services::lock;

#[derive(Debug, Default)]
pub(super) struct Hardware {
    /// The tasks that wait for the end of a pause. `None` while the host runs.
    paused: Mutex<Option<Vec<Waker>>>,
    pub(super) disk: Mutex<Disk>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Disk {
    pub(super) delay: Duration,
    pub(super) is_full: bool,
}

impl Hardware {
    pub(super) fn pause(&self) {
        lock(&self.paused).get_or_insert_default();
    }

    pub(super) fn resume(&self) {
        let waiting = lock(&self.paused).take();
        waiting.into_iter().flatten().for_each(Waker::wake);
    }
}

impl VirtualHost for Hardware {
    fn poll_awake(&self, context: &mut Context<'_>) -> Poll<()> {
        let Some(waiting) = &mut *lock(&self.paused) else {
            return Poll::Ready(());
        };
        waiting.push(context.waker().clone());
        Poll::Pending
    }

    fn admit_write(&self) -> Option<BoxFuture<'static, io::Result<()>>> {
        let disk = *lock(&self.disk);
        if disk == Disk::default() {
            return None;
        }
        Some(Box::pin(async move {
            tokio::time::sleep(disk.delay).await;
            (!disk.is_full).ok_or(Errno::NOSPC.into())
        }))
    }
}
