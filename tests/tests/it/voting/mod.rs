//! Quorum by dynamic voting, with real processes: at most one side has it, and a connected cluster
//! keeps it.

mod bootstrap;
mod force_leave;
mod partitions;
mod replacement;
mod support;
