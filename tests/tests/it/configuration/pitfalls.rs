//! Set-ups that start, but go wrong later, get a note or a warning that does not fail the command.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use convoke_tests::{Fleet, Host, Node};

use super::import::import;
use super::{config, write};

#[test]
fn address_records_with_a_host_name_get_a_note_and_a_warning() {
    for (host, record, role, is_lost) in [
        ("box.test", "a", "core", true),
        ("box.test", "aaaa", "core", true),
        ("box.test", "srv", "core", false),
        ("box.test", "a", "replicant", false),
        ("192.0.2.1", "a", "core", false),
    ] {
        let imported = import(&format!(
            "node {{ name = \"a@{host}\", role = {role} }}
            cluster {{ discovery_strategy = dns, dns {{ name = pods, record_type = {record} }} }}"
        ));
        let checked = config(&["check"], &imported.stdout);
        for told in [imported, checked] {
            let has_remedy = told.expect_code(0).stderr.contains(r#"seeds = ["pods"]"#);
            assert_eq!(has_remedy, is_lost, "{told:?}");
        }
    }
}

#[test]
fn hosts_with_names_form_a_cluster_with_the_advised_static_seed() {
    let file = "node.name = 'a@box'\n[cluster]\ndiscovery = 'dns'\ndns.name = 'pods.test'";
    let warning = config(&["check"], file).stderr;
    let (_, advised) = warning.split_once(", or set ").expect(&warning);
    let fleet = Fleet::new();
    write(&fleet, "advised.toml", advised.replace(" and ", "\n"));
    let line = |n| format!("{0} box{n}.test\n{0} pods.test\n", fleet.address(n));
    let hosts = [1, 2].map(line).concat();
    let launches = [1, 2].map(|n| {
        let launch = fleet.launch_named(&format!("a@box{n}.test")).hosts(&hosts);
        let launch = launch.env("CONVOKE_NODE_LISTEN", fleet.address(n).to_string());
        launch.env("CONVOKE_CONFIG", "advised.toml")
    });
    Node::wait_until_voters(&Node::start_all(launches.into_iter()));
}

#[test]
fn a_single_node_with_keys_refuses_a_new_cluster_name() {
    let fleet = Fleet::new();
    let dir = fleet.folder().join("it's data");
    let launch = fleet
        .launch(1)
        .env("CONVOKE_NODE_DATA_DIR", dir.to_string_lossy());
    let mut node = launch.clone().start();
    let check = |cluster: &str| {
        let name = fleet.name(1);
        let file =
            format!("node = {{name = {name:?}, data_dir = {dir:?}}}\ncluster.name = {cluster:?}");
        config(&["check"], file)
    };
    assert_eq!(check("shop").expect_code(0).stderr, "");
    node.convoke(&["kv", "put", "gone", "v"]).expect_code(0);
    node.convoke(&["kv", "delete", "gone"]).expect_code(0);
    assert_eq!(check("shop").expect_code(0).stderr, "");

    node.convoke(&["kv", "put", "k", "v"]).expect_code(0);
    let words = ["restore cluster.name"];
    check("shop").expect_code(78).expect_complaint(&words);
    node.terminate();
    let before = contents(&dir);
    check("shop").expect_code(78).expect_complaint(&words);
    assert_eq!(contents(&dir), before);
    let refused = launch.env("CONVOKE_CLUSTER_NAME", "shop").run_to_end();
    refused.expect_code(78).expect_complaint(&words);
    node.restart();
    assert_eq!(node.convoke(&["kv", "get", "k"]).stdout, "v");
}

fn contents(dir: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let files = dir.read_dir().expect("a directory").flatten();
    files
        .map(|file| (file.path(), fs::read(file.path()).ok()))
        .collect()
}

#[test]
fn hosts_that_lack_the_address_in_their_name_are_told_of_both_keys() {
    let launch = Fleet::new().launch_named("a@192.0.2.7").on(&Host::new());
    let refused = launch.run_to_end();
    refused.expect_complaint(&["set node.listen", "at 192.0.2.7", "set node.advertise"]);
    let launch = launch.env("CONVOKE_NODE_LISTEN", "0.0.0.0");
    let node = launch.env("CONVOKE_NODE_ADVERTISE", "192.0.2.7").start();
    assert!(node.convoke(&["members"]).stdout.contains("192.0.2.7:4370"));
}

#[test]
fn a_quorum_bound_that_the_probes_cannot_meet_gets_a_warning() {
    let check = |keys: &str| config(&["check"], format!("[detector]\n{keys}"));
    let warned = check("tolerate_pause = '600ms'");
    warned
        .expect_code(0)
        .expect_complaint(&["bound of 4.8s", "raise it to 2800ms"]);
    for keys in [
        "tolerate_pause = '600ms'\nsuspicion_max = '2800ms'",
        "tolerate_pause = '600ms'\ndetect_within = '1500ms'",
        "suspicion_max = '4s'",
        "profile = 'local'",
        "profile = 'wan'",
    ] {
        assert_eq!(check(keys).expect_code(0).stderr, "", "{keys}");
    }
}
