//! The node's events as one stream, which the API and the handlers read.

mod crashes;
pub(crate) mod feed;
pub(crate) mod journal;
mod leader_log;
pub(crate) mod leaders;
