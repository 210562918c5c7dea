//! Checks the manual against the program and the repository.

mod configuration;
mod first_steps;
mod large_fleet;
pub(crate) mod links;
mod production;
mod programs;
mod stories;
mod tour;

use std::path::Path;

fn repository() -> &'static Path {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().expect("this crate is in the workspace")
}

fn read(page: &Path) -> String {
    std::fs::read_to_string(page).unwrap_or_else(|error| panic!("{}: {error}", page.display()))
}
