//! `convoke start`: runs a node in the foreground.

use std::time::Duration;

use convoke::shortage::Shortage;
use tokio::runtime::{Handle, Runtime};

use super::config;
use super::runtimes::{one_thread, reserve_thread, thread_of_node};
use crate::agent;
use crate::args::StartArgs;
use crate::exit::{self, Exit};
use crate::host::orphans;

/// How long the exit waits for the threads of each runtime.
const THREADS_WAIT: Duration = Duration::from_secs(1);

pub(super) fn run(args: &StartArgs) -> anyhow::Result<()> {
    let node = reserved(thread_of_node).map_err(|error| as_shortage(&error))?;
    let main = reserved(one_thread).map_err(|error| as_shortage(&error))?;
    let ended = main.block_on(serve(args, node.handle()));
    // Dropping a runtime would wait forever for a thread that is stuck.
    main.shutdown_timeout(THREADS_WAIT);
    node.shutdown_timeout(THREADS_WAIT);
    // Any step of a start can meet a shortage, including those that choose no exit code.
    ended.map_err(|error| exit::blame_shortage(error, Shortage::of))
}

async fn serve(args: &StartArgs, thread: &Handle) -> anyhow::Result<()> {
    let sources = config::sources(args);
    let effective = config::load(args)?;
    orphans::reap_if_init()?;
    agent::run(&sources, &effective, thread).await
}

fn reserved(build: fn() -> anyhow::Result<Runtime>) -> anyhow::Result<Runtime> {
    let runtime = build()?;
    reserve_thread(runtime.handle())?;
    Ok(runtime)
}

/// A runtime needs only threads and descriptors, and Tokio does not always say which it lacked.
fn as_shortage(error: &anyhow::Error) -> Exit {
    Exit::of_shortage(Shortage::Other, exit::describe(error))
}
