//! Tests of the embeddable node on `convoke::testing`: in memory and in virtual time.

mod absent;
mod acknowledging;
mod commands;
mod common;
mod credentials;
mod discovering;
mod elections;
mod everyday;
mod health;
mod hello;
mod limits;
mod maintenance;
mod membership;
mod metrics;
mod port_check;
mod port_map;
mod refusal;
mod removing;
mod replay;
mod restart;
mod services;
mod stall;
mod start;
mod testing;
mod twins;
mod voting;
