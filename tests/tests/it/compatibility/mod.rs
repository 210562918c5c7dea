//! Pins the interfaces of release 0.1.0 (commit f587215) that programs and scripts depend on.
//!
//! Additions pass; removals, renames and type changes fail. The fixtures come from that commit and
//! stay as they are. Each product crate pins its private formats in its own `compatibility` module.

mod api;
mod commands;
mod configuration;
mod http;
mod shape;
