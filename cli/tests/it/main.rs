//! Integration tests of the `convoke` program.

mod program;
mod simulate;
