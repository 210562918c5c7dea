//! Pins the command-line syntax and the JSON vocabulary of release 0.1.0 (commit f587215).
//! Additions pass; removals, renames and type changes fail.

mod flags;
mod json;
