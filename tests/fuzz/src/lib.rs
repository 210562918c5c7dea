//! Fuzz targets and their seed inputs, shared with the property tests in `cli/tests/it/parsers.rs`.
//!
//! A target takes any bytes and panics if a parser breaks its contract. Targets for private parsers
//! are hidden functions of the crates that own them.

pub mod epmd;
mod history;
pub mod packets;
pub mod seeds;
pub mod services;
pub mod stored;
pub mod voting;
