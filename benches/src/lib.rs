//! Convoke's benchmarks.
//!
//! [`convergence`], [`fleet`], [`capacity`], [`elections`], [`http`] and [`services`] measure real
//! nodes on one shared harness. [`proof`] and [`storm`] measure simulated clusters. [`crowd`], [`comparison`]
//! and [`pair`] are the fixtures of the hot paths, whose [`instructions`] are also counted.

pub mod capacity;
mod change;
#[cfg(feature = "chitchat")]
mod chitchat_config;
pub mod comparison;
pub mod convergence;
pub mod crowd;
pub mod elections;
pub mod fleet;
mod harness;
pub mod http;
pub mod instructions;
pub mod pair;
pub mod proof;
pub mod services;
pub mod storm;

use std::net::SocketAddr;
use std::sync::Arc;

use convoke_core::{Admission, Incarnation, Instance, Life, NodeName, Profile};

/// The version of a member in a running cluster.
pub fn life() -> Life {
    Life {
        admission: Admission(3),
        incarnation: Incarnation(1_782_120_000_000),
    }
}

/// The profile of member `n` of a large cluster.
pub fn profile(n: u32) -> Arc<Profile> {
    let [_, a, b, c] = n.to_be_bytes();
    let name: NodeName = format!("convoke{}@10.{a}.{b}.{c}", n % 1000)
        .parse()
        .expect("a valid name");
    Arc::new(Profile {
        name,
        life: life(),
        instance: Instance::new(1_782_120_000_000, u64::from(n)),
        address: SocketAddr::from(([10, a, b, c], 4370)),
        rpc_port: 5370,
        version: env!("CARGO_PKG_VERSION").into(),
        side: None,
        tags: [].into(),
    })
}
