//! What the previous release has promised, comparisons with it, and rolling upgrades from it.

mod address_book;
pub(crate) mod compatibility;
mod generated;
mod joins;
mod later_agent;
mod old_cluster;
pub(crate) mod rolling;
mod serving;
