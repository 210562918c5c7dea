//! `convoke kv`.

use std::fs;

use convoke_tests::http::Request;
use convoke_tests::{Cut, Fleet, Network, Node};
use serde_json::json;

use super::elections::wrapped;
use super::{Background, cluster, json, output, quick, wait_for_output, wait_for_text};

#[test]
fn the_manuals_line_for_scripts_stores_any_value() {
    let page = include_str!("../../../../cli/docs/kv.md");
    let line = page.split('`').find(|code| code.starts_with("printf "));
    let line = line.expect("the page has the line");
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let script = format!(r#"convoke() {{ "$0" "$@"; }}; {line}"#);
    for value in ["-", "-h", "--version", "", "a b\n"] {
        let mut put = fleet.command(&[]);
        put.env("VALUE", value);
        convoke_tests::run(&mut wrapped(&["sh", "-c", &script], &put)).expect_code(0);
        assert_eq!(
            node.convoke(&["kv", "get", "KEY"]).expect_code(0).stdout,
            value
        );
    }
}

#[test]
fn the_manuals_filter_restores_only_the_deleted_keys() {
    convoke_tests::require("jq");
    let page = include_str!("../../../../cli/docs/production.md");
    let line = page.split('`').find(|code| code.starts_with("jq "));
    let line = line.expect("the page has the line");
    let (fleet, folder) = (Fleet::new(), tempfile::tempdir().unwrap());
    let node = fleet.start(1);
    let script = format!(
        r#"convoke() {{ "$0" "$@"; }}; PATH={path:?}; cd {folder:?}
        convoke kv put lost old; convoke kv put kept old; convoke kv list --json >old.json
        convoke kv delete lost; convoke kv put kept new; convoke kv list --json >new.json
        {line}"#,
        path = std::env::var("PATH").unwrap(),
        folder = folder.path().to_str().unwrap(),
    );
    convoke_tests::run(&mut wrapped(&["sh", "-ec", &script], &fleet.command(&[]))).expect_code(0);
    assert_eq!(output(&node, &["kv", "list"]), "kept = new\nlost = old\n");
}

#[test]
fn keys_are_written_read_listed_watched_and_deleted() {
    let fleet = Fleet::new();
    let mut nodes = cluster(&fleet, 3, |_, launch| quick(launch));
    let (odd_key, odd_value) = ("app/../a b?&%#é", "\x1b[2J\n$(x)");
    output(&nodes[0], &["kv", "put", odd_key, odd_value]);
    wait_for_output(&nodes[1], &["kv", "get", odd_key], odd_value);
    let watch = Background::start(&fleet, &nodes[1], &["kv", "watch", "app/"]);
    let present = r"put app/../a b?&%#é = \u{1b}[2J\n$(x)";
    wait_for_text(&watch.output, &format!("{present}\ncaught up\n"));

    output(&nodes[1], &["kv", "delete", odd_key]);
    output(&nodes[2], &["kv", "put", "other", "-5"]);
    output(&nodes[2], &["kv", "put", "app/load", "7", "--owned"]);
    let owner = nodes[2].name.clone();
    wait_for_output(
        &nodes[0],
        &["kv", "list"],
        &format!("app/load ({owner}) = 7\nother = -5\n"),
    );
    assert_eq!(
        output(&nodes[0], &["kv", "get", "app/load", "--owner", &owner]),
        "7"
    );
    for absent in ["app/load", odd_key] {
        let run = nodes[0].convoke(&["kv", "get", absent]);
        assert_eq!(
            run.expect_code(1)
                .expect_complaint(&["has no value"])
                .stdout,
            ""
        );
    }

    wait_for_text(&watch.output, "put app/load");
    nodes[2].kill();
    let watched = wait_for_text(&watch.output, &format!("delete app/load ({owner})"));
    assert!(
        watched.contains("delete app/../") && !watched.contains("other"),
        "{watched}"
    );
    assert_eq!(output(&nodes[1], &["kv", "list"]), "other = -5\n");
    nodes[2].restart();
    wait_for_output(
        &nodes[0],
        &["kv", "get", "app/load", "--owner", &owner],
        "7",
    );
}

#[test]
fn acknowledged_writes_survive_kill_9_and_binary_values_are_exact() {
    let fleet = Fleet::new();
    let mut node = fleet.start(1);
    let (input, copy) = (fleet.folder().join("in"), fleet.folder().join("out"));
    fs::write(&input, Vec::from_iter((0..=255).cycle().take(64 << 10))).unwrap();
    let mut put = fleet.command(&["kv", "put", "binary", "-"]);
    assert!(
        put.stdin(fs::File::open(&input).unwrap())
            .output()
            .unwrap()
            .status
            .success()
    );
    for round in ["1", "2"] {
        output(&node, &["kv", "put", "deleted", round]);
        output(&node, &["kv", "delete", "deleted"]);
        output(&node, &["kv", "put", "key", round]);
        node.kill();
        node.restart();
        assert_eq!(output(&node, &["kv", "get", "key"]), round);
        node.convoke(&["kv", "get", "deleted"]).expect_code(1);
    }
    let mut get = fleet.command(&["kv", "get", "binary"]);
    assert!(
        get.stdout(fs::File::create(&copy).unwrap())
            .status()
            .unwrap()
            .success()
    );
    assert!(fs::read(copy).unwrap() == fs::read(input).unwrap());
}

#[test]
fn an_import_of_several_batches_survives_kill_9_and_a_refused_batch_sets_nothing() {
    let fleet = Fleet::new();
    let mut node = fleet.start(1);
    let value = "x".repeat(60_000);
    let entry = |n| json!({"key": format!("k{n:02}"), "value": value});
    let entries: Vec<_> = (0..40).map(entry).collect();
    let invalid = json!([entries[0], {"key": "b", "value_base64": "!"}]);
    for (batch, status, words) in [
        (json!(entries), 413, "2097152"),
        (invalid, 400, "value_base64"),
    ] {
        let post = Request::post("/v1/kv", batch).token(&node.http_token());
        let refusal = post.send(node.http_address());
        assert!(
            refusal.status == status && refusal.body.contains(words),
            "{refusal:?}"
        );
    }
    let by_reader = Request::post("/v1/kv", json!([entries[0]])).token(&node.http_read_token());
    assert_eq!(by_reader.send(node.http_address()).status, 403);
    assert_eq!(output(&node, &["kv", "list"]), "");

    let file = fleet.folder().join("keys.json");
    fs::write(&file, json!(entries).to_string()).unwrap();
    output(&node, &["kv", "import", file.to_str().unwrap()]);
    node.kill();
    node.restart();
    let line = |n| format!("k{n:02} = {}... (60000 bytes)\n", &value[..120]);
    assert_eq!(
        output(&node, &["kv", "list"]),
        (0..40).map(line).collect::<String>()
    );
}

#[test]
fn limits_give_clear_errors() {
    let launch = Fleet::new().launch(1);
    let node = launch.args(&["--set", "kv.total_bytes_max=100000"]).start();
    let value = "x".repeat((64 << 10) + 1);
    let put = |key, value| node.convoke(&["kv", "put", key, value]);
    put("a", &value)
        .expect_code(1)
        .expect_complaint(&["65537", "65536", "kv.value_bytes_max"]);
    put("a", &value[1..]).expect_code(0);
    put("b", &value[1..])
        .expect_code(1)
        .expect_complaint(&["full", "kv.total_bytes_max"]);
    put("a\tb", "")
        .expect_code(1)
        .expect_complaint(&["invalid key"]);
    put("", "").expect_code(2);
}

#[test]
fn a_manual_join_replaces_the_data_and_keeps_a_backup() {
    let fleet = Fleet::new();
    let (target, joiner) = (fleet.start(1), fleet.start(2));
    output(&target, &["kv", "put", "both", "cluster"]);
    output(&joiner, &["kv", "put", "both", "newer"]);
    output(&joiner, &["kv", "put", "local", "joiner"]);
    joiner.join(&target.name);
    wait_for_output(&joiner, &["kv", "list"], "both = cluster\n");
    assert_eq!(output(&target, &["kv", "list"]), "both = cluster\n");

    let backup = joiner.data_dir().join("kv-backup-1.json");
    output(&joiner, &["kv", "import", backup.to_str().unwrap()]);
    wait_for_output(&target, &["kv", "list"], "both = newer\nlocal = joiner\n");
}

#[test]
fn writes_on_both_sides_of_a_cut_merge_and_the_overwritten_value_is_reported() {
    let network = Network::new(4);
    let nodes = network.start_cluster_as(quick);
    let (left, right) = (&nodes[0], &nodes[3]);
    let everywhere = |nodes: &[Node], expected| {
        nodes
            .iter()
            .for_each(|node| wait_for_output(node, &["kv", "list"], expected));
    };
    output(left, &["kv", "put", "doomed", "1"]);
    everywhere(&nodes, "doomed = 1\n");

    network.cut(&Cut::sides(&[1..=2, 3..=4]));
    output(left, &["kv", "put", "both", "earlier", "--without-quorum"]);
    output(left, &["kv", "put", "left", "1", "--without-quorum"]);
    everywhere(&nodes[..2], "both = earlier\ndoomed = 1\nleft = 1\n");
    right.wait_for_state(&left.name, "failed");
    output(right, &["kv", "put", "both", "later", "--without-quorum"]);
    output(right, &["kv", "delete", "doomed", "--without-quorum"]);
    network.mend();

    everywhere(&nodes, "both = later\nleft = 1\n");
    for node in &nodes[..2] {
        let conflicts = json(node, &["kv", "conflicts", "--json"]);
        let values = [
            &conflicts[0]["lost"]["value"],
            &conflicts[0]["kept"]["value"],
            &conflicts[1],
        ];
        assert_eq!(json!(values), json!(["earlier", "later", null]));
    }
    left.wait_for_log(&["a concurrent write overwrote a value"]);
}

#[test]
fn a_join_between_two_clusters_with_keys_says_that_one_node_has_moved() {
    let fleet = Fleet::new();
    let [staging, production] = [(1, "staging"), (3, "production")].map(|(n, value)| {
        let seed = fleet.start(n);
        let member = fleet.launch(n + 1).args(&["--seed", &seed.name]).start();
        member.wait_for_metric("convoke_voters", 2..=2);
        for node in [&seed, &member] {
            node.convoke(&["kv", "put", "db", value]).expect_code(0);
        }
        [seed, member]
    });
    let said = staging[1].join(&production[0].name).stdout;
    for words in [
        "This node has left the cluster of",
        "Replace any of those nodes among its seeds",
        "has replaced this node's 1 cluster-wide key",
    ] {
        assert!(said.contains(words), "{said}");
    }
    assert_eq!(
        staging[1].convoke(&["kv", "get", "db"]).stdout.trim(),
        "production"
    );
}
