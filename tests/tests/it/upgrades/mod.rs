//! What the releases have promised, comparisons with them, and rolling upgrades from them.

pub(crate) mod compatibility;
mod generated;
mod joins;
mod old_cluster;
pub(crate) mod rolling;
mod serving;
