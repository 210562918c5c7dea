//! Compares the public Rust API with that of each release, using rustdoc's JSON.
//!
//! A fact is something that a program can rely on about a public path, such as a signature. Each release
//! has a file such as `0.1.0.txt`, which lists the facts that it added, one line per path. Every fact must
//! still hold. `.github/CONTRIBUTING.md` says how to record a release.

mod crates;
mod facts;
mod syntax;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use convoke_tests::{run, run_within, without_package_variables};

use crates::Crates;

/// Oldest first. Release 0.1.8 added only hidden items.
const RELEASES: [&str; 10] = [
    "0.1.0", "0.1.1", "0.1.2", "0.1.3", "0.1.4", "0.1.5", "0.1.6", "0.1.7", "0.1.9", "0.1.10",
];
const CRATES: [&str; 3] = ["convoke", "convoke_core", "convoke_discovery"];
/// Time limit for building the JSON. With an empty `target`, Cargo must first check all dependencies.
const BUILD_LIMIT: Duration = Duration::from_secs(1800);

/// The facts about each public path.
type Listing = BTreeMap<String, BTreeSet<String>>;

#[test]
fn the_libraries_keep_the_api_of_every_release() {
    let crates = Crates::read(&rustdoc_json(), &CRATES);
    let recording = std::env::var("RECORD_API").ok();
    let mut releases = Vec::new();
    for release in RELEASES {
        let file = format!("tests/it/upgrades/compatibility/api/{release}.txt");
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
        if recording.as_deref() == Some(release) {
            let listing = facts::list(&crates, &releases);
            let added = releases
                .iter()
                .fold(listing, |all, old| subtract(&all, old));
            return fs::write(file, print(&added)).expect("the listing is writable");
        }
        releases.push(parse(
            &fs::read_to_string(file).expect("a release is listed"),
        ));
    }
    assert_eq!(recording, None, "add the version to RELEASES");
    let current = facts::list(&crates, &releases);
    for (release, listing) in RELEASES.iter().zip(&releases) {
        assert!(!listing.is_empty(), "the listing of {release} is empty");
        let broken = subtract(listing, &current);
        let mut now = subtract(&current, listing);
        now.retain(|path, _| broken.contains_key(path));
        let (broken, now) = (print(&broken), print(&now));
        assert!(
            broken.is_empty(),
            "true of {release}, but no longer:\n{broken}\nNow:\n{now}"
        );
    }
}

const LIBRARY: &str = "
    pub mod node {
        pub struct Node { name: crate::Name }
        impl Node {
            pub fn join(&self, seed: &crate::Name) {}
            pub fn leave(&self) {}
            pub fn wait(&self, limit: std::time::Duration) -> std::io::Result<()> { Ok(()) }
        }
    }
    #[derive(Clone)] pub struct Name(String);
    pub enum State { Alive, Failed(u8) }
    #[non_exhaustive] pub enum Error { Refused }
    pub struct Member { pub name: Name }
    pub trait Strategy { fn seeds(&self) -> Vec<Name>; fn stop(&self) {} }
";

#[test]
fn breaking_changes_are_reported() {
    let release = list_source(LIBRARY, &[]);
    for (old, new, broken) in [
        ("pub fn leave(&self) {}", "", "lib::node::Node::leave"),
        ("seed: &crate::Name", "seed: &str", "lib::node::Node::join"),
        (
            "std::io::Result<()>",
            "std::fmt::Result",
            "lib::node::Node::wait",
        ),
        ("Alive,", "Alive, Left,", "lib::State"),
        ("Failed(u8)", "Failed(u8, u8)", "lib::State"),
        (
            "pub enum State",
            "#[non_exhaustive] pub enum State",
            "lib::State",
        ),
        (
            "pub name: Name",
            "pub name: Name, pub age: u8",
            "lib::Member",
        ),
        ("pub name: Name", "pub name: Name, age: u8", "lib::Member"),
        ("#[derive(Clone)]", "", "lib::Name"),
        (
            "name: crate::Name }",
            "name: std::rc::Rc<str> }",
            "lib::node::Node",
        ),
        ("fn stop(&self) {}", "fn stop(&self);", "lib::Strategy"),
    ] {
        assert_eq!(
            broken_paths(&release, &[(old, new)]),
            [broken],
            "{old} to {new}"
        );
    }
}

#[test]
fn additions_and_moves_behind_a_re_export_are_accepted() {
    let name = "#[derive(Clone)] pub struct Name(String);";
    let moved_name = "mod a { #[derive(Clone, Debug)] pub struct Id(Box<str>); } pub use a::Id as Name; pub use a::*;";
    let changes = [
        (
            "pub mod node {",
            "pub use moved::node; pub use node::Node; mod moved { pub mod node {",
        ),
        ("{ Ok(()) }", "{ Ok(()) } pub fn stop(&self) {} }"),
        (name, moved_name),
        ("seed:", "target:"),
        ("pub fn leave", "pub const fn leave"),
        ("Refused", "Refused, Busy"),
        ("fn seeds", "fn start(&self) {} fn seeds"),
    ];
    assert_eq!(broken_paths(&list_source(LIBRARY, &[]), &changes), [""; 0]);
}

/// The paths of `release` that these replacements in [`LIBRARY`] break.
fn broken_paths(release: &Listing, changes: &[(&str, &str)]) -> Vec<String> {
    let source = changes
        .iter()
        .fold(LIBRARY.to_owned(), |source, (old, new)| {
            assert!(source.contains(old), "{old}");
            source.replace(old, new)
        });
    let releases = [parse(&print(release))];
    let broken = subtract(&releases[0], &list_source(&source, &releases));
    broken.into_keys().collect()
}

fn list_source(source: &str, releases: &[Listing]) -> Listing {
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    let file = folder.path().join("lib.rs");
    fs::write(&file, source).expect("the folder is writable");
    let mut rustdoc = Command::new("rustdoc");
    rustdoc.env("RUSTC_BOOTSTRAP", "1").arg(file);
    rustdoc.args([
        "--edition=2024",
        "-Zunstable-options",
        "--output-format=json",
    ]);
    run(rustdoc.arg("--out-dir").arg(folder.path())).expect_code(0);
    facts::list(&Crates::read(folder.path(), &["lib"]), releases)
}

/// The directory with the JSON of the library crates.
fn rustdoc_json() -> PathBuf {
    if let Some(path) = std::env::var_os("TESTS_RUSTDOC_JSON") {
        return path.into();
    }
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tools/rustdoc-json"));
    let built = run_within(without_package_variables(&mut script), BUILD_LIMIT);
    built.expect_code(0).stdout.trim_end().into()
}

/// The facts of `listing` that `other` lacks.
fn subtract(listing: &Listing, other: &Listing) -> Listing {
    let mut rest = listing.clone();
    rest.retain(|path, facts| {
        facts.retain(|fact| !other.get(path).is_some_and(|other| other.contains(fact)));
        !facts.is_empty()
    });
    rest
}

fn print(listing: &Listing) -> String {
    let line = |(path, facts): (&String, &BTreeSet<String>)| {
        let facts = Vec::from_iter(facts.iter().map(String::as_str));
        format!("{path} | {}\n", facts.join(" | "))
    };
    listing.iter().map(line).collect()
}

fn parse(text: &str) -> Listing {
    let entry = |line: &str| {
        let mut parts = line.split(" | ").map(str::to_owned);
        (parts.next().expect("a path"), parts.collect())
    };
    text.lines().map(entry).collect()
}
