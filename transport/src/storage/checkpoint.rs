//! Decides when to persist the engine's state, and composes it.
//!
//! An incarnation must never be reused, even after a crash. The file therefore holds a ceiling that is
//! `RESERVE` above the current incarnation. The ceiling is raised when half of that reserve is used. A
//! restart begins above the ceiling.

use std::path::PathBuf;
use std::sync::Arc;

use convoke_core::output::Keys;
use convoke_core::{Engine, Incarnation, Instant, KnownPeer, Membership, NodeName};

use crate::credentials::store::CredentialStore;
use crate::options::Options;
use crate::security::Mode;
use crate::storage::address_book::{self, Place};
use crate::storage::cadence;
use crate::storage::file::StoredState;
use crate::storage::writer::StateWriter;
use crate::view::Entries;

/// How far the stored ceiling is above the current incarnation.
pub(crate) const RESERVE: u64 = 1024;
/// The stored address book is outdated after one change for every this many live members. Until then,
/// it names enough running members for a restarted node to find its cluster.
const OUTDATED_ONE_IN: usize = 4;

/// Tracks what has been written to disk, and when the next write is due.
#[derive(Debug)]
pub(crate) struct Checkpointer {
    writer: StateWriter,
    node: NodeName,
    cluster_name: String,
    /// Whether a discovery strategy is configured.
    discovery: bool,
    discovery_stopped: bool,
    /// See [`StoredState::secrets`].
    secrets: Vec<String>,
    secret_file: Option<Arc<PathBuf>>,
    entries: Entries,
    /// See [`StoredState::pending_keys`].
    pending_keys: Keys,
    written: Option<Membership>,
    /// The revision of the vote record that was last given to the writer, if it was not yet on disk at
    /// that time.
    votes: Option<u64>,
    /// When to write pending changes to the address book or the tombstones.
    due: Option<Instant>,
    /// The size of the stored address book.
    contacts: usize,
    /// How many more changes of members it takes until that is outdated.
    changes_left: usize,
    /// The number of live members above which the address book is written after the shortest delay.
    outgrown: usize,
    /// Set while the address book has its own file.
    beside: Option<Beside>,
}

/// The last write of an address book to its own file.
#[derive(Debug)]
struct Beside {
    sample: Vec<KnownPeer>,
    /// The epoch of the voter set that the sample has.
    epoch: Option<u64>,
    /// The writer's number for it.
    number: u64,
}

impl Checkpointer {
    pub(crate) fn new(options: &Options, stored: Option<&StoredState>) -> Self {
        Self {
            writer: StateWriter::none(),
            node: options.name.clone(),
            cluster_name: options.cluster_name.clone(),
            discovery: options.discovery,
            discovery_stopped: stored.is_some_and(|state| state.discovery_stopped),
            secrets: stored
                .map(|state| state.secrets.clone())
                .unwrap_or_default(),
            secret_file: None,
            entries: Entries::default(),
            pending_keys: stored.map_or(Keys::Kept, |state| state.pending_keys),
            written: None,
            votes: None,
            due: None,
            contacts: 0,
            changes_left: 0,
            outgrown: 0,
            beside: None,
        }
    }

    /// Sets the writer for all later checkpoints.
    pub(crate) fn keep(&mut self, writer: StateWriter) {
        self.writer = writer;
    }

    /// A handle for waiting until submitted writes are on disk.
    pub(crate) fn writer(&self) -> StateWriter {
        self.writer.clone()
    }

    /// Writes a changed membership at once, unless only the incarnation rose and at least half of
    /// the reserve is left.
    pub(crate) fn on_membership(&mut self, engine: &Engine, membership: &Membership) {
        let enough = self.written.as_ref().is_some_and(|written| {
            let same = Membership {
                incarnation: membership.incarnation,
                ..written.clone()
            };
            let left = written
                .incarnation
                .0
                .saturating_sub(membership.incarnation.0);
            same == *membership && left >= RESERVE / 2
        });
        if !enough {
            self.write(engine);
        }
    }

    /// Writes a changed vote record at once. Without a data directory it counts as stored.
    pub(crate) fn store_votes(&mut self, engine: &mut Engine, now: Instant) {
        if !self.writer.is_kept() {
            // Reporting a revision as stored lets the node's own vote take effect, which can change the
            // record again.
            while let Some(revision) = engine.unstored_votes() {
                engine.votes_stored(now, revision);
            }
        } else if engine.unstored_votes() > self.votes {
            match self.current_sample(engine) {
                Some(sample) => {
                    let state = self.state(engine, sample, Place::Unchanged);
                    self.submit(engine, state);
                }
                None => self.write(engine),
            }
        }
    }

    /// The sample for a write that leaves the address book alone. There is none until the address book is on
    /// disk, because the writer drops a waiting state for a newer one.
    fn current_sample(&self, engine: &Engine) -> Option<Vec<KnownPeer>> {
        let beside = self.beside.as_ref()?;
        let is_stored = matches!(self.writer.result(beside.number), Some(Ok(())));
        let has_same_voters = beside.epoch == engine.quorum_status().epoch();
        let place = |it: &Membership| (it.cluster, it.admission);
        let has_stayed = self.written.as_ref().map(place) == Some(place(&engine.membership()));
        (is_stored && has_same_voters && has_stayed).then(|| beside.sample.clone())
    }

    /// Follows the node's secrets.
    pub(crate) fn on_credentials(&mut self, engine: &Engine, store: &CredentialStore) {
        let (status, file) = (store.status(), store.rotatable_file());
        let secrets = if status.mode == Mode::Secret {
            &status.secrets[..]
        } else {
            &[]
        };
        if self.secrets == secrets && self.secret_file == file {
            return;
        }
        self.secret_file = file;
        self.secrets = secrets.to_vec();
        self.write(engine);
    }

    /// Marks `kv.log` as outdated if the entry changes it. The mark goes to the disk with the new membership.
    pub(crate) fn on_entered(&mut self, engine: &Engine, keys: Keys, holds_keys: bool) {
        self.entries.count(keys);
        if keys == Keys::Replaced || (keys == Keys::Demoted && holds_keys) {
            self.pending_keys = self.pending_keys.max(keys);
            self.write(engine);
        }
    }

    /// `kv.log` has the keys as these entries have left them.
    pub(crate) fn on_keys_stored(&mut self, engine: &Engine, entries: Entries) {
        if entries == self.entries && self.pending_keys != Keys::Kept {
            self.pending_keys = Keys::Kept;
            self.write(engine);
        }
    }

    /// Members or addresses changed: schedules a write.
    pub(crate) fn on_members(&mut self, engine: &Engine, now: Instant) {
        if self.writer.is_kept() {
            self.changes_left = self.changes_left.saturating_sub(1);
            let delay = if engine.size() > self.outgrown {
                cadence::DELAY_MIN
            } else if self.changes_left == 0 {
                cadence::outdated_delay(self.contacts)
            } else {
                cadence::routine_delay(self.contacts)
            };
            let due = now + delay;
            self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        }
    }

    /// Schedules an immediate write, so that a crash cannot undo a removal. The removals in one
    /// batch of inputs share that write.
    pub(crate) fn on_removed(&mut self, now: Instant) {
        if self.writer.is_kept() {
            self.due = Some(now);
        }
    }

    /// When [`Checkpointer::on_time`] has something to do.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.due
    }

    pub(crate) fn on_time(&mut self, engine: &Engine, now: Instant) {
        if self.due.is_some_and(|due| due <= now) {
            self.write(engine);
        }
    }

    /// Submits the current state to the writer.
    pub(crate) fn write(&mut self, engine: &Engine) {
        if self.writer.is_kept() {
            let state = self.compose(engine);
            self.submit(engine, state);
            if let Some(beside) = &mut self.beside {
                beside.number = self.writer.submitted();
            }
        }
    }

    fn submit(&mut self, engine: &Engine, state: StoredState) {
        self.votes = engine.unstored_votes();
        self.writer.write(state, self.votes);
    }

    /// Builds the whole state to store, and records it as written.
    pub(crate) fn compose(&mut self, engine: &Engine) -> StoredState {
        self.due = None;
        let contacts = engine.known_peers();
        self.contacts = contacts.len();
        // Without a voter set, quorum after a restart depends on the stored members, so even one new
        // member is written after the shortest delay.
        let status = engine.quorum_status();
        let size = engine.size();
        let has_voters = status.epoch().is_some();
        self.outgrown = if has_voters { size + size / 2 } else { size };
        // Without autoheal, the stored states decide to which side of a partition the node returns.
        let may_lag = has_voters && engine.config().autoheal;
        self.changes_left = if may_lag { size / OUTDATED_ONE_IN } else { 0 };
        // A node that could not do without any of its stored members keeps them all in `state.json`.
        self.beside = (may_lag && contacts.len() > address_book::INLINE_MAX).then(|| Beside {
            sample: address_book::sample(&contacts, &status.voters().map(NodeName::id).collect()),
            epoch: status.epoch(),
            number: 0,
        });
        let place = (self.beside.as_ref()).map_or(Place::Inline, |it| Place::Beside {
            sample: it.sample.clone(),
        });
        self.state(engine, contacts, place)
    }

    fn state(&mut self, engine: &Engine, contacts: Vec<KnownPeer>, place: Place) -> StoredState {
        let used = engine.membership();
        if self.discovery {
            self.discovery_stopped = !used.discovery;
        }
        let ceiling = Incarnation(used.incarnation.0.saturating_add(RESERVE));
        let membership = Membership {
            incarnation: ceiling,
            ..used
        };
        self.written = Some(membership.clone());
        StoredState {
            node: self.node.clone(),
            cluster_name: self.cluster_name.clone(),
            address: Some(engine.profile().address.ip()),
            membership,
            discovery_stopped: self.discovery_stopped,
            contacts,
            place,
            tombstones: engine.tombstones(),
            votes: engine.vote_record().cloned(),
            secrets: self.secrets.clone(),
            secret_file: (self.secret_file.as_ref()).map(|it| it.to_string_lossy().into()),
            pending_keys: self.pending_keys,
        }
    }
}
