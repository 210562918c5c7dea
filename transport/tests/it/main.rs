//! Integration tests of the embeddable node, over real sockets.

mod acknowledging;
mod common;
mod introduction;
mod knock;
mod membership;
mod port_map;
mod refusal;
mod restart;
mod stall;
