//! Control characters never reach a terminal or a log.

use convoke_tests::{Fleet, Node};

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
        .args(&["--tag", "a=\x1b[2J\u{9b}\nsecond"])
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
