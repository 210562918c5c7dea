//! The Tokio runtimes of the commands.
//!
//! If a runtime has no blocking thread and cannot start one, `spawn_blocking` panics in its caller. If it
//! has one, the work waits for that thread. A node has threads of its own, but the commands and kube use
//! Tokio's. So a process that must outlast a limit on threads [reserves](reserve_thread) one at its
//! start, and no blocking thread ends for being idle.

use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use tokio::runtime::{Builder, Handle, Runtime};

/// A dedicated thread for the node, so that a slow API response cannot delay its probes. One thread
/// handles even 1,000 simultaneous joins (`convoke simulate join-storm`); a second would only add
/// wake-ups.
pub(super) fn thread_of_node() -> anyhow::Result<Runtime> {
    build(
        Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("node"),
    )
    .context("cannot start the node thread")
}

pub(super) fn many_threads() -> anyhow::Result<Runtime> {
    build(&mut Builder::new_multi_thread()).context("cannot start worker threads")
}

/// Runs on the caller's thread, and starts no other until it has blocking work.
pub(super) fn one_thread() -> anyhow::Result<Runtime> {
    build(&mut Builder::new_current_thread()).context("cannot start the async runtime")
}

/// Starts a blocking thread. Call it before the process runs other tasks.
pub(super) fn reserve_thread(runtime: &Handle) -> anyhow::Result<()> {
    let started = catch_refusal(|| Ok(runtime.spawn_blocking(|| ())));
    started.map(drop).context("cannot start a thread")
}

fn build(builder: &mut Builder) -> anyhow::Result<Runtime> {
    catch_refusal(|| {
        builder
            .enable_all()
            .thread_keep_alive(Duration::MAX)
            .build()
    })
}

/// Tokio panics if the system refuses it a thread or its signal pipe. That is no bug, so it becomes an
/// error, and the panic hook does not see it.
fn catch_refusal<T>(start: impl FnOnce() -> io::Result<T>) -> anyhow::Result<T> {
    let hook = panic::take_hook();
    panic::set_hook(Box::new(|_| ()));
    let outcome = panic::catch_unwind(AssertUnwindSafe(start));
    panic::set_hook(hook);
    match outcome {
        Ok(result) => Ok(result?),
        Err(panic) => {
            let message = panic.downcast_ref::<String>();
            Err(anyhow!(
                "{}",
                message.map_or("Tokio panicked", String::as_str)
            ))
        }
    }
}
