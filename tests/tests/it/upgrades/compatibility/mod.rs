//! Pins the interfaces of releases 0.1.0 (commit f587215), 0.1.1 (9ce2002), 0.1.2 (4130340),
//! 0.1.3 (801713c), 0.1.4 (9f0187f9), 0.1.5 (f9eff2a1), 0.1.6 (fe2145a6), 0.1.7 (d2524584),
//! 0.1.8 (d2f6f375), 0.1.9 (a8741701) and 0.1.10 (3dce3d4a) that programs and scripts depend on.
//!
//! Additions pass; removals, renames and type changes fail. The fixtures come from those commits and
//! stay as they are. Each product crate pins its private formats in its own `compatibility` module.

mod api;
mod commands;
pub(crate) mod configuration;
mod handlers;
mod http;
mod metrics;
pub(super) mod shape;
mod stored;
