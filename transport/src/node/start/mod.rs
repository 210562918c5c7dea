//! Starts a node in three stages.
//!
//! 1. [`open`] reads the data directory, and binds the ports.
//! 2. [`protocol`] creates the engine from the stored state, and writes its first state.
//! 3. [`spawn`] starts the tasks, and cannot fail.
//!
//! The state is therefore on the disk before the engine sends a packet. A failed start leaves no task running.

mod open;
mod protocol;
mod spawn;

use std::mem::DropGuard;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::watch;

use self::protocol::Protocol;
use crate::elections::Campaigns;
use crate::error::StartError;
use crate::host::runtime::tasks::Tasks;
use crate::host::warning::Warning;
use crate::links::crash_hints::Listener;
use crate::links::shared::Shared;
use crate::net::network::metered::Traffic;
use crate::net::port_map::PortMap;
use crate::node::maintenance::LocalMaintenance;
use crate::node::predecessors::Claim;
use crate::node::tags::LocalTags;
use crate::options::Options;
use crate::seeds::table::SeedTable;
use crate::services;
use crate::storage::writer::StateWriter;
use crate::view::events::Subscription;
use crate::view::publish::Published;

/// The parts of a running node.
pub(crate) struct Started {
    pub(crate) claim: Claim,
    pub(crate) shared: Arc<Shared>,
    pub(crate) published: Arc<Published>,
    pub(crate) seeds: Arc<SeedTable>,
    pub(crate) traffic: Arc<Traffic>,
    /// All warnings, as of the start.
    pub(crate) warnings: Vec<String>,
    /// Those of them that nothing in the node ends.
    pub(crate) lasting_warnings: Vec<Warning>,
    pub(crate) address_warning: watch::Receiver<Option<String>>,
    pub(crate) port_map: Arc<dyn PortMap>,
    /// The longest that the engine's leave takes.
    pub(crate) leave_max: Duration,
    /// Absent if crash hints are off.
    pub(crate) hints: Option<Listener>,
    pub(crate) writer: StateWriter,
    pub(crate) services: services::Handle,
    pub(crate) campaigns: Arc<Campaigns>,
    pub(crate) tags: LocalTags,
    pub(crate) maintenance: LocalMaintenance,
    /// Whether attaching a strategy turns discovery on. True if discovery is off only because
    /// `Options::discovery` was not set.
    pub(crate) may_enable_discovery: AtomicBool,
    /// Whether the node started with discovery, on the state of an earlier run.
    pub(crate) resumed_discovery: bool,
}

/// Starts a node. The returned subscription includes its first event. After a failure, no task is
/// left running.
///
/// The body of an `async fn` is compiled in each crate that awaits it, with that crate's optimization.
/// This one reaches all of a node's tasks, so the box keeps them in this crate.
#[inline(never)]
pub(crate) fn start(
    options: Options,
) -> BoxFuture<'static, Result<(Started, Subscription), StartError>> {
    Box::pin(assemble(options))
}

async fn assemble(mut options: Options) -> Result<(Started, Subscription), StartError> {
    options.validate()?;
    let tasks = Tasks::on(
        options.network.virtual_host(),
        !options.network.is_virtual(),
    );
    let claim = Claim::make(&options, &tasks).await?;
    // This runs if the start fails or is cancelled.
    let undo = DropGuard::new((tasks.clone(), claim.clone()), |(tasks, claim)| {
        tasks.abort();
        claim.release();
    });
    let (state, files, io) = open::open(&mut options, tasks).await?;
    let protocol = Protocol::create(&options, state, &files, &io).await?;
    let started = spawn::spawn(&options, claim, files, io, protocol);
    DropGuard::dismiss(undo);
    Ok(started)
}
