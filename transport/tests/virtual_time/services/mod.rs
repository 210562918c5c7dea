//! The services of the library.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

mod acting;
mod batches;
mod calls;
mod durability;
mod embedding;
#[cfg(feature = "tower")]
mod endpoints;
mod failing_instances;
mod instances;
mod keys;
mod kv;
mod lifecycle;
mod messages;
mod missing_keys;
mod only_copy;
mod pages;
mod sharded_cache;
mod sharding;
mod takeover;
mod whole_keys;
mod without_quorum;
