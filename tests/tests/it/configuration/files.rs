//! Configuration files.

use convoke_tests::{Fleet, Run};

use super::{config, expect_values, write};

fn show(content: impl AsRef<[u8]>) -> Run {
    config(&["show", "--config"], content)
}

fn check(content: impl AsRef<[u8]>) -> Run {
    config(&["check"], content)
}

#[test]
fn the_flat_form_needs_no_quotes() {
    let shown = show(
        "# note\nnode.name = app@192.0.2.10\n\
         cluster.name=2024\n\
         cluster.discovery = etcd  ## comment\n\
         cluster.autoheal = off\n\
         cluster.etcd.server = http://192.0.2.2:2379, http://192.0.2.3:2379\n\
         cluster.etcd.prefix = \"a # b\" # comment\n\
         cluster.etcd.node_ttl = 2m\n\
         node.tags.lang = c#",
    );
    expect_values(
        &shown,
        &[
            r#"node.name = "app@192.0.2.10""#,
            r#"cluster.name = "2024""#,
            r#"cluster.discovery = "etcd""#,
            "cluster.autoheal = false",
            r#"cluster.etcd.server = ["http://192.0.2.2:2379", "http://192.0.2.3:2379"]"#,
            r#"cluster.etcd.prefix = "a # b""#,
            r#"cluster.etcd.node_ttl = "2m""#,
            r#"node.tags = ["lang=c#"]"#,
        ],
    );
}

#[test]
fn common_spellings_are_accepted() {
    for (key, written, read) in [
        ("cluster.discovery", "'MCAST'", r#""mcast""#),
        ("cluster.autoheal", "'Off'", "false"),
        ("cluster.autoclean", "'Never'", r#""never""#),
        ("cluster.autoclean", "'1,5s'", r#""1s 500ms""#),
        ("cluster.split_brain", "'keep_oldest'", r#""keep-oldest""#),
        ("cluster.expect", "'3'", "3"),
        ("cluster.dns.record_type", "'SRV'", r#""srv""#),
        ("cluster.mcast.ports", "4400", "[4400]"),
        ("cluster.etcd.server", "'http://h:1'", r#"["http://h:1"]"#),
        (
            "cluster.static.seeds",
            "[::1],[::2]",
            r#"["[::1]:4370", "[::2]:4370"]"#,
        ),
        (
            "cluster.static.seeds",
            "['192.0.2.1', 'a.test', 'b.test:1', 'n@c.test:2']",
            r#"["192.0.2.1:4370", "a.test:4370", "b.test:1", "n@c.test:2"]"#,
        ),
        (
            "log.level",
            "'warning, quinn = DEBUG'",
            r#""warn,quinn=debug""#,
        ),
        ("log.format", "'JSON'", r#""json""#),
        ("node.tags", "['role = web']", r#"["role=web"]"#),
    ] {
        expect_values(
            &show(match key {
                "cluster.etcd.server" => format!("{key} = {written}\ncluster.discovery = etcd"),
                _ => format!("{key} = {written}"),
            }),
            &[&format!("{key} = {read}")],
        );
    }
}

#[test]
fn tags_may_be_a_table() {
    let shown = show("[node.tags]\nrole = 'a,b'\nv = 1.10\n'x.io/y' = true");
    expect_values(
        &shown,
        &[r#"node.tags = ["role=a,b", "v=1.10", "x.io/y=true"]"#],
    );
}

#[test]
fn windows_encodings_and_line_endings_are_read() {
    let text = "\u{feff}# note\r\ncluster.name = Zürich\r\n";
    for bytes in [
        text.as_bytes().to_vec(),
        text.replace('\n', "").into_bytes(),
        text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ] {
        expect_values(&show(bytes), &[r#"cluster.name = "Zürich""#]);
    }
    check(b"\ncluster.name = Z\xfcrich").expect_complaint(&["line 2 is not UTF-8"]);
}

#[test]
fn mistakes_are_refused_with_the_fix() {
    for (text, fix) in [
        ("node.cookie = example", "security.secret_file"),
        ("node.cookie = 'example'", "security.secret_file"),
        (
            "cluster {\n name = a\n}",
            "`cluster {` is written `[cluster]`",
        ),
        ("cluster:\n name: a", "`cluster:` is written `[cluster]`"),
        (
            "[cluster]\ndiscovery_strategy = 'k8s'",
            "mean cluster.discovery?",
        ),
        ("[cluster]\nseeds = []", "mean cluster.static.seeds?"),
        (
            "[node]\nname =\u{a0}\"a@h\"",
            ":2:7: found a no-break space",
        ),
        ("cluster.name = “shop”", "typographic quote"),
        ("cluster.name = \"shop", "c.conf:1:"),
        ("[node]\nname = a@h", "write name = \"...\""),
        ("```toml\n[node]\n```", "Markdown code fence"),
        ("; note", "comments start with #"),
        (
            "cluster.autoclean = '1,800s'",
            r#"write "1800s" or "1.800s""#,
        ),
    ] {
        check(text).expect_code(78).expect_complaint(&[fix]);
    }
}

#[test]
fn settings_without_effect_get_a_warning() {
    for (key, value, reason) in [
        (
            "cluster.static.seeds",
            "a@h",
            "cluster.discovery = \"static\"",
        ),
        ("cluster.k8s.namespace", "a", "cluster.discovery = \"k8s\""),
        ("cluster.on_down", "exit", "cluster.split_brain"),
        ("node.dist_listen_max", "7000", "node.port_mapping"),
        ("security.force_leave_by", "a@*", "security.mode"),
        ("security.ca", "a.pem", "security.mode"),
        ("security.cert", "a.pem", "security.mode"),
        ("security.key", "a.pem", "security.mode"),
        ("security.crl", "a.pem", "security.mode"),
    ] {
        check(format!("{key} = {value}\ncluster.discovery = manual"))
            .expect_code(0)
            .expect_complaint(&[&format!("{key}: has no effect"), reason]);
    }
    check("")
        .expect_code(0)
        .expect_complaint(&["the file is empty"]);
    let used = check("cluster.static.seeds = a@h");
    assert_eq!(used.expect_code(0).stderr, "");
}

#[test]
fn a_node_starts_despite_warnings_and_logs_them() {
    let fleet = Fleet::new();
    write(
        &fleet,
        "convoke.toml",
        "[cluster]\ndiscovery = 'manual'\nstatic.seeds = ['a']",
    );
    let node = fleet.start(1);
    node.wait_for_log(&["cluster.static.seeds: has no effect"]);
    write(&fleet, "convoke.toml", "security.ca = 'ca.pem'");
    node.reload();
    node.wait_for_log(&["security.ca: has no effect"]);
}

#[test]
fn a_tilde_is_the_home_directory_unless_the_literal_path_exists() {
    let fleet = Fleet::new();
    std::fs::create_dir_all(fleet.folder().join("~/old")).unwrap();
    write(
        &fleet,
        "c",
        "node.data_dir = ~/old\nsecurity.secret_file = ~/secret",
    );
    let shown = fleet.convoke(&["config", "show", "--config=~/c"]);
    let secret = format!("security.secret_file = {:?}", fleet.folder().join("secret"));
    expect_values(&shown, &[&secret, r#"node.data_dir = "~/old""#]);
    shown.expect_complaint(&[r#""~/old" is not expanded"#]);
}

#[test]
fn huge_files_give_short_errors() {
    let unknown: String = (0..80_000).map(|n| format!("key{n}=1\n")).collect();
    for (text, limit) in [
        (unknown, "stopped after 20 errors"),
        (
            "log.level=info\nlog.level=warn\n".repeat(1000),
            "is also set at",
        ),
        ("k".repeat(500_000) + "=1", "unknown key"),
        ("#".repeat((1 << 20) + 1), "the limit is 1048576 bytes"),
    ] {
        let checked = check(text);
        checked.expect_code(78).expect_complaint(&[limit]);
        assert!(checked.stderr.len() < 2000, "{limit}");
    }
}
