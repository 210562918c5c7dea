//! Pins the gossip format of release 0.1.0 (commit f587215).
//!
//! `golden.txt` holds that commit's output for the samples in these tests. A failure means that
//! this build and a released node would misread each other: fix the code and keep the fixture.
//!
//! The sample `marker` is from release 0.1.3 (801713c). What else later releases added is pinned in
//! `voting::golden` and `tests/services/released.rs`.

pub(crate) mod golden;
mod hashes;
mod limits;
mod packets;
pub(crate) mod samples;
