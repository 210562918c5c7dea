//! Integration tests of the engine: codec, precedence, reconciliation and simulated clusters.

#![allow(clippy::needless_range_loop, reason = "an index is a node's number")]

mod allocations;
mod codec;
mod large_join;
mod messages;
mod outputs;
mod precedence;
mod reconcile;
mod scenarios;
mod wording;
