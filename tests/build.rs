//! Compiles the library that every agent of the tests preloads, so that no test has to.

use std::process::Command;

const SOURCE: &str = "src/stock_buffers.c";

fn main() {
    println!("cargo::rerun-if-changed={SOURCE}");
    let library = std::env::var("OUT_DIR").expect("Cargo sets it") + "/stock_buffers.so";
    let status = Command::new("cc")
        .args(["-shared", "-fPIC", SOURCE, "-o", &library])
        .status();
    assert!(
        status
            .expect("a C compiler named cc is installed")
            .success()
    );
}
