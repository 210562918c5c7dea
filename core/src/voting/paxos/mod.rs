//! How one successor to a voter set is chosen, stored and spread: single-decree Paxos.

pub(super) mod amendment;
pub(super) mod proposer;
pub(super) mod record;
pub(super) mod round;
pub(super) mod spread;
