//! Integration tests of the `convoke` program.

mod parsers;
mod program;
mod simulate;
