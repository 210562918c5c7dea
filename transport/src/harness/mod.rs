//! What tests need: clusters in memory, the fuzzers' entry points, and the pinned formats.

#[cfg(test)]
pub(crate) mod compatibility;
pub mod fuzzing;
#[cfg(feature = "testing")]
pub mod testing;
