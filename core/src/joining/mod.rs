//! How a node comes to be in a cluster, and how it leaves.
//!
//! [`formation`] decides whom a node that has started asks, and how long it waits for them. [`lifecycle`] runs the
//! exchange of a join or a leave. When two nodes are in different clusters, [`meeting`] decides which one moves.

pub(crate) mod formation;
pub(crate) mod lifecycle;
pub(crate) mod meeting;
