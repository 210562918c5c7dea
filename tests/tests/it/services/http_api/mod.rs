//! The HTTP API over TCP, and the commands that use it.

mod access;
mod commands;
mod contract;
mod elections;
mod https;
mod limits;
mod listening;
mod listings;
mod proxy;
mod remote;
mod resuming;
mod routes;
mod services;
mod stalled;

use std::fmt::Debug;

use convoke_tests::{Launch, eventually};

/// Lets local clients read without a token.
fn trusting(launch: Launch) -> Launch {
    launch.env("CONVOKE_HTTP_TRUST_LOOPBACK", "true")
}

#[track_caller]
fn wait_for<T: Debug + PartialEq>(expected: &T, mut observe: impl FnMut() -> T) {
    eventually(&format!("{expected:?}"), || match observe() {
        found if found == *expected => Ok(()),
        found => Err(format!("found {found:?}")),
    });
}
