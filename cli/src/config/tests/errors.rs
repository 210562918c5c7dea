//! The messages and positions of errors in a file.

use super::*;

#[test]
fn an_unknown_key_is_reported_with_its_position_and_a_suggestion() {
    let cases = [
        (
            "[node]\nnmae = \"a@h\"",
            "c.toml:2:1: node.nmae: unknown key: did you mean node.name?",
        ),
        (
            "[clustre]\nname = \"x\"",
            "c.toml:1:2: clustre: unknown table: did you mean [cluster]?",
        ),
        (
            "[cluster.static]\nseed = []",
            "c.toml:2:1: cluster.static.seed: unknown key: did you mean cluster.static.seeds?",
        ),
        ("zzz = 1", "c.toml:1:1: zzz: unknown key"),
        (
            "[nod]",
            "c.toml:1:2: nod: unknown table: did you mean [node]?",
        ),
        (
            "[cluster.statc]\nseeds = []",
            "c.toml:1:10: cluster.statc: unknown table: did you mean [cluster.static]?",
        ),
        (
            "[detector]\nspeed = 1",
            "c.toml:2:1: detector.speed: unknown key",
        ),
        (
            "\"node.name\" = \"a@h\"",
            "c.toml:1:1: \"node.name\": unknown key: did you mean node.name?",
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(problem(text), expected);
    }
}

#[test]
fn a_wrong_type_is_reported_with_its_position_and_the_expected_form() {
    let cases = [
        (
            "[node]\nname = 5",
            "c.toml:2:8: node.name: expected a node name such as \"convoke1@10.0.0.1\", found 5",
        ),
        (
            "[cluster]\nautoheal = \"maybe\"",
            "c.toml:2:12: cluster.autoheal: expected true or false, found \"maybe\"",
        ),
        (
            "[cluster]\ndiscovery_interval = 5",
            "c.toml:2:22: cluster.discovery_interval: expected a duration such as \"200ms\", \"5s\" or \"1m 30s\", found 5",
        ),
        (
            "[node]\nlisten = \"web01:4370\"",
            "c.toml:2:10: node.listen: expected an IP address with an optional port, such as \"10.0.0.7\" or \"[::1]:4370\", found \"web01:4370\"",
        ),
        (
            "[cluster]\nquorum = \"static:0\"",
            "c.toml:2:10: cluster.quorum: expected \"majority\", \"static:<n>\" (such as \"static:3\") or \"none\", found \"static:0\": a static quorum must be at least 1",
        ),
        (
            "[log]\nformat = \"jsn\"",
            "c.toml:2:10: log.format: expected \"text\" or \"json\", found \"jsn\": did you mean \"json\"?",
        ),
        (
            "[log]\nlevel = \"loud\"",
            "c.toml:2:9: log.level: expected \"off\"",
        ),
        (
            "[cluster.static]\nseeds = [\"a b\"]",
            "c.toml:2:9: cluster.static.seeds: \"a b\" is not a valid node name or address: expected a list, each entry a node name such as",
        ),
        (
            "[detector]\nfanout = 1.5",
            "c.toml:2:10: detector.fanout: expected an integer, found a float",
        ),
        (
            "[node]\nname = { a = 1 }",
            "c.toml:2:8: node.name: expected a node name such as \"convoke1@10.0.0.1\", found a table",
        ),
    ];
    for (text, expected) in cases {
        let problem = problem(text);
        assert!(problem.starts_with(expected), "{problem}\n{expected}");
    }
}

#[test]
fn a_value_out_of_range_is_reported_with_the_range() {
    let cases = [
        (
            "[node]\ndist_listen_min = 0",
            "c.toml:2:19: node.dist_listen_min: 0 is out of range: expected 1 to 65535",
        ),
        (
            "[node]\ndist_listen_min = 70000",
            "c.toml:2:19: node.dist_listen_min: expected an integer, found 70000: it is out of range",
        ),
        (
            "[detector]\nprobe_interval = \"1ms\"",
            "c.toml:2:18: detector.probe_interval: \"1ms\" is out of range: expected \"10ms\" to \"1h\"",
        ),
        (
            "[cluster]\nautoclean = \"10ms\"",
            "c.toml:2:13: cluster.autoclean: \"10ms\" is out of range: expected \"1s\" to \"8760h\"",
        ),
        (
            "[cluster]\nautoclean = \"9999999999999h\"",
            "c.toml:2:13: cluster.autoclean: \"9999999999999h\" is out of range: expected \"1s\" to \"8760h\"",
        ),
        (
            "[detector]\nprobe_interval = \"9999999999999h\"",
            "c.toml:2:18: detector.probe_interval: \"9999999999999h\" is out of range: expected \"10ms\" to \"1h\"",
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(problem(text), expected);
    }
}

#[test]
fn a_syntax_error_is_reported_with_its_position() {
    let problem = problem("[node]\nname = \"a@h\n");
    assert!(
        problem.starts_with("c.toml:2:") && problem.contains("not valid TOML"),
        "{problem}"
    );
    let twice = self::problem("[node]\nname = \"a@h\"\nname = \"b@h\"");
    assert!(
        twice.starts_with("c.toml:3:") && twice.contains("duplicate"),
        "{twice}"
    );
}

#[test]
fn all_errors_are_reported_in_file_order() {
    let error =
        from_text("[log]\nformat = 1\n[cluster]\nautoheal = 2\n[node]\nname = 3").unwrap_err();
    let keys: Vec<_> = error
        .problems
        .iter()
        .filter_map(|problem| problem.key.clone())
        .collect();
    assert_eq!(keys, ["log.format", "cluster.autoheal", "node.name"]);
    let mixed = from_text("[node]\nname = 3\nzzz = 1\n[log]\nlvl = 1\nformat = 2").unwrap_err();
    let keys: Vec<_> = mixed
        .problems
        .iter()
        .filter_map(|problem| problem.key.as_deref())
        .collect();
    assert_eq!(keys, ["node.name", "node.zzz", "log.lvl", "log.format"]);
}
