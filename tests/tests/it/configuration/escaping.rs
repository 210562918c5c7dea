//! Control characters never reach a terminal or a log, and errors quote little of their input.

use convoke_tests::http::Request;
use convoke_tests::{Fleet, Node};
use serde_json::json;

use super::{config, write};

#[track_caller]
fn expect_no_controls(text: &str) {
    assert!(
        !text.contains(['\x1b', '\u{9b}']) && !text.contains("\nsecond"),
        "{text:?}"
    );
}

#[test]
fn tags_of_peers_are_escaped() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let peer = fleet
        .launch(2)
        .args(&["--tag", r#"["a=\u001b[2J\u009b\nsecond"]"#])
        .start();
    peer.join(&node.name);
    Node::wait_until_one(&[&node, &peer]);
    for command in ["members", "members --json", "cluster status --json"] {
        let printed = node.convoke(&command.split(' ').collect::<Vec<_>>()).stdout;
        assert!(printed.contains(r"\nsecond"), "{printed}");
        expect_no_controls(&printed);
    }
}

#[test]
fn errors_and_both_log_formats_are_escaped() {
    let unknown_key = r#""a\u001b\u009b\nsecond" = 1"#;
    expect_no_controls(&config(&["check"], unknown_key).expect_code(78).stderr);
    for format in ["text", "json"] {
        let fleet = Fleet::new();
        write(
            &fleet,
            "convoke.toml",
            r#"cluster.etcd.ssl.keyfile = "$a\u001b\u009b\nsecond""#,
        );
        let node = fleet.launch(1).args(&["--log-format", format]).start();
        expect_no_controls(&node.wait_for_log(&["write the full path"]));
    }
}

/// One long word, many short ones, and many lines.
fn long_inputs(bytes: usize) -> [String; 3] {
    ["k\x1b", "k\u{9b} ", "\nsecond"].map(|part| part.repeat(bytes / part.len()))
}

#[track_caller]
fn expect_brief(text: &str) {
    assert!(
        (1..2500).contains(&text.len()),
        "{} bytes: {text:.300}",
        text.len()
    );
    expect_no_controls(text);
}

#[test]
fn commands_shorten_the_arguments_and_settings_that_they_refuse() {
    let fleet = Fleet::new();
    let _node = fleet.start(1);
    for input in long_inputs(10_000) {
        let (flag, setting) = (format!("--{input}"), format!("cluster.etcd.server={input}"));
        for args in [
            &[input.as_str()][..],
            &["members", &flag],
            &["members", "--tag", &input],
            &["--node", &input, "members"],
            &["--url", &input, "members"],
            &["cluster", "join", &input],
            &["man", &input],
            &["kv", "get", &input],
            &["kv", "import", &input],
            &["config", "check", &input],
            &["config", "import", &input],
            &["config", "show", "--set", &setting],
            &["secret", "fingerprint", &input],
        ] {
            let refused = fleet.convoke(args);
            assert_ne!(refused.code, Some(0), "{:.20?}", args[0]);
            expect_brief(&refused.stderr);
        }
        for key in ["node.tags", "cluster.static.seeds", "cluster.autoclean"] {
            let refused = config(
                &["check"],
                format!("{key} = [{}]", json!(format!("{input}=x"))),
            );
            expect_brief(&refused.expect_code(78).stderr);
        }
    }
}

#[test]
fn the_api_shortens_the_input_that_it_refuses() {
    let node = Fleet::new().start(1);
    for input in long_inputs(3000) {
        let encoded: String = input.bytes().map(|byte| format!("%{byte:02x}")).collect();
        for request in [
            Request::get(&format!("/v1/kv/{encoded}")),
            Request::get(&format!("/v1/kv?{encoded}=1")),
            Request::get(&format!("/v1/members?tag={encoded}")),
            Request::post("/v1/cluster/join", json!({ &input: 1 })),
            Request::post("/v1/cluster/join", json!(input)),
        ] {
            let response = request.token(&node.http_token()).send(node.http_address());
            expect_brief(response.json()["detail"].as_str().expect("a problem"));
        }
    }
}

#[test]
fn the_warning_about_a_damaged_file_quotes_little_of_it() {
    let mut node = Fleet::new().start(1);
    node.terminate();
    let [input, ..] = long_inputs(100_000);
    std::fs::write(node.data_dir().join("tags.json"), json!(input).to_string()).unwrap();
    node.restart();
    let log = node.wait_for_log(&["tags.json was damaged", "expected a map"]);
    log.lines()
        .filter(|line| !line.is_empty())
        .for_each(expect_brief);
}
