//! `convoke start`: runs a node in the foreground.

use std::time::Duration;

use tokio::runtime::{Handle, Runtime};

use super::config;
use super::runtimes::{one_thread, reserve_thread, thread_of_node};
use crate::agent;
use crate::args::StartArgs;
use crate::exit::{self, Code, Exit};
use crate::host::orphans;
use crate::host::shortage::quotes_shortage;

/// How long the exit waits for the threads of each runtime.
const THREADS_WAIT: Duration = Duration::from_secs(1);

pub(super) fn run(args: &StartArgs) -> anyhow::Result<()> {
    let node = reserved(thread_of_node).map_err(|error| as_shortage(&error))?;
    let main = reserved(one_thread).map_err(|error| as_shortage(&error))?;
    let ended = main.block_on(serve(args, node.handle()));
    // Dropping a runtime would wait forever for a thread that is stuck.
    main.shutdown_timeout(THREADS_WAIT);
    node.shutdown_timeout(THREADS_WAIT);
    match ended {
        Err(error) if quotes_shortage(&exit::describe(&error)) => Err(as_shortage(&error)),
        ended => ended,
    }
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

/// Any step of a start can meet a shortage, so the exit code is decided here for all of them.
fn as_shortage(error: &anyhow::Error) -> anyhow::Error {
    let message = format!(
        "{}. If this is a temporary shortage on the host, a later start succeeds with the same settings",
        exit::describe(error)
    );
    Exit::error(Code::Temporary, message)
}
