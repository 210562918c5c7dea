//! The node's events as one stream, which the API and the handlers read.

pub(crate) mod feed;
pub(crate) mod journal;
pub(crate) mod leaders;
