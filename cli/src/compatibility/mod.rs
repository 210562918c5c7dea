//! Pins the command-line syntax and the JSON vocabulary of releases 0.1.0 (commit f587215) to
//! 0.1.10 (3dce3d4a). Additions pass; removals, renames and type changes fail.

mod flags;
mod json;
