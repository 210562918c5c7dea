//! What the releases have promised, and rolling upgrades from them.

mod compatibility;
pub(crate) mod rolling;
