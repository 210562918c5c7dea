//! The background work for an agent's holders: the end of a restart, the record for the next one, and the
//! timers of lost instances.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::OptionFuture;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::returning::{Record, record};
use super::{Holders, lock};

/// How often a restarted agent tests whether its holders are back.
const RETURN_INTERVAL: Duration = Duration::from_millis(50);
/// Least time between two writes of the record. The changes of a client's hold are not damped.
const RECORD_INTERVAL: Duration = Duration::from_millis(100);

/// Dropping it ends the work.
pub(crate) struct Upkeep {
    holders: Holders,
    data_dir: PathBuf,
    stopping: CancellationToken,
    recording: AbortOnDropHandle<()>,
    _reviewing: AbortOnDropHandle<()>,
}

impl Upkeep {
    /// Call it once the API accepts connections.
    pub(crate) fn start(holders: &Holders, data_dir: PathBuf) -> Self {
        holders.on_listening();
        let stopping = CancellationToken::new();
        let recording = keep_record(holders.clone(), data_dir.clone(), stopping.clone());
        Self {
            recording: AbortOnDropHandle::new(tokio::spawn(recording)),
            _reviewing: AbortOnDropHandle::new(tokio::spawn(review_lost(holders.clone()))),
            holders: holders.clone(),
            data_dir,
            stopping,
        }
    }

    /// Returns a future that records the present holders, for the last time. Call it before a drain ends
    /// their holds.
    pub(crate) fn finish(self) -> impl Future<Output = ()> {
        let last = self.holders.record();
        self.stopping.cancel();
        async move {
            let _ = self.recording.await;
            record(self.data_dir, last).await;
        }
    }
}

/// The old record stays until its clients are back or overdue, in case this process is killed too.
async fn keep_record(holders: Holders, data_dir: PathBuf, stopping: CancellationToken) {
    let returned = async || {
        while holders.awaited(false).is_some() || holders.returning().is_incomplete(Instant::now())
        {
            sleep(RETURN_INTERVAL).await;
        }
    };
    let restarted = async {
        holders.node.restore_tags(returned()).await;
        while holders.returning().is_incomplete(Instant::now()) {
            sleep(RETURN_INTERVAL).await;
        }
    };
    stopping.run_until_cancelled(restarted).await;
    let mut changes = holders.changed.subscribe();
    let mut recorded = (!holders.returning().had_holders).then(Record::default);
    while !stopping.is_cancelled() {
        let current = holders.record();
        if recorded.as_ref() != Some(&current) {
            record(data_dir.clone(), current.clone()).await;
            recorded = Some(current);
            stopping.run_until_cancelled(sleep(RECORD_INTERVAL)).await;
        }
        stopping.run_until_cancelled(changes.changed()).await;
    }
}

async fn review_lost(holders: Holders) {
    let mut changes = holders.changed.subscribe();
    loop {
        let next = lock(&holders.lost).next_review(Instant::now());
        holders.edit_lost(|_| ());
        tokio::select! {
            _ = changes.changed() => {}
            Some(()) = OptionFuture::from(next.map(sleep_until)) => {}
        }
    }
}
