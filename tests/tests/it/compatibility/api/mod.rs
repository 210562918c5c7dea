//! Uses every documented public item of the released library crates. Compiling is the test.
//!
//! These files were generated once from the rustdoc JSON of commit f587215. Each type has one
//! function: its bounds list the type's traits, and its body has a struct literal or an exhaustive
//! match, then the method signatures. A compile error here is a compile error for some user.
//!
//! The `*_0_1_1` files have what commit 9ce2002 added, except for most additions to the simulator.
//!
//! `Options` and `Config` are built with `..`, so they may gain public fields.

#![allow(dead_code, reason = "type-checked and never called")]
#![allow(
    clippy::needless_pass_by_value,
    clippy::needless_update,
    clippy::semicolon_if_nothing_returned,
    clippy::type_complexity,
    clippy::too_many_arguments,
    clippy::result_large_err,
    reason = "the released signatures are spelled out"
)]

#[rustfmt::skip]
mod core_0_1_1;
mod core_engine;
mod core_members;
mod core_messages;
mod discovery;
mod discovery_services;
mod reexports;
mod sim_baseline;
mod sim_chaos;
mod sim_scenarios;
mod sim_world;
#[rustfmt::skip]
mod transport_0_1_1;
mod transport_network;
mod transport_node;

/// Asserts the type of a struct field.
fn is<T>(field: T) -> T {
    field
}

/// Asserts the types of a variant's fields.
fn has<T>(_: T) {}

/// Stands for a value of a type.
fn any<T>() -> T {
    unreachable!("type-checked and never called")
}
