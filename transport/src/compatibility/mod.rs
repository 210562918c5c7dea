//! Pins the connection protocols of releases 0.1.0 (commit f587215) to 0.1.3 (801713c), and the
//! stored data of 0.1.0. The cluster tests open a whole data directory of each later release.
//!
//! `golden.txt` and the `state*.json` files are in the encodings of those commits. A failure means
//! that an upgrade or a rollback would break: fix the code and keep the fixture. The `rpc`,
//! `identity` and `services::call` modules test their private types against the same `golden.txt`.

mod connections;
mod findings;
pub(crate) mod golden;
mod state;
