//! The services of the library.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

mod calls;
mod embedding;
#[cfg(feature = "tower")]
mod endpoints;
mod kv;
mod lifecycle;
mod messages;
mod sharded_cache;
mod sharding;
mod takeover;
