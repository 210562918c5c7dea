//! Pins the command-line syntax and the JSON vocabulary of releases 0.1.0 (commit f587215) to
//! 0.3.0 (32938dd5). Additions pass; removals, renames and type changes fail.

mod flags;
mod json;
