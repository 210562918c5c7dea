//! Integration tests of whole clusters: real processes, networks and discovery services.
//!
//! The folders follow the manual's topics. `tests/README.md` says what each holds.

mod configuration;
mod deployment;
mod discovery;
mod lifecycle;
mod manual;
mod membership;
mod monitoring;
mod partitions;
mod security;
mod services;
mod upgrades;
mod workspace;
