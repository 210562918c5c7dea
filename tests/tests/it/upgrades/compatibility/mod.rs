//! Pins the interfaces of release 0.3.0 that programs and scripts depend on, and the data of every release.
//!
//! Additions pass; removals, renames and type changes fail. A fixture is in the folder of the release
//! that added its subject. Each product crate pins its private formats in its own `compatibility` module.

mod commands;
pub(crate) mod configuration;
mod handlers;
mod http;
mod metrics;
pub(super) mod shape;
mod stored;
