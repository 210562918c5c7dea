//! Requests between nodes, on a separate port: one request and one response per stream.
//!
//! Requests are answered from published snapshots and the credential files, so they never delay the driver.
//! Only absent members and markers are read from the driver.

mod absent;
mod client;
mod credentials;
mod markers;
mod server;
mod wire;

pub(crate) use absent::Answer;
pub(crate) use client::{RpcClient, address, connect};
pub(crate) use credentials::running_digest;
pub(crate) use server::serve;
pub(crate) use wire::{fuzz, fuzz_seeds};

#[cfg(test)]
mod compatibility;
