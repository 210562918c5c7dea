//! Requests between nodes, on a separate port: one request and one response per stream.
//!
//! Requests are answered from published snapshots, so they never delay the driver.

mod client;
mod server;
mod wire;

pub(crate) use client::{RpcClient, address, connect};
pub(crate) use server::serve;

#[cfg(test)]
mod compatibility;
