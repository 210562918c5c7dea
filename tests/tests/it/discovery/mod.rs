//! The discovery strategies, each against its real server.

mod dns;
mod epmd;
mod etcd;
mod exec;
mod k8s;
mod mcast;
mod resting;
mod static_seeds;
