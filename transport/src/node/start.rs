//! Assembles a node: data directory, sockets, endpoints, engine and tasks.
//!
//! The state file is written before the first packet is sent. A failed start leaves no task running.

use std::future::pending;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use convoke_core::output::Keys;
use convoke_core::release::{Instances, Pause};
use convoke_core::{ClusterId, DiscoveryStep, Engine, Incarnation, Instance, Membership, Start};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt, stream};
use tokio::sync::{mpsc, watch};

use crate::driver::Driver;
use crate::driver::absent_record::AbsentRecord;
use crate::elections::Campaigns;
use crate::error::{StartError, failed};
use crate::host::runtime::random;
use crate::host::runtime::tasks::Tasks;
use crate::host::warning::Warning;
use crate::identity::{GOSSIP_ALPN, RPC_ALPN};
use crate::links::crash_hints::Listener;
use crate::links::quic::accept;
use crate::links::rpc;
use crate::links::shared::input::{INPUTS_MAX, Input};
use crate::links::shared::{Endpoints, Shared};
use crate::net::network::metered::{Metered, Traffic};
use crate::net::port_map::PortMap;
use crate::node::bind::{Ports, Sockets};
use crate::node::maintenance::LocalMaintenance;
use crate::node::monitor::{Monitor, is_taken};
use crate::node::predecessors::Claim;
use crate::node::tags::LocalTags;
use crate::node::{absent_members, credentials};
use crate::options::Options;
use crate::seeds::probes;
use crate::seeds::table::SeedTable;
use crate::services;
use crate::setting_names::renamed;
use crate::storage::absent_file::{AbsentWriter, StoredAbsentees};
use crate::storage::checkpoint::Checkpointer;
use crate::storage::file::{Store, StoredState};
use crate::storage::kv_log::{KvLog, Opened};
use crate::storage::tags::StoredTags;
use crate::storage::writer::StateWriter;
use crate::view::events::Subscription;
use crate::view::publish::{Published, Publisher};
use crate::view::serving::{LocalState, NotServing};

/// The timeout for looking up the ports of stored peers. After it, their stored ports are used, so
/// that a dead host cannot hold up the start.
const RECALL_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum number of concurrent port lookups.
const LOOK_UPS_AT_ONCE: usize = 32;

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
    let tasks = Tasks::new(!options.network.is_virtual());
    let claim = Claim::make(&options, &tasks).await?;
    let mut unwind = Unwind(Some((tasks.clone(), claim.clone())));
    let has_thread = reserve_thread(&options, &tasks)?;
    let credential_store = credentials::open(&options, &tasks, has_thread).await?;
    let Stored {
        store,
        remembered,
        tags,
        kv,
        reaped,
        maintenance,
        warnings: mut lasting_warnings,
    } = open_files(&options, &tasks).await?;
    options.tags = tags.tags();
    options.engine.crash_hints &= options.network.carries_tcp();
    let traffic = Arc::<Traffic>::default();
    options.network = Arc::new(Metered {
        inner: options.network,
        traffic: traffic.clone(),
    });
    let ports = Ports::bind(&options, remembered.as_ref()).await?;
    let port_map = options.port_map.clone();
    let announced = port_map.announce(&options.name, ports.advertised.port());
    announced.await.map_err(StartError::PortMap)?;
    let remembered = match remembered {
        Some(remembered) if !port_map.is_fixed() => Some(recall(remembered, &*port_map).await),
        remembered => remembered,
    };
    let (sender, inputs) = mpsc::channel(INPUTS_MAX);
    let shared = Arc::new(Shared::new(
        credential_store,
        options.limits,
        options.network.clone(),
        ports.sockets.bound,
        sender,
        tasks,
    ));
    shared.open(endpoints(&shared, &ports.sockets)?);
    if is_taken(&shared, ports.advertised).await {
        return Err(StartError::NameConflict(ports.advertised));
    }
    let stopped = remembered
        .as_ref()
        .is_some_and(|remembered| remembered.discovery_stopped);
    let resumed_discovery = options.discovery && remembered.is_some();
    let mut local_state = LocalState::default();
    local_state.keys.holds_keys = kv.as_ref().is_some_and(Opened::holds_keys);
    local_state.is_new = !kv.as_ref().is_some_and(Opened::has_past);
    local_state.is_worker = !options.voter;
    local_state.pause = Pause::of(&options.engine);
    local_state.withdrawal = maintenance.is_on().then_some(NotServing::Maintenance);
    if options.restores_tags {
        local_state.instances.word = Instances::Restoring;
    }
    let mut checkpointer = Checkpointer::new(&options, remembered.as_ref());
    let pending_keys = remembered.as_ref().map_or(Keys::Kept, |it| it.pending_keys);
    let mut engine = engine(&options, &shared, &ports, remembered, stopped, local_state);
    let may_enable_discovery = !(options.discovery || stopped || engine.membership().withdrawn);
    checkpointer.on_credentials(&engine, &shared.credential_store);
    if let Some(store) = store {
        let store = first_write(store, checkpointer.compose(&engine), &shared.tasks).await?;
        checkpointer.keep(StateWriter::start(
            store,
            &shared.tasks,
            shared.disk.clone(),
            shared.inputs.clone(),
            Input::VotesStored,
        ));
        if let Some(revision) = engine.unstored_votes() {
            engine.votes_stored(shared.now(), revision);
        }
    }
    let step = match options.discovery {
        true => DiscoveryStep::Configured,
        false => DiscoveryStep::Unconfigured,
    };
    engine.handle_discovery(shared.now(), step);
    checkpointer.store_votes(&mut engine, shared.now());
    let cluster_name = options.cluster_name.as_str().into();
    let (publisher, published) = Publisher::new(
        &engine,
        shared.clock,
        options.network.clone(),
        cluster_name,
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
        kv,
        checkpointer.writer(),
        pending_keys,
    );
    let calls = rpc::serve(shared.clone(), published.clone(), services.acceptor());
    spawn_acceptor(&shared, "RPC port", calls);
    let writer = checkpointer.writer();
    let start_writer = |dir| AbsentWriter::start(dir, &shared.tasks, shared.disk.clone());
    let absent_writer = options.data_dir.clone().map(start_writer);
    let stored = reaped.of(engine.membership().cluster);
    let record = AbsentRecord::restore(&mut engine, shared.now(), stored, absent_writer);
    let campaigns = Campaigns::new(
        shared.clone(),
        published.clone(),
        options.services.drain_timeout,
    );
    let mut driver = Driver::new(
        shared.clone(),
        engine,
        publisher,
        checkpointer,
        record,
        campaigns.clone(),
        &options,
    );
    driver.local_state = local_state;
    let seeds = driver.seeds.clone();
    let tasks = &shared.tasks;
    tasks.spawn_lasting(
        "reaped member",
        absent_members::follow(shared.clone(), published.clone()),
    );
    let probes = probes::probe(shared.clone(), published.clone(), seeds.clone());
    tasks.spawn_lasting("seed probe", probes);
    let credentials =
        credentials::maintain(shared.clone(), published.clone(), options.data_dir.clone());
    tasks.spawn_lasting("credential", credentials);
    let hints = options.engine.crash_hints.then(|| Listener::start(&shared));
    let address_warning = Monitor::spawn(&shared, &published, &ports, hints.clone());
    shared.tasks.spawn(Box::new(driver).run(inputs));
    unwind.0 = None;
    let of_ports = ports.warnings.iter().map(renamed);
    lasting_warnings.extend(of_ports.map(Warning::UntilRestart));
    let mut warnings = Vec::from_iter(lasting_warnings.iter().map(Warning::to_string));
    warnings.extend(tags.left_out_warning());
    warnings.extend(address_warning.borrow().clone());
    let started = Started {
        claim,
        campaigns,
        shared,
        published,
        seeds,
        traffic,
        warnings,
        lasting_warnings,
        address_warning,
        port_map,
        leave_max: options.engine.leave_max(),
        hints,
        writer,
        services,
        tags: LocalTags::new(tags, local_state.instances.word),
        maintenance,
        may_enable_discovery: may_enable_discovery.into(),
        resumed_discovery,
    };
    Ok((started, notices))
}

/// Reserves a thread for a node that has files, and returns whether it has. Only a data directory requires one.
fn reserve_thread(options: &Options, tasks: &Tasks) -> Result<bool, StartError> {
    if options.data_dir.is_none() && !credentials::has_files(options) {
        return Ok(false);
    }
    match (tasks.reserve_thread(), &options.data_dir) {
        (Ok(()), _) => Ok(true),
        (Err(_), None) => Ok(false),
        (Err(cause), Some(dir)) => Err(failed("start a thread for", dir)(cause).into()),
    }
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

/// Updates the stored peers with their current ports, if those are found in [`RECALL_TIMEOUT`].
async fn recall(mut remembered: StoredState, ports: &dyn PortMap) -> StoredState {
    let contacts = remembered.contacts.clone().into_iter().enumerate();
    let look_ups = contacts.map(|(place, contact)| async move {
        let port = ports.look_up(&contact.name, contact.address.ip()).await;
        Some((place, port.ok()?))
    });
    let found = stream::iter(look_ups).buffer_unordered(LOOK_UPS_AT_ONCE);
    let in_time = found.take_until(tokio::time::sleep(RECALL_TIMEOUT));
    let found: Vec<_> = in_time.collect().await;
    for (place, port) in found.into_iter().flatten() {
        remembered.contacts[place].address.set_port(port);
    }
    remembered
}

/// Aborts the tasks of a start that failed or was cancelled.
struct Unwind(Option<(Tasks, Claim)>);

impl Drop for Unwind {
    fn drop(&mut self) {
        if let Some((tasks, claim)) = &self.0 {
            tasks.abort();
            claim.release();
        }
    }
}

/// What the data directory holds. Without a directory it has only the configured tags.
struct Stored {
    store: Option<Store>,
    remembered: Option<StoredState>,
    tags: StoredTags,
    kv: Option<Opened>,
    reaped: StoredAbsentees,
    maintenance: LocalMaintenance,
    /// Reports of damaged files.
    warnings: Vec<Warning>,
}

/// Locks the data directory and reads its files. This is one blocking task, because on a busy host
/// each switch between threads waits in the run queue.
async fn open_files(options: &Options, tasks: &Tasks) -> Result<Stored, StartError> {
    let (dir, configured) = (options.data_dir.clone(), options.tags.clone());
    let (name, cluster_name) = (options.name.clone(), options.cluster_name.clone());
    let named_cluster = options
        .discovery
        .then(|| ClusterId::from_name(&cluster_name));
    let open = move || {
        let (mut store, remembered) = match &dir {
            Some(dir) => Store::open(dir, &name, &cluster_name)
                .map(|(store, remembered)| (Some(store), remembered))?,
            None => (None, None),
        };
        let (mut tags, warning) = StoredTags::open(dir.as_deref(), configured)?;
        let mut kv = dir.as_deref().map(KvLog::open).transpose()?;
        if let Some(kv) = kv.as_mut().filter(|_| remembered.is_none()) {
            kv.note_lost_state(&name, &cluster_name, named_cluster)?;
        }
        let mut warnings: Vec<_> = kv.iter().flat_map(|kv| kv.warnings.clone()).collect();
        warnings.extend(warning);
        let reaped = dir.as_deref().map(StoredAbsentees::read).transpose()?;
        let (reaped, warning) = reaped.unwrap_or_default();
        warnings.extend(warning);
        warnings.extend(store.as_mut().and_then(|store| store.warning.take()));
        tags.trim();
        Ok(Stored {
            store,
            remembered,
            tags,
            kv,
            reaped,
            maintenance: LocalMaintenance::open(dir)?,
            warnings,
        })
    };
    match options.data_dir {
        Some(_) => tasks
            .spawn_blocking(open)
            .await
            .expect("reading does not panic"),
        None => open(),
    }
}

/// Writes the state before the node sends anything, so that an incarnation is never reused.
async fn first_write(
    store: Store,
    remembered: StoredState,
    tasks: &Tasks,
) -> Result<Store, StartError> {
    let writing = tasks.spawn_blocking(move || store.write(&remembered).map(|()| store));
    Ok(writing.await.expect("writing a store does not panic")?)
}

fn endpoints(shared: &Shared, sockets: &Sockets) -> Result<Endpoints, StartError> {
    let endpoint = |socket: &Arc<dyn quinn::AsyncUdpSocket>, alpn| {
        quinn::Endpoint::new_with_abstract_socket(
            shared.identity.endpoint_config_for(alpn),
            Some(shared.identity.server_config(alpn)),
            socket.clone(),
            shared.tasks.runtime(),
        )
    };
    let failed = |purpose, address, setting| {
        move |cause| StartError::Bind {
            purpose,
            address,
            setting,
            cause,
        }
    };
    let gossip = endpoint(&sockets.gossip, GOSSIP_ALPN).map_err(failed(
        "gossip",
        sockets.bound.gossip,
        "node.listen",
    ))?;
    let rpc = endpoint(&sockets.rpc, RPC_ALPN).map_err(failed(
        "RPC",
        sockets.bound.rpc,
        "node.rpc_listen",
    ))?;
    Ok(Endpoints { gossip, rpc })
}

fn engine(
    options: &Options,
    shared: &Shared,
    ports: &Ports,
    remembered: Option<StoredState>,
    discovery_stopped: bool,
    local_state: LocalState,
) -> Engine {
    let started_ms = shared.clock.started_ms();
    let discovery = options.discovery && !discovery_stopped;
    let (membership, contacts, tombstones, votes) = match remembered {
        Some(remembered) if remembered.cluster_name == options.cluster_name => {
            let above = Incarnation(remembered.membership.incarnation.0.saturating_add(1));
            let incarnation = above.max(Incarnation(started_ms));
            let membership = Membership {
                incarnation,
                discovery,
                ..remembered.membership
            };
            (
                membership,
                remembered.contacts,
                remembered.tombstones,
                remembered.votes,
            )
        }
        _ => {
            let cluster = match discovery {
                true => ClusterId::from_name(&options.cluster_name),
                false => ClusterId(u128::from_le_bytes(random())),
            };
            let incarnation = Incarnation(started_ms);
            (
                Membership::founding(cluster, incarnation, discovery),
                Vec::new(),
                Vec::new(),
                None,
            )
        }
    };
    let start = Start {
        name: options.name.clone(),
        address: ports.advertised,
        rpc_port: options
            .rpc_advertise_port
            .map_or(ports.sockets.bound.rpc.port(), NonZeroU16::get),
        instance: Instance::new(started_ms, u64::from_le_bytes(random())),
        version: local_state.version().into(),
        tags: options.tags.clone(),
        cluster_name: options.cluster_name.as_str().into(),
        membership,
        contacts,
        tombstones,
    };
    let own_name = |address| (address == ports.advertised).then(|| options.name.clone());
    Engine::with_voting(
        options.engine.clone(),
        start,
        votes,
        SeedTable::default().name_seeds(options.first_quorum(), own_name),
        u64::from_le_bytes(random()),
        shared.now(),
    )
}
