//! `convoke watch`: runs a command with the current state, at the start and after each change.
//!
//! `follower` reads the state whenever a stream says that it may have changed, and keeps the newest.
//! `runner` gives that to the command. Neither waits for the other.

mod follower;
mod runner;

use tokio::sync::watch;

use self::follower::Subject;
use self::runner::Runner;
use super::Wanted;
use super::monitor::Interrupt;
use crate::args::WatchCommand;
use crate::client::Url;

/// What the node says now.
#[derive(Clone, Debug, PartialEq, Eq)]
struct State {
    json: hyper::body::Bytes,
    /// The node's name, if it is on this host.
    local_node: Option<String>,
}

pub(super) async fn run(command: &WatchCommand, wanted: &Wanted) -> anyhow::Result<()> {
    let (subject, words) = match command {
        WatchCommand::Service {
            name,
            tags,
            command,
        } => (
            Subject::Service(Url::new("/v1/services", &[name]).with_tags(tags)),
            command,
        ),
        WatchCommand::Kv { prefix, command } => (Subject::Keys(prefix), command),
    };
    let mut interrupt = Interrupt::listen()?;
    let (newest, states) = watch::channel(None);
    let mut runner = Runner::new(words);
    let work = async {
        tokio::select! {
            error = follower::follow(&subject, wanted, newest) => error,
            error = runner.deliver(states) => error,
        }
    };
    let error = interrupt.or(work).await;
    runner.stop().await;
    error.map_or(Ok(()), Err)
}
