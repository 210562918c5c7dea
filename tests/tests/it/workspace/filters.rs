//! Every name filter of the test scripts matches a test. After a rename, a stale filter would
//! silently select or skip nothing.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use convoke_tests::run;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const FILES: [&str; 4] = [
    "tests/tools/requirements",
    "tests/run",
    "tests/tools/wrapper",
    ".config/nextest.toml",
];

/// The modules of other packages whose tests a filter names.
const OTHER_MODULES: [(&str, &str); 12] = [
    ("benches/tests/it", "capacity"),
    ("benches/tests/it", "convergence"),
    ("benches/tests/it", "costs"),
    ("benches/tests/it", "fleet"),
    ("benches/tests/it", "peers"),
    ("cli/tests/it", "simulate"),
    ("core/src", "voting::model"),
    ("core/tests/it", "scenarios::large_fleets"),
    ("core/tests/it", "scenarios::returning_racks"),
    ("core/tests/it", "scenarios::voting"),
    ("discovery/tests/it", "watch"),
    ("transport/tests/virtual_time", "campaign"),
];

#[test]
fn every_name_filter_matches_a_test() {
    let (tests, mut stale) = (test_names(), Vec::new());
    for file in FILES {
        let find: fn(&str) -> Vec<String> = match file.ends_with(".toml") {
            true => in_filterset,
            false => in_script,
        };
        let text = read(file);
        let lines = text.lines().filter(|it| !it.trim_start().starts_with('#'));
        let filters = Vec::from_iter(lines.flat_map(find));
        assert!(!filters.is_empty(), "{file} has no filters");
        for filter in filters.iter().flat_map(|it| alternatives(it)) {
            if !tests.iter().any(|test| test.contains(&filter)) {
                stale.push(format!("{file}: {filter}"));
            }
        }
    }
    assert!(stale.is_empty(), "these match no test: {stale:#?}");
}

/// Each name is between `^` and `$`, so that a filter with anchors is a substring too.
fn test_names() -> Vec<String> {
    let this = env::current_exe().expect("the test binary has a path");
    let listed = run(Command::new(this).arg("--list"));
    let lines = listed.expect_code(0).stdout.lines();
    let own = lines.filter_map(|line| line.strip_suffix(": test"));
    let mut names = Vec::from_iter(own.map(|name| format!("^{name}$")));
    for (directory, module) in OTHER_MODULES {
        let path = format!("{directory}/{}", module.replace("::", "/"));
        let has_folder = Path::new(ROOT).join(&path).is_dir();
        let source = read(&(path + if has_folder { "/mod.rs" } else { ".rs" }));
        let source = source.replace("#[tokio::test(start_paused = true)]\nasync ", "#[test]\n");
        let tests = source.split("#[test]\n").skip(1);
        let tests = tests.filter_map(|rest| rest.split_once("fn ")?.1.split_once('('));
        names.extend(tests.map(|(name, _)| format!("^{module}::{name}$")));
    }
    names
}

/// The words with `::`. A shell's `{a,b}` becomes `(a|b)`.
fn in_script(line: &str) -> Vec<String> {
    let words = line.split([' ', '"', '(', ')', ';', '*', '=']);
    let filters = words.filter(|word| word.contains("::"));
    Vec::from_iter(filters.map(|it| it.replace('{', "(").replace('}', ")").replace(',', "|")))
}

/// The arguments of `test(/REGEX/)` and `test(TEXT)`.
fn in_filterset(line: &str) -> Vec<String> {
    let calls = line.split("test(").skip(1);
    let arguments = calls.filter_map(|rest| match rest.strip_prefix('/') {
        Some(regex) => regex.split_once("/)"),
        None => rest.split_once(')'),
    });
    Vec::from_iter(arguments.map(|(filter, _)| filter.to_owned()))
}

/// Expands every `(a|b)`, innermost first.
fn alternatives(filter: &str) -> Vec<String> {
    let Some((head, after)) = filter.split_once(')') else {
        return vec![filter.to_owned()];
    };
    let (before, group) = head.rsplit_once('(').expect("the parentheses match");
    let expand = |choice: &str| alternatives(&format!("{before}{choice}{after}"));
    Vec::from_iter(group.split('|').flat_map(expand))
}

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(path)).expect(path)
}
