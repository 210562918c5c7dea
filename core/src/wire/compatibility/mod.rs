//! Pins the gossip format of release 0.3.0 (commit 32938dd5).
//!
//! `golden.txt` holds that commit's output for the samples in these tests. A failure means that
//! this build and a released node would misread each other: fix the code and keep the fixture. The
//! samples `old.*` are from release 0.1.0, and must be refused.
//!
//! Votes are pinned in `voting::golden`, and the services in `tests/services/released.rs`.

pub(crate) mod golden;
mod hashes;
mod limits;
mod packets;
pub(crate) mod samples;
