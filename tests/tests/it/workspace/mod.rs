//! The structure of the sources and of the test suite.

mod dependencies;
mod filters;
mod layers;
mod twins;
