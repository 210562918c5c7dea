//! `convoke watch`: runs a command with the current state, at the start and after each change.
//!
//! `follower` reads the state whenever a stream says that it may have changed, and keeps the newest.
//! `runner` gives that to the command, from a `supervisor` process. Neither waits for the other.

mod changes;
mod follower;
mod instances;
mod runner;
pub(crate) mod supervisor;

use anyhow::Context as _;
use tokio::sync::watch;

use self::follower::Subject;
use self::instances::Instances;
use self::supervisor::Supervisor;
use super::Wanted;
use super::monitor::Interrupt;
use crate::args::WatchCommand;
use crate::client::Url;

/// What the node says now.
#[derive(Clone, Debug)]
struct State {
    json: hyper::body::Bytes,
    /// A hash of the parts whose change runs the command.
    digest: u64,
    /// The node's name, if it is on this host.
    local_node: Option<String>,
}

impl PartialEq for State {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest && self.local_node == other.local_node
    }
}

pub(super) async fn run(command: &WatchCommand, wanted: &Wanted) -> anyhow::Result<()> {
    let (subject, runs) = match command {
        WatchCommand::Service { name, tags, runs } => {
            let url = Url::new("/v1/services", &[name]).with_tags(tags);
            (Subject::Service(Instances::new(name, url)), runs)
        }
        WatchCommand::Kv { prefix, runs } => (Subject::Keys(prefix), runs),
    };
    let mut interrupt = Interrupt::of_parent()?;
    let (newest, states) = watch::channel(None);
    let started = Supervisor::start(runs).await;
    let mut supervisor = started.context("cannot start the supervisor process")?;
    let work = async {
        tokio::select! {
            error = follower::follow(subject, wanted, newest) => Err(error),
            () = supervisor.deliver(states) => Ok(()),
        }
    };
    let followed = interrupt.or(work).await.unwrap_or(Ok(()));
    let supervised = supervisor.stop().await;
    followed.and(supervised)
}
