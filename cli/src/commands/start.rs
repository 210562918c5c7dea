//! `convoke start`: runs a node in the foreground.

use tokio::runtime::Handle;

use super::config;
use crate::agent;
use crate::args::StartArgs;
use crate::host::orphans;

pub(super) async fn run(args: &StartArgs, thread: &Handle) -> anyhow::Result<()> {
    let sources = config::sources(args);
    let effective = config::load(args)?;
    orphans::reap_if_init()?;
    agent::run(&sources, &effective, thread).await
}
