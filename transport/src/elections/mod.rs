//! Leader election with fencing tokens: run something on at most one node at a time.
//!
//! ```no_run
//! use convoke::elections::{ElectionName, LEASE_DEFAULT};
//!
//! # async fn work(token: u64) {}
//! # async fn example(node: convoke::Node) -> Result<(), Box<dyn std::error::Error>> {
//! let name: ElectionName = "scheduler".parse()?;
//! loop {
//!     let leadership = node.campaign(&name, LEASE_DEFAULT).await?;
//!     tokio::select! {
//!         () = work(leadership.token()) => return Ok(()),
//!         loss = leadership.lost() => println!("no longer leading: {loss}"),
//!     }
//! }
//! # }
//! ```
//!
//! Two guarantees hold, whatever the failure detector concludes:
//!
//! - Each grant has a token that is larger than every earlier one for its name. This needs no clock.
//! - Two guards for one name are never [valid](Leadership::is_valid) at once, if every clock runs
//!   within 5% of true time.
//!
//! A process can be paused between checking the guard and acting. Send the token with each write,
//! and have the store refuse a write whose token is lower than the highest it has seen.
//!
//! A cluster can lose part of its history in a forced recovery, a restore from backup or a rebuild.
//! Tokens then rise only if the clocks are roughly right, and mutual exclusion holds only if the
//! lost nodes have been stopped for one lease. If a store has already seen a higher token, use
//! [`Node::raise_token_floor`](crate::Node::raise_token_floor). Two clusters that formed separately
//! each have a leader until they meet.

mod campaigns;
mod leadership;

pub(crate) use campaigns::Campaigns;
pub use convoke_core::voting::{
    Candidacy, CandidacyState, ELECTIONS_MAX, ElectionError, ElectionName, ElectionNameError,
    Elections, LEASE_DEFAULT, LEASE_MAX, LEASE_MIN, Leader, TOKEN_FLOOR_MAX, WaitReason,
};
pub use leadership::{Leadership, Loss};
