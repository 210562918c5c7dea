//! Pins the command-line syntax and the JSON vocabulary of releases 0.1.0 (commit f587215) and
//! 0.1.1 (9ce2002). Additions pass; removals, renames and type changes fail.

mod flags;
mod json;
