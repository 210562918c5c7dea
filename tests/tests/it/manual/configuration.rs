//! The configuration examples in the manual are valid.

use std::collections::BTreeSet;
use std::path::Path;

use convoke_tests::Fleet;

/// The TOML blocks of the Markdown pages under `path`.
fn examples(path: &Path) -> Vec<String> {
    if let Ok(entries) = std::fs::read_dir(path) {
        let paths = entries.map(|entry| entry.expect("an entry").path());
        return paths.flat_map(|path| examples(&path)).collect();
    }
    if path.extension().is_none_or(|extension| extension != "md") {
        return Vec::new();
    }
    let page = std::fs::read_to_string(path).expect("a page");
    let blocks = page.split("```toml").skip(1);
    blocks
        .filter_map(|rest| Some(rest.split_once("```")?.0.to_owned()))
        .collect()
}

#[test]
fn every_example_is_accepted_and_every_strategy_has_one() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let fleet = Fleet::new();
    let mut strategies = BTreeSet::new();
    let places = ["README.md", "cli", "discovery"];
    for example in places.iter().flat_map(|place| examples(&root.join(place))) {
        let table: toml::Table = example.parse().expect(&example);
        if table.contains_key("dependencies") {
            continue; // A Cargo manifest.
        }
        std::fs::write(fleet.folder().join("example.toml"), &example).expect("a writable folder");
        let checked = fleet.convoke(&["config", "check", "example.toml"]);
        assert_eq!(checked.code, Some(0), "{}in:{example}", checked.stderr);
        assert!(!checked.stderr.contains("cannot find"), "{checked:?}");
        let strategy = table
            .get("cluster")
            .and_then(|cluster| cluster.get("discovery")?.as_str());
        strategies.extend(strategy.map(str::to_owned));
    }
    for strategy in ["dns", "etcd", "exec", "k8s", "mcast", "static"] {
        assert!(strategies.contains(strategy), "no example for {strategy}");
    }
}
