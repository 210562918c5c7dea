//! Twins of the slow tests of real processes in `tests/tests/it`.
//!
//! A twin has the name, the cluster size, the fault and the settings of its original, and adds a time
//! limit to each step. Hosts count from 0 here, and from 1 there. `meetings`, `outages` and `timers` use the same
//! testbed for more cases than real processes could run.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

mod apart;
mod autoclean;
mod crash;
mod events;
mod formation;
mod links;
mod loss;
mod measure;
mod meetings;
mod one_way;
mod outages;
mod replacement;
mod resting;
mod settings;
mod split_brain;
mod splits;
mod testbed;
mod timers;
mod views;
mod voting;
mod workers;
