//! When the voter set should change, and who should be in the next one.

pub(super) mod change;
mod choices;
mod floor;
pub(super) mod hand_over;
pub(super) mod leaving;
pub(super) mod removals;
pub(super) mod renewal;
pub(super) mod review;
pub(super) mod seats;
pub(super) mod selection;
pub(super) mod yielding;
