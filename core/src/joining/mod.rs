//! How a node comes to be in a cluster, and how it leaves.
//!
//! [`formation`] decides whom a node that has started asks, and how long it waits for them. [`lifecycle`] runs the
//! exchange of a join or a leave. When two nodes are in different clusters, [`meeting`] decides which one moves.
//! `core/docs/architecture.md` follows one join through all three.
//!
//! | Term | Meaning |
//! |---|---|
//! | Joiner, applicant | The node that sends a join request. It is the *applicant* in the receiver's code |
//! | Seed, target | The node that receives the request |
//! | Grant | The seed's consent, with its cluster ID and some members. It changes neither node's member list by itself |
//! | Explicit join | One that a command or the application started. It has a deadline, and reports its result |
//! | Automatic join | One that discovery or a reconnect started. Nobody waits for it |
//! | Move | The joiner drops its member list, and enters the seed's cluster |
//! | Merge | The joiner is in the seed's cluster already, and adds the seed's members to its own |
//! | Yield | The seed answers a request by joining the sender's cluster instead |
//! | Side, rank | The members that a node is in contact with, and how much it would lose by a move: see [`crate::context::side`] |
//! | Singleton | A ready cluster of one that has never voted, and so has no identity |
//! | Admission | A name's join epoch. A removal ends one admission, and a grant can give the name a higher one |

pub(crate) mod formation;
pub(crate) mod lifecycle;
pub(crate) mod meeting;
