//! Counts the instructions of the hot paths with valgrind. Unlike times, the counts do not depend
//! on the machine's load, so they show regressions reliably.
//!
//! Each path runs in its own process under `callgrind`, which counts only inside one marker
//! function. The accepted counts are in `benches/instructions.json`.

mod accepted;
mod paths;
mod valgrind;

pub use accepted::{Accepted, Verdict};
pub use paths::{PATHS, Path};
pub use valgrind::{CountError, count};
