//! Opens what a node needs from its host: the credentials, the data directory and the ports.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::ClusterId;
use futures_util::{StreamExt, stream};
use tokio::sync::mpsc;

use crate::error::{StartError, failed};
use crate::host::runtime::tasks::Tasks;
use crate::host::warning::Warning;
use crate::identity::{GOSSIP_ALPN, RPC_ALPN};
use crate::links::shared::input::{INPUTS_MAX, Input};
use crate::links::shared::{Endpoints, Shared};
use crate::net::network::metered::{Metered, Traffic};
use crate::net::port_map::PortMap;
use crate::node::bind::{Ports, Sockets};
use crate::node::credentials;
use crate::node::maintenance::LocalMaintenance;
use crate::node::monitor::is_taken;
use crate::options::Options;
use crate::storage::absent_file::StoredAbsentees;
use crate::storage::file::{Store, StoredState};
use crate::storage::kv_log::{KvLog, Opened};
use crate::storage::tags::StoredTags;

/// The timeout for looking up the ports of stored peers. After it, their stored ports are used, so
/// that a dead host cannot hold up the start.
const LOOK_UP_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum number of concurrent port lookups.
const LOOK_UPS_AT_ONCE: usize = 32;

/// `state.json`, from which the engine starts.
pub(super) struct StateFile {
    /// Absent without a data directory.
    pub(super) store: Option<Store>,
    /// Absent at the first start.
    pub(super) remembered: Option<StoredState>,
}

/// The rest of the data directory. Without a directory it has only the configured tags.
pub(super) struct Files {
    pub(super) tags: StoredTags,
    pub(super) kv: Option<Opened>,
    pub(super) reaped: StoredAbsentees,
    pub(super) maintenance: LocalMaintenance,
    /// Reports of damaged files.
    pub(super) warnings: Vec<Warning>,
}

/// The bound ports and their endpoints, which no task serves yet.
pub(super) struct Io {
    pub(super) shared: Arc<Shared>,
    /// The driver's end of [`Shared::inputs`].
    pub(super) inputs: mpsc::Receiver<Input>,
    pub(super) ports: Ports,
    pub(super) traffic: Arc<Traffic>,
}

/// Opens the files and the ports. Afterwards `options` has the tags, the crash hints and the metered
/// network that the node runs with.
pub(super) async fn open(
    options: &mut Options,
    tasks: Tasks,
) -> Result<(StateFile, Files, Io), StartError> {
    let has_thread = reserve_thread(options, &tasks)?;
    let credential_store = credentials::open(options, &tasks, has_thread).await?;
    let (mut state, files) = open_files(options, &tasks).await?;

    let traffic = Arc::<Traffic>::default();
    options.tags = files.tags.tags();
    options.engine.crash_hints &= options.network.carries_tcp();
    options.network = Arc::new(Metered {
        inner: options.network.clone(),
        traffic: traffic.clone(),
    });

    let ports = Ports::bind(options, state.remembered.as_ref()).await?;
    let port_map = &*options.port_map;
    let announced = port_map.announce(&options.name, ports.advertised.port());
    announced.await.map_err(StartError::PortMap)?;
    if let Some(remembered) = &mut state.remembered
        && !port_map.is_fixed()
    {
        update_peer_ports(remembered, port_map).await;
    }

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
    let io = Io {
        shared,
        inputs,
        ports,
        traffic,
    };
    Ok((state, files, io))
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

/// Locks the data directory and reads its files. This is one blocking task, because on a busy host
/// each switch between threads waits in the run queue.
async fn open_files(options: &Options, tasks: &Tasks) -> Result<(StateFile, Files), StartError> {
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
        let files = Files {
            tags,
            kv,
            reaped,
            maintenance: LocalMaintenance::open(dir)?,
            warnings,
        };
        Ok((StateFile { store, remembered }, files))
    };
    match options.data_dir {
        Some(_) => tasks
            .spawn_blocking(open)
            .await
            .expect("reading does not panic"),
        None => open(),
    }
}

/// Updates the stored peers with their current ports, if those are found in [`LOOK_UP_TIMEOUT`].
async fn update_peer_ports(remembered: &mut StoredState, ports: &dyn PortMap) {
    let contacts = remembered.contacts.clone().into_iter().enumerate();
    let look_ups = contacts.map(|(place, contact)| async move {
        let port = ports.look_up(&contact.name, contact.address.ip()).await;
        Some((place, port.ok()?))
    });
    let found = stream::iter(look_ups).buffer_unordered(LOOK_UPS_AT_ONCE);
    let in_time = found.take_until(tokio::time::sleep(LOOK_UP_TIMEOUT));
    let found: Vec<_> = in_time.collect().await;
    for (place, port) in found.into_iter().flatten() {
        remembered.contacts[place].address.set_port(port);
    }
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
