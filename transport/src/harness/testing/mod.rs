//! Clusters of real nodes in memory and in virtual time, for tests.
//!
//! A [`Cluster`] has [`Host`]s on an in-memory network. Each host runs one ordinary
//! [`Node`](crate::Node), with QUIC, TLS and a temporary data directory. Under Tokio's paused clock,
//! time advances only when every task waits. A minute of failure detection therefore takes a
//! fraction of a second, and a busy machine does not change the result.
//!
//! ```
//! use std::time::Duration;
//!
//! use convoke::testing::Cluster;
//!
//! # #[tokio::main(flavor = "current_thread", start_paused = true)]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // In a test with the attribute `#[tokio::test(start_paused = true)]`:
//! let cluster = Cluster::new(3);
//! cluster.start().await?;
//! cluster.converged(Duration::from_secs(2)).await?;
//!
//! cluster[2].power_off().await;
//! cluster.wait_for(Duration::from_secs(8), |node| node.view().size() == 2).await?;
//! # Ok(())
//! # }
//! ```
//!
//! Keys and the protocol's choices are random, so two runs differ and a time limit needs a margin.
//! The guide `docs/testing.md` in this package has a failover test, shows how to replay a run from a seed,
//! and lists what is not simulated.

mod cluster;
mod hardware;
mod host;
mod names;
mod narrow_link;
mod network;
mod seeds;

pub use cluster::{Cluster, HOSTS_MAX, Timeout};
pub use host::Host;
