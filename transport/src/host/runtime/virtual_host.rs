//! The processor and the disk of a host in virtual time, which can keep a node waiting as real ones do.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use futures_util::future::BoxFuture;

/// What `convoke::testing` replaces besides the network and the clock.
pub trait VirtualHost: fmt::Debug + Send + Sync + 'static {
    /// Pending while the node's process is paused.
    fn poll_awake(&self, context: &mut Context<'_>) -> Poll<()>;

    /// Completes when the disk takes a write or refuses it. `None` if it takes writes at once.
    fn admit_write(&self) -> Option<BoxFuture<'static, io::Result<()>>>;
}

/// Runs `task`, except while the host is paused.
pub(crate) async fn run_on<T>(host: Arc<dyn VirtualHost>, task: impl Future<Output = T>) -> T {
    let mut task = pin!(task);
    poll_fn(|context| {
        ready!(host.poll_awake(context));
        task.as_mut().poll(context)
    })
    .await
}
