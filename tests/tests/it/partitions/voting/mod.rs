//! Quorum by dynamic voting, with real processes: at most one side of a partition has quorum, and a
//! connected cluster keeps it.

mod bootstrap;
mod force_leave;
mod operations;
mod partitions;
mod replacement;
pub(crate) mod support;
