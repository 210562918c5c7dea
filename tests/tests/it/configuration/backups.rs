//! `convoke kv import`.

use std::io::Write as _;
use std::process::Stdio;

use convoke_tests::{Fleet, Node, Run, eventually};
use serde_json::json;

use super::write;

fn import(fleet: &Fleet, node: &Node, content: impl AsRef<[u8]>) -> Run {
    import_with(fleet, node, content, &[])
}

fn import_with(fleet: &Fleet, node: &Node, content: impl AsRef<[u8]>, flags: &[&str]) -> Run {
    write(fleet, "keys.json", content);
    let file = fleet.folder().join("keys.json");
    node.convoke(&[&["kv", "import", file.to_str().expect("UTF-8")], flags].concat())
}

/// Writes `start` to the stdin of `kv import`, and then `repeated` until the command exits. Returns
/// its exit code, its stderr, and the number of repeated bytes that were written.
fn import_stream(fleet: &Fleet, start: &str, repeated: &str) -> (Option<i32>, String, usize) {
    let mut command = fleet.command(&["kv", "import", "-"]);
    command.stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.stdout(Stdio::null()).spawn().expect("it starts");
    let (mut stdin, start) = (child.stdin.take().expect("piped"), start.to_owned());
    let chunk = repeated.repeat(4096);
    let writer = std::thread::spawn(move || {
        stdin.write_all(start.as_bytes()).expect("it reads");
        let mut written = 0;
        while !chunk.is_empty() && written < 64 << 20 && stdin.write_all(chunk.as_bytes()).is_ok() {
            written += chunk.len();
        }
        written
    });
    eventually("the import ends", || {
        child
            .try_wait()
            .expect("our child")
            .ok_or("it is running".to_owned())
    });
    let output = child.wait_with_output().expect("our child");
    let stderr = String::from_utf8(output.stderr).expect("UTF-8");
    (
        output.status.code(),
        stderr,
        writer.join().expect("no panic"),
    )
}

#[test]
fn every_encoding_of_a_configuration_file_is_accepted() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let encodings: [fn(&str) -> Vec<u8>; 4] = [
        |text| text.replace('\u{feff}', "").into(),
        |text| text.into(),
        |text| text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    for (index, encode) in encodings.into_iter().enumerate() {
        let value = format!("{index} Zürich 🚀").repeat(2000);
        let text = format!(
            "\u{feff}[{{\"key\": \"config/mode\", \"owner\": null,\r\n\"value\": \"{value}\"}}]\r\n"
        );
        let imported = import(&fleet, &node, encode(&text));
        assert!(imported.expect_code(0).stdout.starts_with("Imported 1 "));
        assert!(node.convoke(&["kv", "get", "config/mode"]).stdout == value);
    }
    let piped = import_stream(&fleet, "\u{feff}[{\"key\": \"a\", \"value\": \"b\"}]", "");
    assert_eq!(piped, (Some(0), String::new(), 0));
    assert_eq!(node.convoke(&["kv", "get", "a"]).stdout, "b");
}

#[test]
fn a_bad_file_is_refused_briefly_and_writes_nothing() {
    let fleet = Fleet::new();
    let launch = fleet.launch(1).args(&["--set", "kv.total_bytes_max=2000"]);
    let node = launch.start();
    let after_good = |entry| json!([{ "key": "good", "value": "1" }, entry]).to_string();
    let (word, words) = ("k".repeat(5_000_000), "k\x1b\n ".repeat(300_000));
    for (text, reason) in [
        (
            after_good(json!({ "key": word, "value": "1" })),
            "entry 2: invalid key",
        ),
        (
            after_good(json!({ "key": "a\x1b", "value": "1" })),
            r#"invalid key "a\u{1b}""#,
        ),
        (
            after_good(json!({ "key": "a", "value_base64": "?" })),
            "base64",
        ),
        (
            after_good(json!({ "key": "a", "value": word })),
            "limit is 1048576",
        ),
        (
            after_good(json!({ "key": "a", "value": word[..2000] })),
            "limit of 2000 bytes",
        ),
        (
            after_good(json!({ "key": "a", "owner": words })),
            "at line 1 column",
        ),
        (after_good(json!(word)), "expected struct KvEntry at line 1"),
        (
            after_good(json!(words)),
            "expected struct KvEntry at line 1",
        ),
        (
            after_good(json!({ "key": "a", "value": "1" })) + "]",
            "trailing",
        ),
        ("[\0]\0".into(), "save it as UTF-8"),
        (String::new(), "not a backup"),
    ] {
        let refused = import(&fleet, &node, text);
        assert!(refused.stderr.len() < 2000, "{reason}");
        refused
            .expect_code(1)
            .expect_complaint(&["keys.json", reason]);
        assert!(!refused.stderr.trim_end().contains(char::is_control));
    }
    for broken in [&b"\xff\xfe[\0]"[..], b"\xff\xfe[\0\x00\xd8]\0"] {
        let refused = import(&fleet, &node, broken);
        refused.expect_code(1).expect_complaint(&["valid UTF-16"]);
    }
    assert_eq!(node.convoke(&["kv", "list"]).expect_code(0).stdout, "");
}

#[test]
fn reading_stops_at_the_first_limit() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    for (start, repeated, reason) in [
        ("[", r#"{"key":"a","value":""},"#, "limit of 16777216 bytes"),
        (r#"[{"key":""#, "k", "an entry is too large"),
        ("", " ", "an entry is too large"),
    ] {
        let (code, stderr, taken) = import_stream(&fleet, start, repeated);
        assert!(code == Some(1) && stderr.contains(reason), "{stderr}");
        assert!(taken < 10 << 20, "{taken} bytes were read");
    }
    assert_eq!(node.convoke(&["kv", "list"]).expect_code(0).stdout, "");
}

#[test]
fn a_value_above_the_limit_of_the_node_stops_the_import_before_any_write() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let keys = json!([{"key": "first", "value": "1"}, {"key": "big", "value": "x".repeat(70_000)}]);
    import(&fleet, &node, keys.to_string())
        .expect_code(1)
        .expect_complaint(&["big", "kv.value_bytes_max"]);
    node.convoke(&["kv", "get", "first"]).expect_code(1);
}

#[test]
fn an_export_of_consul_is_decoded() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let export = json!([
        {"key": "shop/", "flags": 0, "value": ""},
        {"key": "shop/empty", "flags": null, "value": null},
        {"key": "shop/greeting", "flags": 0, "value": "aGVsbG8="},
        {"key": "shop/binary", "flags": u64::MAX, "value": "/wA=", "namespace": "default"},
    ]);
    let imported = import(&fleet, &node, export.to_string());
    imported
        .expect_code(0)
        .expect_complaint(&["flags", "1 keys"]);
    for (key, value) in [
        ("shop/", ""),
        ("shop/empty", ""),
        ("shop/greeting", "hello"),
    ] {
        assert_eq!(
            node.convoke(&["kv", "get", key]).expect_code(0).stdout,
            value
        );
    }
    let listed = node
        .convoke(&["kv", "list", "shop/binary", "--json"])
        .stdout;
    assert_eq!(
        listed.parse::<serde_json::Value>().unwrap()[0]["value_base64"],
        "/wA="
    );

    let text = json!([{"key": "a", "flags": 0, "value": "not base64"}]);
    let refused = import(&fleet, &node, text.to_string());
    refused
        .expect_code(1)
        .expect_complaint(&["entry 1", "Consul", "base64"]);
}

#[test]
fn a_file_has_one_format_and_an_ambiguous_one_needs_the_flag() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let listed = || node.convoke(&["kv", "list"]).stdout;
    let (a, b) = ("aGVsbG8sIHNob3A=", "MjUw");
    let file = |mut first: serde_json::Value| {
        (first["key"], first["value"]) = ("a".into(), a.into());
        json!([{"key": "b", "value": b}, first]).to_string()
    };
    let (bare, mixed) = (file(json!({})), file(json!({"owner": null, "flags": 0})));
    for ambiguous in [&bare, &mixed] {
        import(&fleet, &node, ambiguous)
            .expect_code(1)
            .expect_complaint(&["--format consul", "--format convoke"]);
    }
    assert_eq!(listed(), "");

    let (decoded, written) = (
        "a = hello, shop\nb = 250\n",
        &*format!("a = {a}\nb = {b}\n"),
    );
    let api =
        json!([{"Key": "a", "Flags": 0, "Value": "aGVsbG8s\nIHNob3A="}, {"Key": "b", "Value": b}]);
    for (text, flags, expected) in [
        (&bare, &["--format", "consul"][..], decoded),
        (&bare, &["--format", "convoke"], written),
        (&file(json!({"flags": 0})), &[], decoded),
        (&file(json!({"owner": null})), &[], written),
        (&file(json!({"namespace": "default"})), &[], decoded),
        (&mixed, &["--format", "convoke"], written),
        (&api.to_string(), &[], decoded),
    ] {
        let imported = import_with(&fleet, &node, text, flags);
        assert_eq!(imported.expect_code(0).stderr, "", "{text}");
        assert_eq!(listed(), expected, "{text}");
    }

    let unpadded = json!([{"key": "a", "value": "MQ"}, {"key": "b", "value": b}]);
    import(&fleet, &node, unpadded.to_string())
        .expect_code(0)
        .expect_complaint(&["entry 2 looks like", "entry 1 does not", "--format"]);
    assert_eq!(listed(), "a = MQ\nb = MjUw\n");
}

#[test]
fn a_word_that_is_valid_base64_is_never_decoded_by_guess() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let listed = || node.convoke(&["kv", "list"]).stdout;
    for beside_consul in [
        json!([{"key": "a", "flags": 0, "value": "aGk="}, {"key": "b", "value": "true"}]),
        json!([{"key": "b", "value": "prod", "namespace": "shop"}]),
    ] {
        import(&fleet, &node, beside_consul.to_string())
            .expect_code(1)
            .expect_complaint(&["could be plain text", "--format convoke"]);
    }
    assert_eq!(listed(), "");
    let words = json!([{"key": "a", "value": "true"}, {"key": "b", "value": "8080"}]);
    import(&fleet, &node, words.to_string())
        .expect_code(0)
        .expect_complaint(&["stored as written", "--format consul"]);
    let both = json!([{"key": "c", "value": "hi", "value_base64": "aGk="}]);
    import(&fleet, &node, both.to_string()).expect_code(0);
    assert_eq!(listed(), "a = true\nb = 8080\nc = hi\n");
}

#[test]
fn no_entry_replaces_another_in_silence() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let listed = || node.convoke(&["kv", "list"]).stdout;
    let export = json!([
        {"key": "limit", "flags": 0, "value": "MQ=="},
        {"key": "limit", "flags": 0, "value": "Mg==", "namespace": "shop"},
        {"key": "limit", "flags": 0, "value": "Mw==", "namespace": "shop", "partition": "eu"},
    ])
    .to_string();
    import(&fleet, &node, &export)
        .expect_code(1)
        .expect_complaint(&["entries 1 and 2", "limit", "default", "shop", "--namespace"]);
    import_with(&fleet, &node, &export, &["--namespace", "shpo"])
        .expect_code(1)
        .expect_complaint(&["shpo", "eu/shop"]);
    assert_eq!(listed(), "");
    for (namespace, value) in [("default", 1), ("shop", 2), ("eu/shop", 3)] {
        let imported = import_with(&fleet, &node, &export, &["--namespace", namespace]);
        assert_eq!(imported.expect_code(0).stderr, "");
        assert_eq!(listed(), format!("limit = {value}\n"));
    }

    let apart = json!([
        {"key": "a", "value": "MQ==", "namespace": "one"},
        {"key": "b", "value": "MQ==", "namespace": "two"},
        {"key": "b", "value": "Mg==", "namespace": "two"},
    ]);
    import(&fleet, &node, apart.to_string())
        .expect_code(0)
        .expect_complaint(&["imported together", "entries 2 and 3"]);
    assert_eq!(listed(), "a = 1\nb = 2\nlimit = 3\n");
}
