//! Persists a node's state in its data directory.
//!
//! [`checkpoint`] decides what to write and when, [`writer`] writes in the background, and
//! [`mod@file`] defines the format. The driver never waits for the disk, an incarnation is never
//! reused after a crash, and a vote is sent only once it is durable.

pub(crate) mod absent_file;
pub(crate) mod address_book;
pub(crate) mod cadence;
pub(crate) mod checkpoint;
mod damaged;
pub(crate) mod data_dir;
pub(crate) mod file;
mod frame;
pub(crate) mod health;
pub(crate) mod kv_backup;
pub(crate) mod kv_log;
pub(crate) mod kv_notes;
pub(crate) mod maintenance;
pub(crate) mod missing_keys;
pub(crate) mod neighbors;
pub(crate) mod tags;
mod whole_file;
pub(crate) mod writer;
