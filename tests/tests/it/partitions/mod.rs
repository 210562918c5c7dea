//! Real processes on twelve hosts, whose network is partitioned, loses packets and heals.
//!
//! These tests assert outcomes and only report times. `TESTS_LONG=1` makes the faults longer and
//! repeats them. The simulator's `thousand` scenarios assert the latency of the same faults.

mod apart;
mod autoclean;
mod crash;
mod credentials;
mod dead_hosts;
mod forging;
mod links;
mod loss;
mod narrow;
mod one_way;
mod quorum;
mod split_brain;
mod splits;
pub(crate) mod voting;
