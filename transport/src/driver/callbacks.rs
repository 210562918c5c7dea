//! Runs the application's callbacks in order, one at a time.
//!
//! The node stops waiting for a callback after a timeout. That callback may go on until the next
//! one is due, and is cancelled then.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::output::Change;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::elections::Campaigns;
use crate::links::shared::Shared;
use crate::links::shared::input::Input;
use crate::options::{BoxFuture, Callbacks};

/// Time limit of one callback. It leaves room within the 10 s limit of a join.
const CALLBACK_TIMEOUT: Duration = Duration::from_secs(8);
/// Time limit of one callback, including its time in the queue. A callback that blocks its thread
/// cannot be cancelled, so it holds up the queue.
const QUEUED_TIMEOUT: Duration = CALLBACK_TIMEOUT.saturating_mul(2);
/// Callbacks that may be queued behind the running one.
const CALLS_MAX: usize = 16;

/// A callback to run, with its arguments.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Call {
    Prepare(Change),
    Resume(Change),
    Down(bool),
}

/// A call, and a sender that is dropped when the call has ended or timed out.
type Queued = (Call, oneshot::Sender<()>);

/// The handle of the task that runs callbacks.
#[derive(Debug)]
pub(crate) struct CallbackRunner {
    shared: Arc<Shared>,
    campaigns: Arc<Campaigns>,
    queue: mpsc::Sender<Queued>,
    /// How many [`Input::Prepared`] are still to come.
    preparing: usize,
}

impl CallbackRunner {
    pub(crate) fn start(
        callbacks: Callbacks,
        shared: Arc<Shared>,
        campaigns: Arc<Campaigns>,
    ) -> Self {
        let (queue, calls) = mpsc::channel(CALLS_MAX);
        shared
            .tasks
            .spawn_lasting("callback", run(callbacks, calls));
        Self {
            shared,
            campaigns,
            queue,
            preparing: 0,
        }
    }

    /// Queues a callback. The engine waits for the `Prepare` of a join or leave, so that call always
    /// leads to an [`Input::Prepared`]. For a join, that input also waits for this node's election
    /// leaders to hand over.
    pub(crate) fn call(&mut self, call: Call) {
        let (running, ended) = oneshot::channel();
        if self.queue.try_send((call, running)).is_err() {
            tracing::warn!(node = %self.shared.name(), ?call, "callbacks are stalled; skipping one call");
        }
        if matches!(call, Call::Resume(..)) {
            self.campaigns.end_move();
        }
        if let Call::Prepare(change @ (Change::Join | Change::Leave)) = call {
            let handover = (change == Change::Join).then(|| self.campaigns.begin_move());
            self.preparing += 1;
            let shared = self.shared.clone();
            self.shared.tasks.spawn(async move {
                let _ = timeout(QUEUED_TIMEOUT, ended).await;
                if let Some(handover) = handover {
                    handover.await;
                }
                shared.submit(Input::Prepared).await;
            });
        }
    }

    /// Counts an [`Input::Prepared`]. False if it belongs to a change that a later one replaced.
    pub(crate) fn on_prepared(&mut self) -> bool {
        self.preparing -= 1;
        self.preparing == 0
    }
}

async fn run(callbacks: Callbacks, mut calls: mpsc::Receiver<Queued>) {
    let mut overdue: Option<JoinHandle<()>> = None;
    while let Some((call, _running)) = calls.recv().await {
        let Some(callback) = bind(&callbacks, call) else {
            continue;
        };
        if let Some(task) = overdue.take() {
            task.abort();
            let _ = task.await;
        }
        // Spawn it outside the node's tasks, because a callback may shut the node down and wait for
        // those tasks to end.
        let mut task = tokio::spawn(callback);
        match timeout(CALLBACK_TIMEOUT, &mut task).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::error!(?call, "callback failed: {error}"),
            Err(_) => {
                tracing::warn!(
                    ?call,
                    "callback timed out after {CALLBACK_TIMEOUT:?}; it will be cancelled when the next one is due"
                );
                overdue = Some(task);
            }
        }
    }
}

/// A future that runs the callback for `call`, if one is set. The closure is called inside that
/// future, because it can panic or block before it returns a future of its own.
fn bind(callbacks: &Callbacks, call: Call) -> Option<BoxFuture> {
    Some(match call {
        Call::Prepare(change) => {
            let prepare = callbacks.prepare.clone()?;
            Box::pin(async move { prepare(change).await })
        }
        Call::Resume(change) => {
            let resume = callbacks.resume.clone()?;
            Box::pin(async move { resume(change, true).await })
        }
        Call::Down(is_down) => {
            let down = callbacks.down.clone()?;
            Box::pin(async move { down(is_down).await })
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_overdue_callback_is_cancelled_before_the_next_one_starts() {
        let lock = Arc::new(tokio::sync::Mutex::new(()));
        let (held, probed) = (lock.clone(), lock.clone());
        let (report, mut was_free) = mpsc::channel(1);
        let callbacks = Callbacks::default()
            .on_prepare(move |_| {
                let held = held.clone();
                async move {
                    let _guard = held.lock().await;
                    std::future::pending::<()>().await;
                }
            })
            .on_down(move |_| {
                report.try_send(probed.try_lock().is_ok()).unwrap();
                async {}
            });
        let (queue, calls) = mpsc::channel(1);
        tokio::spawn(run(callbacks, calls));
        let call = async |call| {
            let (running, ended) = oneshot::channel();
            queue.send((call, running)).await.unwrap();
            let _ = ended.await;
        };
        call(Call::Prepare(Change::Join)).await;
        call(Call::Resume(Change::Join)).await;
        assert!(lock.try_lock().is_err(), "no other callback was due");
        call(Call::Down(true)).await;
        assert_eq!(was_free.try_recv(), Ok(true));
    }
}
