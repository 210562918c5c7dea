//! Requests between nodes, on a separate port: one request and one response per stream.
//!
//! Only the requests for absent members and for markers involve the driver. All others are answered
//! from published snapshots and the credential files, so they never delay it.

mod absent_list;
mod client;
mod credentials;
mod markers;
mod server;
mod wire;

pub(crate) use absent_list::Answer;
pub(crate) use client::{RpcClient, address, connect};
pub(crate) use credentials::running_digest;
pub(crate) use server::serve;
pub(crate) use wire::{fuzz, fuzz_seeds};

#[cfg(test)]
mod compatibility;
