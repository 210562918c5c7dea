//! Starts a node's tasks. The driver comes last, because it sends the engine's first packets.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use convoke_core::Engine;
use futures_util::FutureExt as _;

use super::Started;
use super::open::{Files, Io};
use super::protocol::Protocol;
use crate::driver::Driver;
use crate::driver::absent_record::AbsentRecord;
use crate::elections::Campaigns;
use crate::host::warning::Warning;
use crate::links::crash_hints::Listener;
use crate::links::quic::accept;
use crate::links::rpc;
use crate::links::shared::Shared;
use crate::node::monitor::Monitor;
use crate::node::predecessors::Claim;
use crate::node::tags::LocalTags;
use crate::node::{absent_members, credentials};
use crate::options::Options;
use crate::seeds::probes;
use crate::seeds::table::SeedTable;
use crate::services;
use crate::setting_names::renamed;
use crate::storage::absent_file::{AbsentWriter, StoredAbsentees};
use crate::view::events::Subscription;
use crate::view::publish::{Published, Publisher};

pub(super) fn spawn(
    options: &Options,
    claim: Claim,
    files: Files,
    io: Io,
    protocol: Protocol,
) -> (Started, Subscription) {
    let shared = io.shared;
    let mut engine = protocol.engine;
    let writer = protocol.checkpointer.writer();
    let (publisher, published) = Publisher::new(
        &engine,
        shared.clock,
        options.network.clone(),
        options.cluster_name.as_str().into(),
        options.name.clone(),
    );
    let notices = published.subscriptions.subscribe();

    let gossip = accept::accept(shared.clone(), published.clone());
    spawn_acceptor(&shared, "gossip port", gossip);
    let services = services::Handle::start(
        &shared,
        &published,
        options.services.clone(),
        engine.config().quorum,
        files.kv,
        writer.clone(),
        protocol.pending_keys,
    );
    let calls = rpc::serve(shared.clone(), published.clone(), services.acceptor());
    spawn_acceptor(&shared, "RPC port", calls);

    let reaped = restore_reaped(options, &shared, &mut engine, files.reaped);
    let drain_timeout = options.services.drain_timeout;
    let campaigns = Campaigns::new(shared.clone(), published.clone(), drain_timeout);
    let mut driver = Driver::new(
        shared.clone(),
        engine,
        publisher,
        protocol.checkpointer,
        reaped,
        campaigns.clone(),
        options,
    );
    driver.local_state = protocol.local_state;
    let seeds = driver.seeds.clone();
    spawn_upkeep(options, &shared, &published, &seeds);
    let hints = options.engine.crash_hints.then(|| Listener::start(&shared));
    let address_warning = Monitor::spawn(&shared, &published, &io.ports, hints.clone());
    shared.tasks.spawn(Box::new(driver).run(io.inputs));

    let mut lasting_warnings = files.warnings;
    let of_ports = io.ports.warnings.iter().map(renamed);
    lasting_warnings.extend(of_ports.map(Warning::UntilRestart));
    let mut warnings: Vec<_> = lasting_warnings.iter().map(Warning::to_string).collect();
    warnings.extend(files.tags.left_out_warning());
    warnings.extend(address_warning.borrow().clone());
    let started = Started {
        claim,
        campaigns,
        shared,
        published,
        seeds,
        traffic: io.traffic,
        warnings,
        lasting_warnings,
        address_warning,
        port_map: options.port_map.clone(),
        leave_max: options.engine.leave_max(),
        hints,
        writer,
        services,
        tags: LocalTags::new(files.tags, protocol.local_state.instances.word),
        maintenance: files.maintenance,
        may_enable_discovery: protocol.may_enable_discovery.into(),
        resumed_discovery: protocol.resumed_discovery,
    };
    (started, notices)
}

/// Spawns the lasting task that accepts a port's connections. It ends with its endpoint, which is a
/// failure of the socket unless a shutdown has closed the endpoint ahead of the last write.
fn spawn_acceptor(
    shared: &Arc<Shared>,
    name: &'static str,
    accept: impl Future<Output = ()> + Send + 'static,
) {
    let node = shared.clone();
    let outlast_shutdown = move |()| async move {
        if node.is_draining.load(Ordering::Relaxed) {
            pending::<()>().await;
        }
    };
    shared
        .tasks
        .spawn_lasting(name, accept.then(outlast_shutdown));
}

/// Gives the engine the reaped members of its cluster, and starts the writer of their file.
fn restore_reaped(
    options: &Options,
    shared: &Shared,
    engine: &mut Engine,
    stored: StoredAbsentees,
) -> AbsentRecord {
    let start_writer = |dir| AbsentWriter::start(dir, &shared.tasks, shared.disk.clone());
    let writer = options.data_dir.clone().map(start_writer);
    let stored = stored.of(engine.membership().cluster);
    AbsentRecord::restore(engine, shared.now(), stored, writer)
}

/// Spawns the tasks that follow the reaped members, the missing seeds and the credentials.
fn spawn_upkeep(
    options: &Options,
    shared: &Arc<Shared>,
    published: &Arc<Published>,
    seeds: &Arc<SeedTable>,
) {
    let reaped = absent_members::follow(shared.clone(), published.clone());
    shared.tasks.spawn_lasting("reaped member", reaped);
    let probes = probes::probe(shared.clone(), published.clone(), seeds.clone());
    shared.tasks.spawn_lasting("seed probe", probes);
    let data_dir = options.data_dir.clone();
    let credentials = credentials::maintain(shared.clone(), published.clone(), data_dir);
    shared.tasks.spawn_lasting("credential", credentials);
}
