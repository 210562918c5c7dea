//! The etcd strategy against Debian's etcd, both alone and in clusters of real nodes.

mod clusters;
mod partitions;
mod strategy;
