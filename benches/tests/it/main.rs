//! Small runs of the benchmarks.

mod capacity;
mod convergence;
mod costs;
mod fleet;
#[cfg(feature = "peers")]
mod peers;
mod proof;

use std::process::Command;

/// Builds the `convoke` program beside the benchmarks, unless the test runner has already built it.
fn build_convoke() {
    if std::env::var_os("TESTS_BINARY_BUILT").is_none() {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args([
            "build",
            "--quiet",
            "--locked",
            "--workspace",
            "--bins",
            "--examples",
        ]);
        // Build scripts track these variables: passing them on would rebuild dependencies.
        for (name, _) in std::env::vars() {
            if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
                cargo.env_remove(name);
            }
        }
        if !cfg!(debug_assertions) {
            cargo.arg("--release");
        }
        assert!(cargo.status().expect("cargo runs this test").success());
    }
}
