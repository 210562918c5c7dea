//! `cluster join` on every kind of node, including those on which it was not meant to run.

mod adding;
mod keys;
mod scene;
mod table;
