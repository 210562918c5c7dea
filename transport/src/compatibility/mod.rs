//! Pins the connection protocols and stored data of release 0.1.0 (commit f587215).
//!
//! That commit produced `golden.txt` and the `state*.json` files. A failure means that an upgrade
//! or a rollback would break: fix the code and keep the fixture. The `rpc` and `identity` modules
//! test their private types against the same `golden.txt`.

mod connections;
mod findings;
pub(crate) mod golden;
mod state;
