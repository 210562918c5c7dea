//! Keeps `tests/tools/requirements` complete, so that `tests/run` can skip what a machine cannot run.

use std::sync::LazyLock;
use std::{env, fs, thread};

static TABLE: LazyLock<String> = LazyLock::new(|| {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/requirements");
    fs::read_to_string(path).expect("tests/tools/requirements is readable")
});

/// Declares that the running test needs a program or a privilege. Does nothing outside a test.
///
/// # Panics
/// If `tests/tools/requirements` does not list the test with this requirement. A missing line thus fails
/// on a machine that has everything.
#[track_caller]
pub fn require(requirement: &str) {
    if let Some(test) = running_test() {
        assert!(
            is_listed(&TABLE, &test, requirement),
            "tests/tools/requirements lacks this line: {requirement} {test}"
        );
    }
}

/// A test's own thread has its name. Other threads find it in the arguments that nextest passes.
fn running_test() -> Option<String> {
    let thread = thread::current().name().map(str::to_owned);
    let is_exact = env::args().any(|argument| argument == "--exact");
    let arguments = env::args().skip(1).filter(|_| is_exact);
    let mut names = thread.into_iter().chain(arguments);
    names.find(|name| name.contains("::"))
}

fn is_listed(table: &str, test: &str, requirement: &str) -> bool {
    let lines = table.lines().filter(|line| !line.starts_with('#'));
    lines
        .filter_map(|line| line.split_once(' '))
        .filter(|(_, pattern)| test.contains(pattern.trim()))
        .any(|(listed, _)| listed.split(',').any(|it| it == requirement))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_has_the_requirements_of_every_line_that_matches_it() {
        let table = "#root dns::\n\nnft,etcdctl  dns::\ndig dns::dig_\ncurl http::\n";
        let all = ["root", "#root", "nft", "etcd", "etcdctl", "dig", "curl"];
        let listed = |test| Vec::from_iter(all.into_iter().filter(|it| is_listed(table, test, it)));
        assert_eq!(listed("dns::dig_resolves"), ["nft", "etcdctl", "dig"]);
        assert_eq!(listed("dns::resolves"), ["nft", "etcdctl"]);
    }

    #[test]
    #[should_panic(expected = "lacks this line: dig requirements::tests::an_unlisted_test_fails")]
    fn an_unlisted_test_fails() {
        require("dig");
    }
}
