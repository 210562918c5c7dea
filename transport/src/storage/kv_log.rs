//! Reads and writes `kv.log`: a snapshot of the key-value state, followed by its changes.
//!
//! ```text
//! "convoke-kv\n" | format u32 | cluster id u128
//! length u32 | !length u32 | first 8 bytes of SHA-256 | record      (repeated; little endian)
//! ```
//!
//! Changes are appended and fsynced. A snapshot replaces the file atomically, on the first write of a
//! process and whenever the changes have outgrown the last snapshot. The file does not exist until
//! the first key is written.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use convoke_core::ClusterId;
use convoke_core::services::Record;
use ring::digest;

use super::health::DataFile;
use super::{damaged, kv_backup, whole_file};
use crate::error::{StoreError, failed};

const FILE: &str = DataFile::Keys.name();
const MAGIC: &[u8] = b"convoke-kv\n";
const FORMAT: u32 = 1;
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
    unwritten_backups: Vec<Record>,
}

/// A log and what it held.
pub(crate) struct Opened {
    pub(crate) log: KvLog,
    pub(crate) records: Vec<Record>,
    pub(crate) warning: Option<String>,
}

impl KvLog {
    /// Reads the log of a locked data directory, up to the first damaged record. A file without
    /// any intact record is set aside. Blocks.
    pub(crate) fn open(dir: &Path) -> Result<Opened, StoreError> {
        let path = dir.join(FILE);
        let (mut cluster, mut records, mut warning) = (None, Vec::new(), None);
        if let Some(bytes) = whole_file::read(&path, FILE_BYTES_MAX)? {
            let rest;
            (cluster, records, rest) = parse(&path, &bytes)?;
            if records.is_empty() {
                let done = damaged::set_aside(dir, FILE, &bytes, "no record is intact")?;
                warning = Some(format!(
                    "{done}: the keys are restored from other members if they have them"
                ));
            } else if !is_unfinished_append(rest) {
                let copy = damaged::copy(dir, FILE, &bytes)?;
                warning = Some(format!(
                    "{} is damaged at byte {}: later changes are restored from other members if they have them. The file was copied to {copy}",
                    path.display(),
                    bytes.len() - rest.len(),
                ));
            }
        }
        let log = Self {
            dir: dir.to_owned(),
            cluster,
            file: None,
            has_failed: false,
            room: usize::MAX,
            unwritten_backups: Vec::new(),
        };
        Ok(Opened {
            log,
            records,
            warning,
        })
    }

    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// Whether the file must be rewritten, even if the state has not changed.
    pub(crate) fn needs_snapshot(&self, cluster: ClusterId) -> bool {
        self.has_failed || self.room == 0 || self.cluster.is_some_and(|stored| stored != cluster)
    }

    /// Writes the backups and then the record. All are on the disk when it returns. Blocks.
    pub(crate) fn write(
        &mut self,
        cluster: ClusterId,
        backups: Vec<Record>,
        record: &Record,
    ) -> Result<(), StoreError> {
        self.has_failed = true;
        self.unwritten_backups.extend(backups);
        self.unwritten_backups.truncate(kv_backup::BACKUPS_MAX);
        while let Some(backup) = self.unwritten_backups.first() {
            kv_backup::write(&self.dir, backup)?;
            self.unwritten_backups.remove(0);
        }
        let frame = frame(&record.encode());
        let mut file = self.file.take();
        if record.is_complete() {
            let parts = [&header(cluster)[..], &frame];
            file = Some(whole_file::replace(&self.dir, FILE, &parts)?);
            (self.cluster, self.room) = (Some(cluster), frame.len() + SLACK_BYTES);
        } else {
            let file = file
                .as_mut()
                .expect("a snapshot follows a start or a failure");
            let appended = file.write_all(&frame).and_then(|()| file.sync_data());
            appended.map_err(failed("write", &self.dir.join(FILE)))?;
            self.room = self.room.saturating_sub(frame.len());
        }
        (self.file, self.has_failed) = (file, false);
        Ok(())
    }
}

/// The cluster, the intact records, and the bytes after them.
type Parsed<'a> = (Option<ClusterId>, Vec<Record>, &'a [u8]);

fn parse<'a>(path: &Path, bytes: &'a [u8]) -> Result<Parsed<'a>, StoreError> {
    let (cluster, rest) = read_header(path, bytes)?.unzip();
    let (mut records, mut rest) = (Vec::new(), rest.unwrap_or_default());
    while let Some((record, after)) = read_record(rest) {
        records.push(record);
        rest = after;
    }
    Ok((cluster.filter(|_| !records.is_empty()), records, rest))
}

fn header(cluster: ClusterId) -> Vec<u8> {
    [MAGIC, &FORMAT.to_le_bytes(), &cluster.0.to_le_bytes()].concat()
}

/// The cluster and the bytes after the header, or `None` if the header is damaged.
fn read_header<'a>(
    path: &Path,
    bytes: &'a [u8],
) -> Result<Option<(ClusterId, &'a [u8])>, StoreError> {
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
    let cluster = rest.split_first_chunk();
    Ok(cluster.map(|(id, rest)| (ClusterId(u128::from_le_bytes(*id)), rest)))
}

fn frame(body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).expect("the state is limited to about 1 GiB");
    let (length, inverse) = (length.to_le_bytes(), (!length).to_le_bytes());
    [&length[..], &inverse, &checksum(body), body].concat()
}

/// Reads a record's length fields. Returns the combined length of its checksum and body, and the bytes
/// after the length fields.
fn read_length(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (inverse, rest) = rest.split_first_chunk()?;
    let length = u32::from_le_bytes(*length);
    (length == !u32::from_le_bytes(*inverse)).then_some((8 + length as usize, rest))
}

fn read_record(bytes: &[u8]) -> Option<(Record, &[u8])> {
    let (length, rest) = read_length(bytes)?;
    let (record, rest) = rest.split_at_checked(length)?;
    let (sum, body) = record.split_first_chunk()?;
    let is_intact = *sum == checksum(body);
    Some((Record::decode(is_intact.then_some(body)?).ok()?, rest))
}

/// Whether these trailing bytes are an append that a crash interrupted, and so was never acknowledged.
fn is_unfinished_append(rest: &[u8]) -> bool {
    rest.len() < 8 || read_length(rest).is_some_and(|(length, rest)| rest.len() < length)
}

fn checksum(body: &[u8]) -> [u8; 8] {
    let sum = digest::digest(&digest::SHA256, body);
    *sum.as_ref().first_chunk().expect("SHA-256 has 32 bytes")
}

/// A log of these record bodies, with valid checksums.
pub(crate) fn fuzz_file(bodies: &[&[u8]]) -> Vec<u8> {
    let frames = bodies.iter().flat_map(|body| frame(body));
    header(ClusterId(7)).into_iter().chain(frames).collect()
}

/// Returns the records of a log. Checks that they survive being written, and that an interrupted
/// append loses only its own record.
pub(crate) fn fuzz(input: &[u8]) -> Vec<Record> {
    let Ok((_, records, _)) = parse(FILE.as_ref(), input) else {
        return Vec::new();
    };
    let bodies: Vec<_> = records.iter().map(Record::encode).collect();
    let file = fuzz_file(&Vec::from_iter(bodies.iter().map(Vec::as_slice)));
    for lost in 0..=bodies.len().min(1) {
        let parsed = parse(FILE.as_ref(), &file[..file.len() - lost]);
        let (_, again, rest) = parsed.expect("the current format");
        let again: Vec<_> = again.iter().map(Record::encode).collect();
        assert_eq!(again, bodies[..bodies.len() - lost]);
        assert!(is_unfinished_append(rest));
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
        let mut log = KvLog::open(dir).unwrap().log;
        let write = |value: Vec<u8>| {
            machine
                .write(now, "key".into(), Some(value.into()))
                .unwrap();
            if log.needs_snapshot(cluster) {
                machine.request_snapshot();
            }
            log.write(cluster, Vec::new(), &machine.take_record().unwrap())
                .unwrap();
            std::fs::metadata(dir.join(FILE)).unwrap().len() as usize
        };
        values.map(write).collect()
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
            let whole = ends.iter().filter(|end| **end <= cut).count();
            assert_eq!((opened.records.len(), opened.warning), (whole, None));
        }
        for (at, copy) in [
            (ends[0] + 1, "kv.log.damaged"),
            (ends[1] - 1, "kv.log.damaged.2"),
        ] {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            std::fs::write(&path, &damaged).unwrap();
            let opened = KvLog::open(dir).unwrap();
            assert!(opened.records.len() == 1 && opened.warning.is_some());
            assert_eq!(std::fs::read(dir.join(copy)).unwrap(), damaged);
        }
        std::fs::write(&path, [MAGIC, &[2, 0, 0, 0]].concat()).unwrap();
        assert!(matches!(KvLog::open(dir), Err(StoreError::Newer { .. })));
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
            assert!(opened.records.is_empty() && opened.warning.is_some());
            assert!(opened.log.cluster().is_none() && !path.exists());
        }
    }

    #[test]
    fn a_record_with_a_key_that_no_node_could_write_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, path) = (dir.path(), dir.path().join(FILE));
        write_log(dir, [vec![1]].into_iter());
        let mut body = KvLog::open(dir).unwrap().records[0].encode();
        let key = body.windows(3).position(|it| it == b"key").unwrap();
        body[key] = b'\n';
        std::fs::write(&path, fuzz_file(&[&body])).unwrap();
        let opened = KvLog::open(dir).unwrap();
        assert!(opened.records.is_empty() && opened.warning.is_some());
    }

    #[test]
    fn the_log_is_compacted() {
        let dir = tempfile::tempdir().unwrap();
        let sizes = write_log(dir.path(), (0..50).map(|n| vec![n; 60_000]));
        assert!(sizes.iter().all(|size| *size < SLACK_BYTES + 200_000));
        let records = KvLog::open(dir.path()).unwrap().records;
        let last = records.last().unwrap().values().next().unwrap();
        assert_eq!(last.value()[0], 49);
    }
}
