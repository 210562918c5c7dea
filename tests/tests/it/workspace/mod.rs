//! The structure of the sources and of the test suite.

mod architecture;
mod dependencies;
mod filters;
mod layers;
mod twins;
