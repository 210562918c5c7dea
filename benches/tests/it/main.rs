//! Integration tests of the convergence benchmark.

mod convergence;
#[cfg(feature = "peers")]
mod peers;
