//! Integration tests of the embeddable node, over real sockets.

mod acknowledging;
mod commands;
mod common;
mod health;
mod introduction;
mod knock;
mod membership;
mod metrics;
mod port_map;
mod refusal;
mod restart;
mod services;
mod stall;
mod start;
mod voting;
