//! The HTTP API of a node, as it is served on the control socket.

pub(crate) mod diagnosis;
pub(crate) mod health;
pub(crate) mod journal;
pub(crate) mod model;
mod probes;
pub(crate) mod problem;
pub(crate) mod server;
pub(crate) mod voting;
pub(crate) mod why;
