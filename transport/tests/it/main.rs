//! Tests of the embeddable node that need real sockets, threads or the system clock, and one test of
//! each basic operation on them. All others are in `virtual_time`.

#[cfg(feature = "tower")]
mod balancing;
mod common;
mod elections;
mod health;
mod membership;
mod port_check;
mod restart;
mod services;
mod shortage;
mod stall;
mod start;
