//! Pins the connection protocols of releases 0.1.0 (commit f587215) to 0.3.0 (32938dd5), and the
//! `state.json` of 0.1.0 and 0.1.5. The cluster tests open a whole data directory of each release
//! since 0.1.1.
//!
//! `golden.txt` and the `state*.json` files are in the encodings of those commits. A failure means
//! that an upgrade or a rollback would break: fix the code and keep the fixture. The `rpc`,
//! `identity`, `view` and `services::call` modules test their private types against the same
//! `golden.txt`.

mod connections;
mod findings;
pub(crate) mod golden;
mod scopes;
mod state;
