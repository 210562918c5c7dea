//! Integration tests of the engine: codec, precedence, reconciliation and simulated clusters.

mod allocations;
mod codec;
mod large_join;
mod messages;
mod precedence;
mod reconcile;
mod scenarios;
mod wording;
