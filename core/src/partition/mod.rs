//! What a node does when many members become unreachable at once, and when they return.
//!
//! [`diagnosis`] tells a partition from independent crashes, and [`roll_call`] finds out quickly whether the node
//! is on a small side. [`reconnect`] keeps dialing the lost members. When they answer, [`retraction`] takes back a
//! small side's failure declarations.

pub(crate) mod diagnosis;
pub(crate) mod reconnect;
pub(crate) mod retraction;
pub(crate) mod roll_call;
