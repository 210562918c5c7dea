//! Creates the engine from the stored state, and writes its first state.

use std::num::NonZeroU16;

use convoke_core::output::Keys;
use convoke_core::release::{Instances, Pause};
use convoke_core::{ClusterId, DiscoveryStep, Engine, Incarnation, Instance, Membership, Start};

use super::open::{Files, Io, StateFile};
use crate::error::StartError;
use crate::host::runtime::random;
use crate::links::shared::Shared;
use crate::links::shared::input::Input;
use crate::options::Options;
use crate::seeds::table::SeedTable;
use crate::storage::checkpoint::Checkpointer;
use crate::storage::file::{Store, StoredState};
use crate::storage::kv_log::Opened;
use crate::storage::writer::StateWriter;
use crate::view::serving::{LocalState, NotServing};

/// An engine whose state is on the disk, and which has sent nothing yet.
pub(super) struct Protocol {
    pub(super) engine: Engine,
    pub(super) checkpointer: Checkpointer,
    pub(super) local_state: LocalState,
    /// What an earlier run still had to do with the keys after a join.
    pub(super) pending_keys: Keys,
    /// See [`Started::may_enable_discovery`](super::Started::may_enable_discovery).
    pub(super) may_enable_discovery: bool,
    /// See [`Started::resumed_discovery`](super::Started::resumed_discovery).
    pub(super) resumed_discovery: bool,
}

impl Protocol {
    pub(super) async fn create(
        options: &Options,
        StateFile { store, remembered }: StateFile,
        files: &Files,
        io: &Io,
    ) -> Result<Self, StartError> {
        let shared = &io.shared;
        let local_state = local_state(options, files);
        let mut checkpointer = Checkpointer::new(options, remembered.as_ref());
        let pending_keys = remembered.as_ref().map_or(Keys::Kept, |it| it.pending_keys);
        let resumed_discovery = options.discovery && remembered.is_some();
        let is_discovery_stopped = remembered.as_ref().is_some_and(|it| it.discovery_stopped);
        let discovery = options.discovery && !is_discovery_stopped;

        let mut engine = engine(options, io, remembered, discovery, local_state);
        let may_enable_discovery =
            !(options.discovery || is_discovery_stopped || engine.membership().withdrawn);
        checkpointer.on_credentials(&engine, &shared.credential_store);
        if let Some(store) = store {
            let writer = first_write(store, checkpointer.compose(&engine), shared).await?;
            checkpointer.keep(writer);
            if let Some(revision) = engine.unstored_votes() {
                engine.votes_stored(shared.now(), revision);
            }
        }
        let step = if options.discovery {
            DiscoveryStep::Configured
        } else {
            DiscoveryStep::Unconfigured
        };
        engine.handle_discovery(shared.now(), step);
        checkpointer.store_votes(&mut engine, shared.now());
        Ok(Self {
            engine,
            checkpointer,
            local_state,
            pending_keys,
            may_enable_discovery,
            resumed_discovery,
        })
    }
}

/// What the node's first profile announces.
fn local_state(options: &Options, files: &Files) -> LocalState {
    let kv = files.kv.as_ref();
    let mut state = LocalState::default();
    state.keys.holds_keys = kv.is_some_and(Opened::holds_keys);
    state.is_new = !kv.is_some_and(Opened::has_past);
    state.is_worker = !options.voter;
    state.pause = Pause::of(&options.engine);
    state.withdrawal = files.maintenance.is_on().then_some(NotServing::Maintenance);
    if options.restores_tags {
        state.instances.word = Instances::Restoring;
    }
    state
}

fn engine(
    options: &Options,
    Io { shared, ports, .. }: &Io,
    remembered: Option<StoredState>,
    discovery: bool,
    local_state: LocalState,
) -> Engine {
    let started_ms = shared.clock.started_ms();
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
            let cluster = if discovery {
                ClusterId::from_name(&options.cluster_name)
            } else {
                ClusterId(u128::from_le_bytes(random()))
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
        version: local_state.version(),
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

/// Writes the state before the node sends anything, so that an incarnation is never reused. Returns the
/// writer of the later states.
async fn first_write(
    store: Store,
    state: StoredState,
    shared: &Shared,
) -> Result<StateWriter, StartError> {
    let write = move || store.write(&state).map(|()| store);
    let written = shared.tasks.spawn_blocking(write).await;
    let store = written.expect("writing a store does not panic")?;
    Ok(StateWriter::start(
        store,
        &shared.tasks,
        shared.disk.clone(),
        shared.inputs.clone(),
        Input::VotesStored,
    ))
}
