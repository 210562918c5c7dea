//! Reads and writes `state.json`: cluster id, incarnation, known peers, tombstones and votes.
//!
//! The file is replaced atomically (write, fsync, rename, fsync the directory) and carries a
//! checksum. The directory stays locked for as long as the [`Store`] exists.
//!
//! Nothing is salvaged from a damaged file: an outdated vote record could break the quorum
//! guarantee, whereas voting tolerates a node that has no record.

use std::borrow::Cow;
use std::fs::File;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use convoke_core::output::Keys;
use convoke_core::remedy::Step;
use convoke_core::voting::VoteRecord;
use convoke_core::{
    Admission, ClusterId, Incarnation, KnownPeer, Membership, NodeId, NodeName, Withdrawal,
};
use serde::{Deserialize, Serialize};

use crate::error::StoreError;
use crate::host::warning::Warning;
use crate::storage::address_book::{self, Place};
use crate::storage::damaged;
use crate::storage::data_dir::{has_lock, lock, make_private, needs_private_mode, require_claimed};
use crate::storage::frame::{self, FORMAT, Unreadable, checksum};
use crate::storage::health::DataFile;
use crate::storage::kv_log::KvLog;

const FILE: &str = DataFile::State.name();

/// The state that survives a restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredState {
    /// The node that owns the data directory.
    pub(crate) node: NodeName,
    /// The cluster name that the node was configured with.
    pub(crate) cluster_name: String,
    /// The IP address that the node advertised. `None` in a file from before version 0.1.5.
    pub(crate) address: Option<IpAddr>,
    /// The cluster id and join epoch. The incarnation is a ceiling: no higher one has been used.
    pub(crate) membership: Membership,
    /// Whether discovery was stopped, by a leave or by an operator.
    pub(crate) discovery_stopped: bool,
    /// The address book.
    pub(crate) contacts: Vec<KnownPeer>,
    pub(crate) place: Place,
    /// Removed members, oldest first.
    pub(crate) tombstones: Vec<(NodeId, Admission)>,
    /// `None` in a file that version 0.1.0 wrote.
    pub(crate) votes: Option<VoteRecord>,
    /// The fingerprints of the node's secrets. Empty in PKI mode, and in a file from before version 0.1.7.
    pub(crate) secrets: Vec<String>,
    /// The canonical path of their file, if a rotation can rewrite it.
    pub(crate) secret_file: Option<String>,
    /// What the node's entry into its cluster has made of its keys, while `kv.log` may not show that yet.
    /// Otherwise `Kept`. That file names only the cluster id, which a move need not change.
    pub(crate) pending_keys: Keys,
}

impl StoredState {
    fn check_owner(&self, dir: &Path, name: &NodeName, cluster: &str) -> Result<(), StoreError> {
        if self.node != *name {
            return Err(StoreError::OtherName {
                dir: dir.to_owned(),
                found: self.node.clone(),
                wanted: name.clone(),
            });
        }
        // A node that has never had a peer may change its cluster name, unless it would lose keys.
        let alone = !self.membership.admitted && self.contacts.is_empty();
        if self.cluster_name != cluster && (!alone || KvLog::has_cluster_keys(dir)) {
            return Err(StoreError::OtherCluster {
                dir: dir.to_owned(),
                found: self.cluster_name.clone(),
                wanted: cluster.to_owned(),
            });
        }
        Ok(())
    }
}

/// A data directory that this process has locked.
#[derive(Debug)]
pub(crate) struct Store {
    dir: PathBuf,
    /// Holds the lock until it is dropped.
    _lock: File,
    /// Set if the file was damaged.
    pub(crate) warning: Option<Warning>,
}

impl Store {
    /// Locks the directory for this node, creating it if necessary, and reads any stored state. A
    /// damaged file is set aside.
    pub(crate) fn open(
        dir: &Path,
        name: &NodeName,
        cluster_name: &str,
    ) -> Result<(Self, Option<StoredState>), StoreError> {
        make_private(dir, || Ok(matches!(Self::read(dir)?, Found::State(_))))?;
        Self::refuse_foreign(dir)?;
        let mut store = Self {
            dir: dir.to_owned(),
            _lock: lock(dir)?,
            warning: None,
        };
        let mut remembered = match Self::read(dir)? {
            Found::State(remembered) => *remembered,
            Found::Nothing => return Ok((store, None)),
            Found::Damaged { bytes, cause } => {
                let then = &format!(
                    "the node starts without its cluster, as after a lost disk. Unless discovery finds the cluster, {}",
                    Step::JOIN_A_MEMBER
                );
                store.warning = Some(damaged::set_aside(dir, FILE, &bytes, &cause, then)?);
                return Ok((store, None));
            }
        };
        remembered.check_owner(dir, name, cluster_name)?;
        if std::mem::replace(&mut remembered.place, Place::Inline) != Place::Inline {
            match address_book::read(dir, &remembered.membership) {
                Ok(all) => remembered.contacts = all,
                Err(cause) => {
                    tracing::warn!(node = %name, "{cause}, so the node contacts only the members in {FILE}, and learns the others from them");
                }
            }
        }
        Ok((store, Some(remembered)))
    }

    /// What [`Store::open`] would refuse or warn of. Takes no lock and changes nothing.
    pub(crate) fn check(
        dir: &Path,
        name: &NodeName,
        cluster_name: &str,
    ) -> Result<Option<String>, StoreError> {
        if dir.is_dir() {
            needs_private_mode(dir, || Ok(matches!(Self::read(dir)?, Found::State(_))))?;
        }
        Self::refuse_foreign(dir)?;
        match Self::read(dir)? {
            Found::Nothing => Ok(None),
            Found::State(state) => state.check_owner(dir, name, cluster_name).map(|()| None),
            Found::Damaged { cause, .. } => Ok(Some(format!(
                "{} is damaged ({cause}): a start sets it aside, and the node loses its cluster",
                dir.join(FILE).display()
            ))),
        }
    }

    /// The state in another node's directory, if it can be read. Takes no lock and changes nothing.
    pub(super) fn peek(dir: &Path) -> Option<StoredState> {
        match Self::read(dir).ok()? {
            Found::State(state) => Some(*state),
            Found::Nothing | Found::Damaged { .. } => None,
        }
    }

    /// Fails if the state file is invalid and no node has used the directory, because the file may then
    /// belong to another program.
    fn refuse_foreign(dir: &Path) -> Result<(), StoreError> {
        if !has_lock(dir)
            && let Found::Damaged { cause, .. } = Self::read(dir)?
        {
            let file = dir.join(FILE);
            return Err(StoreError::Corrupt { file, cause });
        }
        Ok(())
    }

    pub(crate) fn file(&self) -> PathBuf {
        self.dir.join(FILE)
    }

    /// Replaces the stored state. Blocks until it is on disk.
    pub(crate) fn write(&self, remembered: &StoredState) -> Result<(), StoreError> {
        require_claimed(&self.dir)?;
        if let Place::Beside { .. } = remembered.place {
            address_book::write(&self.dir, &remembered.membership, &remembered.contacts)?;
        }
        frame::replace(&self.dir, FILE, to_text(remembered))?;
        if remembered.place == Place::Inline {
            address_book::remove(&self.dir);
        }
        Ok(())
    }

    fn read(dir: &Path) -> Result<Found, StoreError> {
        let file = dir.join(FILE);
        let Some(bytes) = frame::read(&file)? else {
            return Ok(Found::Nothing);
        };
        match from_bytes(&bytes) {
            Ok(state) => Ok(Found::State(Box::new(state))),
            Err(Unreadable::Damaged(cause)) => Ok(Found::Damaged { bytes, cause }),
            Err(Unreadable::Newer(found)) => Err(StoreError::Newer {
                file,
                found,
                known: FORMAT,
            }),
        }
    }
}

enum Found {
    Nothing,
    State(Box<StoredState>),
    Damaged { bytes: Vec<u8>, cause: String },
}

#[derive(Serialize, Deserialize)]
struct Content<'a> {
    node: NodeName,
    cluster_name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
    cluster_id: String,
    admission: Admission,
    admitted: bool,
    incarnation_ceiling: Incarnation,
    discovery: bool,
    discovery_stopped: bool,
    withdrawn: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    withdrawal: Option<Withdrawal>,
    #[serde(default)]
    down: bool,
    address_book: Cow<'a, [KnownPeer]>,
    /// Whether that is only a sample. A release that erases this field also writes the whole address book.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_sample: bool,
    tombstones: Vec<(String, Admission)>,
    /// Absent in a file that version 0.1.0 wrote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    votes: Option<VoteRecord>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    secret_fingerprints: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    secret_file: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_former_keys: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_lone_keys: bool,
}

fn to_text(remembered: &StoredState) -> String {
    let StoredState {
        node,
        cluster_name,
        address,
        membership,
        discovery_stopped,
        contacts,
        place,
        tombstones,
        votes,
        secrets,
        secret_file,
        pending_keys,
    } = remembered;
    let content = Content {
        node: node.clone(),
        cluster_name: cluster_name.clone(),
        address: *address,
        cluster_id: membership.cluster.to_string(),
        admission: membership.admission,
        admitted: membership.admitted,
        incarnation_ceiling: membership.incarnation,
        discovery: membership.discovery,
        discovery_stopped: *discovery_stopped,
        withdrawn: membership.withdrawn,
        withdrawal: membership.withdrawal.clone(),
        down: membership.down,
        address_book: match place {
            Place::Beside { sample } => sample.into(),
            Place::Inline | Place::Unchanged => contacts.into(),
        },
        is_sample: *place != Place::Inline,
        tombstones: tombstones
            .iter()
            .map(|(id, stay)| (id.to_string(), *stay))
            .collect(),
        votes: votes.clone(),
        secret_fingerprints: secrets.clone(),
        secret_file: secret_file.clone(),
        has_former_keys: *pending_keys == Keys::Replaced,
        has_lone_keys: *pending_keys == Keys::Demoted,
    };
    frame::to_text(&content)
}

fn from_bytes(bytes: &[u8]) -> Result<StoredState, Unreadable> {
    let content: Content<'_> = frame::from_bytes(bytes)?;
    let id = |text: &str| u64::from_str_radix(text, 16).map(NodeId);
    let tombstones = content
        .tombstones
        .iter()
        .map(|(text, stay)| Ok((id(text)?, *stay)));
    let tombstones: Result<_, std::num::ParseIntError> = tombstones.collect();
    let cluster = u128::from_str_radix(&content.cluster_id, 16).map_err(frame::damaged)?;
    Ok(StoredState {
        node: content.node,
        cluster_name: content.cluster_name,
        address: content.address,
        membership: Membership {
            cluster: ClusterId(cluster),
            admission: content.admission,
            admitted: content.admitted,
            incarnation: content.incarnation_ceiling,
            discovery: content.discovery,
            withdrawn: content.withdrawn,
            withdrawal: content.withdrawal,
            down: content.down,
        },
        discovery_stopped: content.discovery_stopped,
        contacts: content.address_book.into_owned(),
        place: if content.is_sample {
            Place::Unchanged
        } else {
            Place::Inline
        },
        tombstones: tombstones.map_err(frame::damaged)?,
        votes: content.votes,
        secrets: content.secret_fingerprints,
        secret_file: content.secret_file,
        pending_keys: match (content.has_former_keys, content.has_lone_keys) {
            (true, _) => Keys::Replaced,
            (false, true) => Keys::Demoted,
            (false, false) => Keys::Kept,
        },
    })
}

/// Checks that any state that is read survives being written. The input is tried both as a whole
/// file and as the state inside a frame with a valid checksum.
pub(crate) fn fuzz(input: &[u8]) {
    let state = String::from_utf8_lossy(input);
    let (state, sum) = (state.trim(), checksum(state.trim()));
    let framed = format!(r#"{{"format":1,"sha256":"{sum}","state":{state}}}"#);
    for state in [input, framed.as_bytes()].map(from_bytes).iter().flatten() {
        assert!(from_bytes(to_text(state).as_bytes()).is_ok_and(|again| again == *state));
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use convoke_core::Life;
    use convoke_core::member::Standing;

    use super::*;

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    fn remembered() -> StoredState {
        let life = Life {
            admission: Admission(3),
            incarnation: Incarnation(1_782_120_000_000),
        };
        let membership = Membership {
            cluster: ClusterId(u128::MAX / 3),
            admission: Admission(2),
            admitted: true,
            incarnation: Incarnation(1_782_120_001_024),
            discovery: true,
            withdrawn: false,
            withdrawal: None,
            down: true,
        };
        let address = "[::1]:4371".parse().unwrap();
        StoredState {
            node: name("a@10.0.0.1"),
            cluster_name: "convoke".to_owned(),
            address: None,
            membership,
            discovery_stopped: false,
            contacts: vec![KnownPeer {
                name: name("b1@::1"),
                address,
                standing: Standing::failed(life),
                forgotten: true,
                crashed: true,
            }],
            place: Place::Inline,
            tombstones: vec![(NodeId(u64::MAX - 1), Admission(7))],
            votes: None,
            secrets: Vec::new(),
            secret_file: None,
            pending_keys: Keys::Kept,
        }
    }

    fn open(dir: &Path) -> Result<(Store, Option<StoredState>), StoreError> {
        Store::open(dir, &name("a@10.0.0.1"), "convoke")
    }

    /// A directory with a valid state file, and the path of that file.
    fn written() -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        open(dir.path()).unwrap().0.write(&remembered()).unwrap();
        let file = dir.path().join(FILE);
        (dir, file)
    }

    #[test]
    fn written_state_is_read_back() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("deep/inside");
        let (store, nothing) = open(&dir).unwrap();
        assert_eq!(nothing, None);
        store.write(&remembered()).unwrap();
        store.write(&remembered()).unwrap();
        drop(store);
        assert_eq!(open(&dir).unwrap().1, Some(remembered()));
        assert_eq!(
            fs::metadata(&dir).unwrap().permissions().mode() & 0o777,
            0o700
        );
        assert_eq!(
            fs::metadata(dir.join(FILE)).unwrap().permissions().mode() & 0o777,
            0o600
        );
        assert!(!dir.join("state.json.new").exists());
    }

    /// A state whose address book has its own file, and its sample.
    fn large() -> (StoredState, Vec<KnownPeer>) {
        let mut state = remembered();
        let contact = |n| KnownPeer {
            name: name(&format!("n{n}@h")),
            ..state.contacts[0].clone()
        };
        state.contacts = (0..300).map(contact).collect();
        let voters = [state.contacts[200].name.id()].into();
        let sample = address_book::sample(&state.contacts, &voters);
        assert_eq!((sample.len(), &sample[0]), (4, &state.contacts[200]));
        state.place = Place::Beside {
            sample: sample.clone(),
        };
        (state, sample)
    }

    #[test]
    fn a_write_of_the_sample_keeps_a_large_address_book() {
        let (state, sample) = large();
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = open(dir.path()).unwrap();
        store.write(&state).unwrap();
        let later = StoredState {
            contacts: sample,
            place: Place::Unchanged,
            discovery_stopped: true,
            ..state.clone()
        };
        store.write(&later).unwrap();
        drop(store);
        assert!(fs::metadata(dir.path().join(FILE)).unwrap().len() < 2000);
        let whole = StoredState {
            contacts: state.contacts,
            place: Place::Inline,
            ..later
        };
        assert_eq!(open(dir.path()).unwrap().1, Some(whole));
    }

    #[test]
    fn the_sample_stands_in_for_an_address_book_that_is_lost_or_of_another_cluster() {
        let (state, sample) = large();
        let mut moved = state.membership.clone();
        moved.admission.0 += 1;
        let book = |dir: &Path| dir.join("state.json.members");
        let faults: [&dyn Fn(&Path); 3] = [
            &|dir| fs::remove_file(book(dir)).unwrap(),
            &|dir| fs::write(book(dir), "{").unwrap(),
            &|dir| address_book::write(dir, &moved, &state.contacts).unwrap(),
        ];
        for fault in faults {
            let dir = tempfile::tempdir().unwrap();
            open(dir.path()).unwrap().0.write(&state).unwrap();
            fault(dir.path());
            assert_eq!(open(dir.path()).unwrap().1.unwrap().contacts, sample);
        }
    }

    #[test]
    fn an_address_book_from_before_a_rollback_is_ignored_and_then_deleted() {
        let dir = tempfile::tempdir().unwrap();
        open(dir.path()).unwrap().0.write(&large().0).unwrap();
        fs::write(dir.path().join(FILE), to_text(&remembered())).unwrap();
        let (store, state) = open(dir.path()).unwrap();
        assert_eq!(state, Some(remembered()));
        store.write(&remembered()).unwrap();
        assert!(!dir.path().join("state.json.members").exists());
    }

    #[test]
    fn the_largest_member_list_is_read_back() {
        let host = vec!["h".repeat(62); 4].join(".");
        let mut large = remembered();
        large.contacts[0].name = name(&format!("{}@{host}", "n".repeat(64)));
        large.contacts = vec![large.contacts[0].clone(); convoke_core::Config::lan().members_max];
        let dir = tempfile::tempdir().unwrap();
        open(dir.path()).unwrap().0.write(&large).unwrap();
        assert!(fs::metadata(dir.path().join(FILE)).unwrap().len() > 64 << 20);
        assert!(open(dir.path()).unwrap().1 == Some(large));
    }

    #[test]
    fn a_locked_directory_is_refused_and_its_holder_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let first = open(dir.path()).unwrap();
        let error = open(dir.path()).unwrap_err().to_string();
        assert!(
            error.contains(&format!("(pid {})", std::process::id())),
            "{error}"
        );
        drop(first);
        open(dir.path()).unwrap();
    }

    #[test]
    fn a_file_truncated_at_any_byte_is_damaged() {
        let (dir, file) = written();
        let whole = fs::read(&file).unwrap();
        for length in (0..whole.len() - 2).step_by(13) {
            fs::write(&file, &whole[..length]).unwrap();
            let (store, state) = open(dir.path()).unwrap();
            assert!(
                state.is_none() && store.warning.is_some() && !file.exists(),
                "{length}"
            );
        }
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let (dir, file) = written();
        let whole = fs::read(&file).unwrap();
        for at in (0..whole.len() - 1).step_by(7) {
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            fs::write(&file, &flipped).unwrap();
            // A change outside the checksummed text can be harmless.
            match open(dir.path()) {
                Ok((store, None)) => assert!(store.warning.is_some(), "{at}"),
                Ok((_, read)) => assert_eq!(read, Some(remembered()), "{at}"),
                Err(StoreError::Newer { .. }) => {}
                Err(error) => panic!("{at}: {error}"),
            }
        }
    }

    #[test]
    fn a_file_that_no_node_wrote_is_left_alone() {
        for mode in [0o700, 0o755] {
            let dir = tempfile::tempdir().unwrap();
            fs::set_permissions(&dir, fs::Permissions::from_mode(mode)).unwrap();
            fs::write(dir.path().join(FILE), "{}").unwrap();
            let error = open(dir.path()).unwrap_err().to_string();
            assert!(error.contains("use an empty or new directory"), "{error}");
            assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
            assert_eq!(fs::read(dir.path().join(FILE)).unwrap(), b"{}");
        }
    }

    #[test]
    fn empty_leftovers_do_not_block_a_volume_that_was_opened_to_its_group() {
        for lock in [&b""[..], b"\0\0\0\0"] {
            let dir = tempfile::tempdir().unwrap();
            for name in [FILE, "state.json.new", "http.token"] {
                fs::write(dir.path().join(name), "").unwrap();
            }
            fs::write(dir.path().join("lock"), lock).unwrap();
            fs::set_permissions(&dir, fs::Permissions::from_mode(0o770)).unwrap();
            let (store, _) = open(dir.path()).unwrap();
            assert!(
                store
                    .warning
                    .as_ref()
                    .unwrap()
                    .to_string()
                    .contains("was empty")
            );
            store.write(&remembered()).unwrap();
        }
    }

    #[test]
    fn a_newer_format_is_refused_with_the_fix() {
        let (dir, file) = written();
        fs::write(&file, r#"{"format": 2, "else": true}"#).unwrap();
        let error = open(dir.path()).unwrap_err().to_string();
        assert!(
            error.contains("format 2") && error.contains("newer"),
            "{error}"
        );
    }

    #[test]
    fn another_name_is_refused_with_both_fixes() {
        let (dir, _) = written();
        let error = Store::open(dir.path(), &name("b@10.0.0.1"), "convoke").unwrap_err();
        assert_matches!(error, StoreError::OtherName { .. });
        let error = error.to_string();
        assert!(
            error.contains("Start it as a@10.0.0.1") && error.contains("data_dir"),
            "{error}"
        );
    }

    #[test]
    fn another_cluster_name_is_refused_only_if_the_node_was_in_a_cluster() {
        let (dir, _) = written();
        let other = |dir: &Path| Store::open(dir, &name("a@10.0.0.1"), "other");
        assert_matches!(other(dir.path()), Err(StoreError::OtherCluster { .. }));
        let mut alone = remembered();
        alone.membership.admitted = false;
        alone.contacts.clear();
        open(dir.path()).unwrap().0.write(&alone).unwrap();
        assert!(other(dir.path()).is_ok());
    }

    #[test]
    fn a_file_at_the_path_of_the_directory_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        fs::write(&file, b"").unwrap();
        for path in [file.clone(), file.join("below")] {
            let error = open(&path).unwrap_err().to_string();
            assert!(error.contains(path.to_str().unwrap()), "{error}");
        }
    }
}
