//! The services of the library, over real sockets.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

mod calls;
mod embedding;
#[cfg(feature = "tower")]
mod endpoints;
mod kv;
mod lifecycle;
mod messages;

use crate::common::PATIENCE;

async fn in_time<T>(work: impl Future<Output = T>) -> T {
    let done = tokio::time::timeout(PATIENCE, work).await;
    done.expect("it happens before the deadline")
}
