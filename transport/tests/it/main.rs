//! Integration tests of the embeddable node, over real sockets.

mod absent;
mod acknowledging;
mod commands;
mod common;
mod credentials;
mod elections;
mod health;
mod introduction;
mod knock;
mod limits;
mod membership;
mod metrics;
mod port_map;
mod refusal;
mod restart;
mod services;
mod stall;
mod start;
mod voting;
