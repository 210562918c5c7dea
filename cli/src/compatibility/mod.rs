//! Pins the command-line syntax and the JSON vocabulary of releases 0.1.0 (commit f587215) to
//! 0.2.0 (d7b72c3b). Additions pass; removals, renames and type changes fail.

mod flags;
mod json;
