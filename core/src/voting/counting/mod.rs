//! Which voters count for this side, and whether that count can be trusted.

pub(super) mod confirm;
pub(super) mod decision;
pub(super) mod disks;
pub(super) mod disputes;
mod presence;
pub(super) mod tally;
