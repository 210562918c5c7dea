//! A test that runs only with `--long` because it has a twin must name a twin that runs.

use std::fs;
use std::path::{Path, PathBuf};

const MARK: &str = "#[ignore = \"long: twin is ";

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).expect("a directory");
    let paths = paths.map(|entry| entry.expect("an entry").path());
    paths
        .flat_map(|path| {
            if path.is_dir() {
                files(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

/// Whether `path`, such as `twins::splits::two_halves`, is a test of the `virtual_time` binary that
/// is not ignored.
fn runs(root: &Path, path: &str) -> bool {
    let Some((modules, name)) = path.rsplit_once("::") else {
        return false;
    };
    let mut directory = root.join("transport/tests/virtual_time");
    let mut source = fs::read_to_string(directory.join("main.rs")).expect("the binary's root");
    for module in modules.split("::") {
        if !source.lines().any(|line| line == format!("mod {module};")) {
            return false;
        }
        directory.push(module);
        source = fs::read_to_string(directory.with_extension("rs"))
            .or_else(|_| fs::read_to_string(directory.join("mod.rs")))
            .expect("a declared module has a file");
    }
    let test = format!("#[tokio::test(start_paused = true)]\nasync fn {name}()");
    let mut items = source.split("\n\n");
    items.any(|item| item.contains(&test) && !item.contains("#[ignore"))
}

#[test]
fn every_twin_that_a_slow_test_names_runs() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = tests.parent().expect("the package lies in the workspace");
    let mut twins = Vec::new();
    for path in files(&tests.join("tests/it")) {
        if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(path).expect("a source");
            let named = source
                .lines()
                .filter_map(|line| line.trim().strip_prefix(MARK));
            twins.extend(named.map(|rest| rest.trim_end_matches("\"]").to_owned()));
        }
    }
    assert!(!twins.is_empty(), "the slow tests were found");
    twins.retain(|twin| !runs(root, twin));
    assert!(twins.is_empty(), "missing or ignored: {twins:#?}");
}
