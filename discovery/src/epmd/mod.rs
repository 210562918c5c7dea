//! A client and server for EPMD, the Erlang port mapper, which maps node names to ports on a host.
//!
//! Each host runs one `epmd`, on TCP port 4369 by default. A node registers its port and the part
//! of its name before the `@` with the local server, and stays registered while that connection is
//! open. Peers ask the server on the node's host for the port.
//!
//! ```text
//!   node ── Register: name, port ──▶ epmd of its host     the connection stays open
//!   peer ── LookUp: name ──────────▶ epmd of that host    one response, then it closes
//! ```
//!
//! [`Registration`] keeps a node registered, [`look_up`] and [`names`] query a server, and
//! [`Server`] serves hosts that have no `epmd`. All interoperate with Erlang's `epmd`.
//!
//! The protocol is specified in "Erlang Distribution Protocol", in Erlang's documentation.

mod client;
#[doc(hidden)]
pub mod codec;
mod error;
mod place;
mod registration;
mod registry;
mod server;

pub use client::{Listed, look_up, names};
pub use error::EpmdError;
pub use place::{PORT, Place, PlaceError};
pub use registration::{Registering, Registration, Standing};
pub use server::Server;
