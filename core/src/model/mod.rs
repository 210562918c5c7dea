//! The vocabulary that every other module shares: names, times, a member's state, and the configuration.
//!
//! These are plain values and constants. [`member`] has the precedence of updates, on which merging rests.

pub mod config;
pub mod dial_policy;
pub mod hazard;
pub(crate) mod id_map;
pub mod identity;
#[cfg(feature = "sim")]
pub(crate) mod limit;
pub mod member;
pub mod name;
pub mod release;
pub(crate) mod seed;
pub mod setting_names;
pub(crate) mod sizes;
pub(crate) mod tags;
pub mod time;
pub(crate) mod uncertainty;
