//! The services of the library, over real sockets and threads.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

mod calls;
mod kv;
