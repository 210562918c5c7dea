//! Reads and writes `kv.log`: a snapshot of the key-value state, followed by its changes.
//!
//! ```text
//! "convoke-kv\n" | format u32 | cluster id u128
//! frame of a record                                    (repeated; little endian)
//! ```
//!
//! Changes are appended and fsynced. A snapshot replaces the file atomically, on the first write of a
//! process and whenever the changes have outgrown the last snapshot. The file does not exist until
//! the first key is written.
//!
//! The log also writes its [notes](super::kv_notes), in an order that never hides missing keys from a restart.
//!
//! An open file accepts writes after it was deleted, so each write also looks at the file's path.

mod frame;

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read};
use std::iter::once;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use convoke_core::services::Record;
use convoke_core::{ClusterId, NodeName};

use self::frame::Frame;
use super::health::DataFile;
use super::kv_backup::{self, Backup};
use super::kv_notes::Notes;
use super::missing_keys::{self, KeyFile, Kind};
use super::{damaged, data_dir, whole_file};
use crate::error::{StoreError, failed};
use crate::host::filesystem;
use crate::host::warning::Warning;

const FILE: &str = DataFile::Keys.name();
const MAGIC: &[u8] = b"convoke-kv\n";
const FORMAT: u32 = 1;
const HEADER_BYTES: u64 = MAGIC.len() as u64 + 4 + 16;
const FILE_BYTES_MAX: u64 = 4 << 30;
/// How far the changes may outgrow the snapshot before they are compacted.
const SLACK_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub(crate) struct KvLog {
    dir: PathBuf,
    /// The cluster that the file belongs to. `None` if there is no file.
    cluster: Option<ClusterId>,
    /// Open after this process has written a snapshot, until a write fails.
    file: Option<File>,
    has_failed: bool,
    /// Bytes that may be appended before the next snapshot.
    room: usize,
    unwritten_backups: Vec<Backup>,
    /// As they are on the disk.
    notes: Notes,
}

/// A log and what it held.
pub(crate) struct Opened {
    pub(crate) log: KvLog,
    /// A complete record, unless there is no usable file.
    pub(crate) state: Option<Record>,
    pub(crate) warnings: Vec<Warning>,
    pub(crate) is_damaged: bool,
    /// Whether `state` is in a backup already.
    pub(crate) is_backed_up: bool,
}

impl Opened {
    /// Notes the keys that a node without a state file must know of: those of its host's former names, and
    /// its own, unless they belong to `cluster`. Blocks.
    pub(crate) fn note_lost_state(
        &mut self,
        name: &NodeName,
        cluster_name: &str,
        cluster: Option<ClusterId>,
    ) -> Result<(), StoreError> {
        let dir = &self.log.dir;
        let mut notes = self.log.notes.clone();
        let files = &mut notes.missing.files;
        match &self.state {
            None => files.extend(missing_keys::former_directories(dir, name, cluster_name)),
            Some(state) if self.log.cluster != cluster && has_cluster_keys(state) => {
                let cause = "the keys were set aside, because the node has lost its cluster";
                let backup = Backup::new(state.clone(), cause);
                kv_backup::write(dir, &backup)?;
                let kind = Kind::Backup;
                let path = backup.path.get().cloned();
                files.extend(path.map(|path| KeyFile { path, kind }));
                self.is_backed_up = true;
            }
            Some(_) => {}
        }
        self.log.write_notes(notes)
    }

    /// Whether the node keeps the keys that it owned in its earlier runs.
    pub(crate) fn has_past(&self) -> bool {
        self.is_damaged || self.state.as_ref().is_some_and(Record::has_writes)
    }

    /// Whether the node starts as a holder of its cluster's keys.
    pub(crate) fn holds_keys(&self) -> bool {
        let has_values = |state: &Record| state.values().next().is_some();
        self.log.notes.missing.is_empty() && self.state.as_ref().is_some_and(has_values)
    }
}

impl KvLog {
    /// Reads the log of a locked data directory, up to the first damaged record. A file without
    /// any intact record is set aside. Blocks.
    pub(crate) fn open(dir: &Path) -> Result<Opened, StoreError> {
        let path = dir.join(FILE);
        let found = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            opened => Some(read(&path, opened.map_err(failed("read", &path))?)?),
        };
        let dir = &std::path::absolute(dir).map_err(failed("read", dir))?;
        let (notes, of_notes) = Notes::read(dir)?;
        let mut log = Self {
            dir: dir.to_owned(),
            cluster: None,
            file: None,
            has_failed: false,
            room: usize::MAX,
            unwritten_backups: Vec::new(),
            notes,
        };
        let damage = found.as_ref().map(|found| log.keep_damaged(found));
        let damage = damage.transpose()?.flatten();
        let (cluster, state) = found.and_then(|found| found.state).unzip();
        log.cluster = cluster;
        Ok(Opened {
            log,
            state,
            is_damaged: damage.is_some(),
            is_backed_up: false,
            warnings: damage.into_iter().chain(of_notes).collect(),
        })
    }

    /// Sets a damaged file aside, or copies it if a part stays in use. Returns the warning.
    fn keep_damaged(&mut self, found: &Found) -> Result<Option<Warning>, StoreError> {
        if found.state.is_some() && found.damage.is_none() {
            return Ok(None);
        }
        let path = self.dir.join(FILE);
        let bytes = whole_file::read(&path, FILE_BYTES_MAX)?.unwrap_or_default();
        let offset = found.damage.filter(|_| found.state.is_some());
        if offset
            .and_then(|it| bytes.get(it as usize..))
            .is_some_and(frame::is_torn)
        {
            return Ok(None);
        }
        // The note comes first, because a crash after the rename would leave no sign of the damage.
        let copy = self.dir.join(damaged::name_for(&self.dir, FILE, &bytes));
        let mut notes = self.notes.clone();
        notes.missing.files.insert(KeyFile {
            path: copy.clone(),
            kind: Kind::DamagedLog,
        });
        self.write_notes(notes)?;
        let Some(offset) = offset else {
            let then = "the node waits for a member that has the keys";
            return damaged::set_aside(&self.dir, FILE, &bytes, "no record is intact", then)
                .map(Some);
        };
        // The next start must not find the same damage again.
        self.room = 0;
        let message = format!(
            "{} is damaged at byte {offset}: the node waits for a member that has the later changes. The file was copied to {}",
            path.display(),
            damaged::copy(&self.dir, FILE, &bytes)?,
        );
        Ok(Some(Warning::DamagedFile { copy, message }))
    }

    pub(super) fn exists(dir: &Path) -> bool {
        dir.join(FILE).is_file()
    }

    /// Whether the log is readable and has a cluster-wide key. A running node may have locked the
    /// directory. Blocks.
    pub(super) fn has_cluster_keys(dir: &Path) -> bool {
        let path = dir.join(FILE);
        let found = File::open(&path).ok().and_then(|it| read(&path, it).ok());
        let state = found.and_then(|found| found.state);
        state.is_some_and(|(_, state)| has_cluster_keys(&state))
    }

    pub(crate) fn notes(&self) -> &Notes {
        &self.notes
    }

    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// Whether the file must be rewritten, even if the state has not changed.
    pub(crate) fn needs_snapshot(&self, cluster: ClusterId) -> bool {
        self.has_failed || self.room == 0 || self.cluster.is_some_and(|stored| stored != cluster)
    }

    /// Writes whatever has changed. All is on the disk when it returns. Blocks.
    pub(crate) fn write(
        &mut self,
        cluster: ClusterId,
        backups: Vec<Backup>,
        record: Option<&Record>,
        notes: Notes,
    ) -> Result<(), StoreError> {
        self.begin_write(backups, record);
        if !notes.missing.is_empty() {
            self.write_notes(notes.clone())?;
        }
        if let Some(record) = record {
            self.write_record(cluster, record)?;
        }
        self.write_notes(notes)
    }

    /// Like a [write](Self::write) that fails at its first step.
    pub(crate) fn on_refused(
        &mut self,
        backups: Vec<Backup>,
        record: Option<&Record>,
        cause: io::Error,
    ) -> StoreError {
        self.begin_write(backups, record);
        failed("write", &self.dir.join(FILE))(cause)
    }

    fn begin_write(&mut self, backups: Vec<Backup>, record: Option<&Record>) {
        self.unwritten_backups.extend(backups);
        // If any step fails, the record is lost, and the next one must be a snapshot.
        self.has_failed |= record.is_some();
    }

    fn write_notes(&mut self, notes: Notes) -> Result<(), StoreError> {
        if notes != self.notes {
            notes.write(&self.dir)?;
            self.notes = notes;
        }
        Ok(())
    }

    /// Writes the backups and then the record.
    fn write_record(&mut self, cluster: ClusterId, record: &Record) -> Result<(), StoreError> {
        // A snapshot closes the old file first. SMB cannot replace an open file, and deletes it in the attempt.
        let mut file = self.file.take().filter(|_| !record.is_complete());
        self.require_files()?;
        while let Some(backup) = self.unwritten_backups.first() {
            kv_backup::write(&self.dir, backup)?;
            self.unwritten_backups.remove(0);
        }
        let (bytes, frame) = frame::encode(|| record.encode_chunks());
        if record.is_complete() {
            let parts = once(header(cluster)).chain(frame);
            file = Some(whole_file::replace(&self.dir, FILE, parts)?);
            (self.cluster, self.room) = (Some(cluster), bytes + SLACK_BYTES);
        } else {
            let file = file
                .as_mut()
                .expect("a snapshot follows a start or a failure");
            let appended = whole_file::write_parts(file, frame).and_then(|()| file.sync_data());
            appended.map_err(failed("write", &self.dir.join(FILE)))?;
            self.require_files()?;
            self.require_same_file(file)?;
            self.room = self.room.saturating_sub(bytes);
        }
        (self.file, self.has_failed) = (file, false);
        Ok(())
    }

    /// Fails if a restart would not find the keys. Without the state file, it may clear them.
    fn require_files(&self) -> Result<(), StoreError> {
        if self.cluster.is_some() {
            data_dir::require(&self.dir.join(FILE))?;
        }
        data_dir::require(&self.dir.join(DataFile::State.name()))
    }

    /// Fails if another file has taken the place of the open one. The retry writes a snapshot.
    fn require_same_file(&self, open: &File) -> Result<(), StoreError> {
        let path = self.dir.join(FILE);
        if data_dir::persists(|| is_another_file(open, &path)) {
            let cause = io::Error::other("another program has replaced it");
            return Err(failed("write", &path)(cause));
        }
        Ok(())
    }
}

/// Whether the file at `path` is not the one that was just `written`. Neither its link count nor its inode
/// number can tell alone: some file systems always report no link, and rclone gives a renamed file two
/// numbers. But another file also lacks the latest write.
fn is_another_file(written: &File, path: &Path) -> bool {
    let (Ok(written), Ok(found)) = (written.metadata(), path.metadata()) else {
        return false;
    };
    (written.dev(), written.ino()) != (found.dev(), found.ino())
        && written.len() != filesystem::uncached_len(path).unwrap_or(found.len())
}

/// What a file holds up to its first damaged record.
struct Found {
    /// `None` if no record is intact.
    state: Option<(ClusterId, Record)>,
    /// The offset of the first damaged record.
    damage: Option<u64>,
}

/// Applies each record as it is read, so that memory follows the state and not the file.
fn read(path: &Path, input: impl Read) -> Result<Found, StoreError> {
    let mut input = BufReader::new(input);
    let header = frame::read_up_to(&mut input, HEADER_BYTES).map_err(failed("read", path))?;
    let Some(cluster) = read_header(path, &header)? else {
        let (state, damage) = (None, Some(0));
        return Ok(Found { state, damage });
    };
    let (mut intact_bytes, mut is_damaged, mut failure) = (0, false, None);
    let state = Record::compact(std::iter::from_fn(|| {
        match frame::read(&mut input) {
            Ok(Frame::Intact(record, bytes)) => {
                intact_bytes += bytes;
                return Some(record);
            }
            Ok(Frame::Unfinished) => {}
            Ok(Frame::Damaged) => is_damaged = true,
            Err(error) => failure = Some(error),
        }
        None
    }));
    failure.map_or(Ok(()), Err).map_err(failed("read", path))?;
    Ok(Found {
        state: (intact_bytes > 0).then_some((cluster, state)),
        damage: is_damaged.then_some(HEADER_BYTES + intact_bytes),
    })
}

/// The keys that a node owns do not count, because they stay with it.
fn has_cluster_keys(state: &Record) -> bool {
    state.values().any(|entry| entry.key().owner.is_none())
}

fn header(cluster: ClusterId) -> Vec<u8> {
    [MAGIC, &FORMAT.to_le_bytes(), &cluster.0.to_le_bytes()].concat()
}

/// `None` if the header is damaged.
fn read_header(path: &Path, bytes: &[u8]) -> Result<Option<ClusterId>, StoreError> {
    let Some((format, rest)) = bytes
        .strip_prefix(MAGIC)
        .and_then(<[u8]>::split_first_chunk)
    else {
        return Ok(None);
    };
    let found = u32::from_le_bytes(*format);
    if found > FORMAT {
        let (file, known) = (path.to_owned(), FORMAT);
        return Err(StoreError::Newer { file, found, known });
    }
    let id = rest.first_chunk();
    Ok(id.map(|id| ClusterId(u128::from_le_bytes(*id))))
}

/// A log of these record bodies, with valid checksums.
pub(crate) fn fuzz_file(bodies: &[&[u8]]) -> Vec<u8> {
    let frames = (bodies.iter()).flat_map(|body| frame::encode(|| once(body.to_vec())).1);
    once(header(ClusterId(7))).chain(frames).flatten().collect()
}

/// Returns the records of a log. Checks that they survive being written, and that an interrupted
/// append loses only its own record.
pub(crate) fn fuzz(input: &[u8]) -> Vec<Record> {
    let found = |bytes: &[u8]| read(FILE.as_ref(), bytes).ok();
    let state = |found: Found| found.state.map(|(_, state)| state.encode());
    let Some(stored) = found(input).and_then(state) else {
        return Vec::new();
    };
    let mut rest = &input[HEADER_BYTES as usize..];
    let records = Vec::from_iter(std::iter::from_fn(|| match frame::read(&mut rest) {
        Ok(Frame::Intact(record, _)) => Some(record),
        _ => None,
    }));
    assert_eq!(Record::compact(records.clone()).encode(), stored);
    let bodies: Vec<_> = records.iter().map(Record::encode).collect();
    for (record, body) in records.iter().zip(&bodies) {
        assert!(record.encode_chunks().flatten().eq(body.iter().copied()));
    }
    let file = fuzz_file(&Vec::from_iter(bodies.iter().map(Vec::as_slice)));
    for lost in 0..=1 {
        let again = found(&file[..file.len() - lost]).expect("the current format");
        let kept = &records[..records.len() - lost];
        let expected = (!kept.is_empty()).then(|| Record::compact(kept.to_vec()).encode());
        assert_eq!((again.damage, state(again)), (None, expected));
    }
    records
}

#[cfg(test)]
mod tests {
    use convoke_core::Instant;
    use convoke_core::services::{Now, Services, ServicesConfig};

    use super::*;

    /// Writes a log with one record for each value. Returns the file's size after each.
    fn write_log(dir: &Path, values: impl Iterator<Item = Vec<u8>>) -> Vec<usize> {
        let (instant, wall_ms, cluster) = (Instant::ORIGIN, 1, ClusterId(7));
        let (now, name) = (Now { instant, wall_ms }, "a@10.0.0.1".parse().unwrap());
        let mut machine = Services::new(ServicesConfig::default(), name, [], 1, now);
        std::fs::write(dir.join(DataFile::State.name()), "").unwrap();
        let mut log = KvLog::open(dir).unwrap().log;
        let write = |value: Vec<u8>| {
            machine
                .write(now, "key".into(), Some(value.into()))
                .unwrap();
            if log.needs_snapshot(cluster) {
                machine.request_snapshot();
            }
            log.write(
                cluster,
                Vec::new(),
                machine.take_record().as_ref(),
                Notes::default(),
            )
            .unwrap();
            std::fs::metadata(dir.join(FILE)).unwrap().len() as usize
        };
        values.map(write).collect()
    }

    /// The first byte of the stored value.
    fn stored(opened: &Opened) -> Option<u8> {
        Some(opened.state.as_ref()?.values().next()?.value()[0])
    }

    #[test]
    fn a_record_is_the_same_in_chunks_of_any_size() {
        let (instant, wall_ms) = (Instant::ORIGIN, 1);
        let (now, name) = (Now { instant, wall_ms }, "a@10.0.0.1".parse().unwrap());
        let mut machine = Services::new(ServicesConfig::default(), name, [], 1, now);
        for n in 0..200 {
            let value = (n % 7 > 0).then(|| vec![n as u8; n * n].into());
            machine.write(now, format!("k{n}").into(), value).unwrap();
        }
        let record = machine.take_record().unwrap();
        let (bytes, chunks) = (record.encode(), Vec::from_iter(record.encode_chunks()));
        assert!(chunks.concat() == bytes && chunks.iter().all(|it| it.len() < 80_000));
        for size in [1, 7, 4096, bytes.len()] {
            assert!(Record::decode_chunks(bytes.chunks(size)).unwrap().encode() == bytes);
            assert!(Record::decode_chunks(bytes[..bytes.len() - 1].chunks(size)).is_err());
        }
    }

    #[test]
    fn a_log_cut_anywhere_keeps_its_whole_records_and_damage_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, path) = (dir.path(), dir.path().join(FILE));
        let ends = write_log(dir, (0..3).map(|n| vec![n]));
        let bytes = std::fs::read(&path).unwrap();
        for cut in ends[0]..=ends[2] {
            std::fs::write(&path, &bytes[..cut]).unwrap();
            let opened = KvLog::open(dir).unwrap();
            let whole = ends.iter().filter(|end| **end <= cut).count() as u8;
            assert_eq!(
                (stored(&opened), opened.is_damaged),
                (Some(whole - 1), false)
            );
        }
        for (at, copy) in [
            (ends[0] + 1, "kv.log.damaged"),
            (ends[1] - 1, "kv.log.damaged.2"),
        ] {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            std::fs::write(&path, &damaged).unwrap();
            let opened = KvLog::open(dir).unwrap();
            assert_eq!(stored(&opened), Some(0));
            let offset = format!("at byte {}:", ends[0]);
            assert!(opened.warnings[0].to_string().contains(&offset));
            assert_eq!(std::fs::read(dir.join(copy)).unwrap(), damaged);
        }
        std::fs::write(&path, [MAGIC, &[2, 0, 0, 0]].concat()).unwrap();
        assert!(matches!(KvLog::open(dir), Err(StoreError::Newer { .. })));
    }

    #[test]
    fn a_torn_append_is_no_damage_but_a_flipped_bit_in_the_last_record_is() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let path = dir.join(FILE);
        let ends = write_log(dir, (1..4).map(|n| vec![n; 2000]));
        let bytes = std::fs::read(&path).unwrap();
        let open = |change: &dyn Fn(&mut [u8])| {
            let mut changed = bytes.clone();
            change(&mut changed);
            std::fs::write(&path, changed).unwrap();
            let opened = KvLog::open(dir).unwrap();
            (stored(&opened), opened.is_damaged)
        };
        for lost in [
            ends[1]..ends[2],
            ends[1]..ends[1] + 512,
            ends[2] - 512..ends[2],
        ] {
            assert_eq!(open(&|it| it[lost.clone()].fill(0)), (Some(2), false));
        }
        assert_eq!(open(&|it| it[ends[1]..].fill(0xa5)), (Some(2), false));
        for at in [ends[1], ends[1] + 4, ends[1] + 8, ends[2] - 500] {
            assert_eq!(open(&|it| it[at] ^= 1), (Some(2), true), "{at}");
        }
        assert_eq!(open(&|it| it[ends[0]..][..512].fill(0)), (Some(1), true));
    }

    #[test]
    fn a_log_without_an_intact_record_is_set_aside() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, path) = (dir.path(), dir.path().join(FILE));
        write_log(dir, [vec![1]].into_iter());
        let bytes = std::fs::read(&path).unwrap();
        let cuts = (0..bytes.len()).map(|cut| bytes[..cut].to_vec());
        for damaged in cuts.chain([vec![0; bytes.len()]]) {
            std::fs::write(&path, &damaged).unwrap();
            let opened = KvLog::open(dir).unwrap();
            assert!(
                opened.state.is_none() && opened.is_damaged && !opened.log.notes.missing.is_empty()
            );
            assert!(opened.log.cluster().is_none() && !path.exists());
        }
    }

    #[test]
    fn a_record_with_a_key_that_no_node_could_write_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, path) = (dir.path(), dir.path().join(FILE));
        write_log(dir, [vec![1]].into_iter());
        let mut body = KvLog::open(dir).unwrap().state.unwrap().encode();
        let key = body.windows(3).position(|it| it == b"key").unwrap();
        body[key] = b'\n';
        std::fs::write(&path, fuzz_file(&[&body])).unwrap();
        let opened = KvLog::open(dir).unwrap();
        assert!(
            opened.state.is_none() && opened.is_damaged && !opened.log.notes.missing.is_empty()
        );
    }

    #[test]
    fn the_log_is_compacted() {
        let dir = tempfile::tempdir().unwrap();
        let sizes = write_log(dir.path(), (0..50).map(|n| vec![n; 60_000]));
        assert!(sizes.iter().all(|size| *size < SLACK_BYTES + 200_000));
        assert_eq!(stored(&KvLog::open(dir.path()).unwrap()), Some(49));
    }
}
