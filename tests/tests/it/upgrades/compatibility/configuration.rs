//! Every released configuration key, from a file, the environment and flags.

use std::collections::BTreeMap;
use std::process::Command;

use convoke_tests::{Fleet, run};
use toml::{Table, Value};

const FILE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/it/upgrades/compatibility/configuration.toml"
);

const CHOICES: &[(&str, &str)] = &[
    ("node.port_mapping", "conventional epmd"),
    ("cluster.discovery", "manual static mcast dns etcd k8s"),
    ("cluster.autoclean", "never 10m"),
    ("cluster.founder", "any none"),
    ("cluster.quorum", "majority static:2 none"),
    ("cluster.quorum_tie", "none oldest"),
    (
        "cluster.split_brain",
        "off keep-majority static-quorum keep-oldest down-all",
    ),
    ("cluster.on_down", "stay exit"),
    ("cluster.dns.record_type", "a aaaa srv"),
    ("cluster.k8s.address_type", "ip dns hostname"),
    ("security.mode", "secret pki"),
    ("log.level", "off error warn debug trace info,quinn=debug"),
    ("log.format", "text json"),
    ("detector.profile", "local lan wan"),
    ("detector.probe_targets", "observed all"),
];

#[test]
fn every_released_key_is_read_from_every_source() {
    assert_keys_are_read(FILE);
    for release in ["0.1.1", "0.1.2", "0.1.3", "0.1.4", "0.1.6"] {
        assert_keys_are_read(&FILE.replace("compatibility/", &format!("compatibility/{release}/")));
    }
}

fn assert_keys_are_read(path: &str) {
    let mut released = parse(&std::fs::read_to_string(path).expect(path));
    let fleet = Fleet::new();
    let mut sources = [(); 4].map(|()| fleet.command(&["config", "show"]));
    let [file, file_variable, variables, flags] = &mut sources;
    file.args(["--config", path]);
    file_variable.env("CONVOKE_CONFIG", path);
    for (key, value) in &released {
        let variable = format!("CONVOKE_{}", key.replace('.', "_").to_uppercase());
        variables.env(variable, unquoted(value));
        flags.args(["--set", &format!("{key}={}", unquoted(value))]);
    }
    // `config show` redacts the password.
    released.remove("cluster.etcd.password");
    released.iter_mut().for_each(redact);
    for source in &mut sources {
        let shown = show(source);
        for (key, value) in &released {
            assert_eq!(shown.get(key), Some(value), "{key} in {source:?}");
        }
    }
}

#[test]
fn every_released_field_of_a_check_is_read_from_every_source() {
    assert_checks_are_read("0.1.3", "");
    // `config show` lists only the names of the headers.
    let headers = r#"
        node.checks.list.headers = ["accept: (hidden)", "x-key: (hidden)"]
        node.checks.table.headers = ["x-key: (hidden)"]
    "#;
    assert_checks_are_read("0.1.4", headers);
}

/// `redacted` is TOML with the values that `config show` prints in place of those in the file.
fn assert_checks_are_read(release: &str, redacted: &str) {
    let path = FILE.replace("configuration.toml", &format!("{release}/checks.toml"));
    let text = std::fs::read_to_string(&path).expect(&path);
    let inline = text.parse::<Table>().expect("valid TOML")["node"]["checks"].to_string();
    let mut expected = parse(&text);
    expected.retain(|key, _| !key.contains(".headers"));
    expected.extend(parse(redacted));
    expected.iter_mut().for_each(redact);
    let fleet = Fleet::new();
    let mut sources = [(); 3].map(|()| fleet.command(&["config", "show"]));
    let [file, variable, flag] = &mut sources;
    file.args(["--config", &path]);
    variable.env("CONVOKE_NODE_CHECKS", &inline);
    flag.args(["--set", &format!("node.checks={inline}")]);
    for source in &mut sources {
        let shown = show(source);
        for (key, value) in &expected {
            assert_eq!(shown.get(key), Some(value), "{key} in {source:?}");
        }
    }
}

#[test]
fn every_released_choice_is_accepted() {
    let fleet = Fleet::new();
    for &(key, choices) in CHOICES {
        for choice in choices.split(' ') {
            let mut command = fleet.command(&["config", "show", "--config", FILE]);
            let shown = show(command.args(["--set", &format!("{key}={choice}")]));
            assert_eq!(unquoted(&shown[key]), choice);
        }
    }
}

#[test]
fn released_flags_set_the_same_keys() {
    let flags = [
        ("--node-name", "node.name", "a1@192.0.2.1"),
        ("--data-dir", "node.data_dir", "/srv/convoke"),
        ("--listen", "node.listen", "192.0.2.1:7001"),
        ("--rpc-listen", "node.rpc_listen", "192.0.2.1:7002"),
        ("--advertise", "node.advertise", "192.0.2.9:7003"),
        ("--tag", "node.tags", "zone=a"),
        ("--cluster-name", "cluster.name", "prod"),
        ("--discovery", "cluster.discovery", "static"),
        ("--seed", "cluster.static.seeds", "a2@192.0.2.2"),
        ("--secret-file", "security.secret_file", "/srv/secret"),
        ("--log-level", "log.level", "debug"),
        ("--log-format", "log.format", "json"),
        ("--http-listen", "http.listen", "192.0.2.1:7004"),
        ("--handler", "handlers.run", "user:a=deploy"),
    ];
    let fleet = Fleet::new();
    let args = flags.iter().flat_map(|(flag, _, value)| [flag, value]);
    let shown = show(fleet.command(&["config", "show"]).args(args));
    for (flag, key, value) in flags {
        assert_eq!(unquoted(&shown[key]), value, "{flag}");
    }
}

#[test]
fn defaults_that_nodes_must_agree_on_are_unchanged() {
    let fleet = Fleet::new();
    let shown = show(&mut fleet.command(&["config", "show", "--node-name", "a7@192.0.2.1"]));
    for (key, value) in [
        ("node.listen", "192.0.2.1:4377"),
        ("node.rpc_listen", "192.0.2.1:5377"),
        ("cluster.name", "convoke"),
        ("cluster.autoclean", "5m"),
        ("cluster.mcast.addr", "239.192.0.1"),
        ("cluster.mcast.ports", "4369,4370"),
        ("cluster.etcd.prefix", "convokecl"),
        ("kv.value_bytes_max", "65536"),
        ("kv.total_bytes_max", "16777216"),
        ("events.repair_window", "1m"),
    ] {
        assert_eq!(unquoted(&shown[key]), value, "{key}");
    }
}

fn show(command: &mut Command) -> BTreeMap<String, Value> {
    parse(&run(command).expect_code(0).stdout)
}

/// Hides the arguments of a command and the query of a check's URL, as `config show` does.
fn redact((key, value): (&String, &mut Value)) {
    let separator = match key.rsplit('.').next() {
        Some("command") => ' ',
        Some("http") => '?',
        _ => return,
    };
    if let Some((start, _)) = value.as_str().and_then(|text| text.split_once(separator)) {
        *value = format!("{start}{separator}(hidden)").into();
    }
}

/// The values of a TOML document by dotted key.
pub(crate) fn parse(text: &str) -> BTreeMap<String, Value> {
    let mut pending = Vec::from_iter(text.parse::<Table>().expect("valid TOML"));
    let mut values = BTreeMap::new();
    while let Some((path, value)) = pending.pop() {
        if let Value::Table(table) = value {
            pending.extend(
                table
                    .into_iter()
                    .map(|(key, value)| (format!("{path}.{key}"), value)),
            );
        } else {
            values.insert(path, value);
        }
    }
    values
}

/// A value as it is written in a flag or an environment variable.
fn unquoted(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(unquoted).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}
