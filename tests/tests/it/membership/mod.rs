//! Joins, leaves, removals and failure detection.

mod autoclean;
mod clocks;
pub(crate) mod crash_hints;
mod failure;
mod idle;
mod killed;
mod names;
mod operators;
mod outcomes;
mod overload;
mod removal;
mod scale;
mod short_names;
pub(crate) mod slips;
