//! How every member learns what one has found out.
//!
//! [`dissemination`] pushes each accepted update to a few neighbors, which is quick but can miss a node.
//! [`anti_entropy`] compares member lists, and repairs what was missed.

pub(crate) mod anti_entropy;
pub(crate) mod dissemination;
