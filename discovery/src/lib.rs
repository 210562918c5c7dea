//! Seed discovery for Convoke: static lists, DNS, multicast, etcd and Kubernetes.
//!
//! A [`Strategy`] returns [`Seed`]s: names or addresses of possible cluster members. [`watch`]
//! runs the strategy at a fixed interval and whenever its source reports a change, backs off after
//! errors, and passes each seed to the node. Discovery never adds or removes members itself, so a
//! stale or wrong seed only costs a connection attempt.
//!
//! An application that embeds a node passes its strategy to `Node::start_discovering` in the `convoke`
//! crate, which runs the loop, pauses it after a leave and withdraws the registration at shutdown.
//!
//! For sources that require registration, the same loop keeps the local node registered: see
//! [`Strategy::register`].
//!
//! | Strategy | Cargo feature | Source of seeds |
//! |---|---|---|
//! | [`Manual`] | | None; an operator joins nodes explicitly |
//! | [`Static`] | | A fixed list |
//! | `Dns` | `dns` | A, AAAA or SRV records |
//! | `Mcast` | `mcast` | Responses to a UDP multicast query |
//! | `etcd::Etcd` | `etcd` | Leased keys under an etcd prefix |
//! | `k8s::K8s` | `k8s` | The pods behind a Kubernetes Service |
//!
//! The `epmd` feature adds a client and server for the Erlang port mapper protocol. A program that
//! chooses a version feature of k8s-openapi itself needs `k8s-unversioned` in place of `k8s`.
//!
//! To use another source, implement [`Strategy`]:
//!
//! ```
//! use std::sync::Arc;
//! use convoke_discovery::{BoxFuture, DiscoverError, Seed, Strategy, WatchOptions, watch};
//!
//! /// Reads one seed per line from an environment variable.
//! struct Environment;
//!
//! impl Strategy for Environment {
//!     fn name(&self) -> &'static str {
//!         "environment"
//!     }
//!
//!     fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
//!         Box::pin(async {
//!             let seeds = std::env::var("MY_SEEDS").map_err(DiscoverError::source)?;
//!             seeds.lines().map(|line| line.parse().map_err(DiscoverError::source)).collect()
//!         })
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() {
//! // A node runs this loop itself: see `Node::start_discovering`.
//! let discovery = watch(Arc::new(Environment), WatchOptions::default(), |seed| {
//!     Box::pin(async move { println!("try {seed}") })
//! });
//! assert!(discovery.run_once().await.is_err(), "the variable is not set");
//! # }
//! ```

mod backoff;
#[doc(hidden)]
pub mod blocking;
#[cfg(any(feature = "etcd", feature = "k8s-unversioned"))]
mod certificate;
#[cfg(feature = "pem")]
#[doc(hidden)]
pub mod crypto;
#[cfg(feature = "dns")]
mod dns;
#[cfg(feature = "epmd")]
pub mod epmd;
#[cfg(feature = "etcd")]
pub mod etcd;
#[cfg(any(feature = "dns", feature = "k8s-unversioned"))]
mod family;
#[cfg(feature = "k8s-unversioned")]
pub mod k8s;
mod manual;
#[cfg(feature = "mcast")]
mod mcast;
mod me;
#[cfg(feature = "pem")]
#[doc(hidden)]
pub mod pem;
mod static_list;
mod strategy;
mod watch;

pub use convoke_core::{Seed, SeedError};
#[cfg(feature = "dns")]
pub use dns::{Dns, DnsError, DnsOptions, DnsOptionsError, DnsRecord};
pub use manual::Manual;
#[cfg(feature = "mcast")]
#[doc(hidden)]
pub use mcast::fuzz_beacon;
#[cfg(feature = "mcast")]
pub use mcast::{
    BeaconKey, Iface, IfaceError, Mcast, McastError, McastOptions, McastOptionsError, PORTS_MAX,
};
pub use me::Me;
pub use static_list::Static;
pub use strategy::{BoxFuture, DiscoverError, ListedHost, Strategy};
pub use watch::{
    Counters, Found, Pass, Registration, SEEDS_MAX, Status, Watch, WatchOptions, watch,
};

// The Rust examples of the guides are compiled as doc tests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

#[cfg(doctest)]
#[doc = include_str!("../docs/strategies.md")]
struct StrategiesGuide;
