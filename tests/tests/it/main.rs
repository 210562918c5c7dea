//! Integration tests of whole clusters: real processes, networks and discovery services.

mod bad_input;
mod compatibility;
mod deploy;
mod diagnose;
mod discovery_dns;
mod discovery_etcd;
mod discovery_k8s;
mod discovery_mcast;
mod discovery_static;
mod documented_config;
mod epmd;
mod failure;
mod forgetting;
mod graph;
mod killed;
mod names;
mod network;
mod operators;
mod programs;
mod readme;
mod refusal;
mod removal;
mod scale;
mod tour;
mod upgrade;
mod why;
