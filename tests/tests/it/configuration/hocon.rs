//! The grammar of the files that `convoke config import` reads.

use toml::{Table, toml};

use super::import::{converted, import};

/// The files are for both releases of EMQX, so the default that only EMQX 5 implies is left out.
#[track_caller]
fn expect(texts: &[&str], expected: &Table) {
    for text in texts {
        let mut imported = import(text);
        imported.stdout = (imported.stdout).replace("autoclean = \"24h\"  # implied by EMQX", "");
        assert_eq!(converted(&imported), *expected, "{text}");
    }
}

#[test]
fn fields_are_separated_by_spaces_commas_or_line_breaks() {
    let after_spaces = r#"
        node { name = "emqx@10.0.0.1" cookie = "do-not-print" }
        cluster { name = shop discovery_strategy = dns }
        cluster.dns.name = "brokers.example.org""#;
    let expected = toml! {
        node.name = "emqx@10.0.0.1"
        cluster = { name = "shop", discovery = "dns", dns = { name = "brokers.example.org" } }
    };
    expect(&[after_spaces], &expected);
    let texts = [
        "cluster.name = shop, cluster.autoheal = false",
        "cluster.name = shop node.cookie = do-not-print cluster.autoheal = false",
        "cluster{name=\"shop\"autoheal:false}node{cookie=do-not-print}",
        "cluster.name =\n  shop\ncluster.autoheal\n  = false,",
        "cluster.name = shop// comment\ncluster.autoheal = false# comment",
        "cluster.name = shop # comment\u{2028}cluster.autoheal = false",
        "cluster { name = shop } { autoheal = false }",
        "cluster { name = \"sh\"op include \"absent.conf\" autoheal = false }",
        "cluster { name = \"\"\"~\n  shop~\"\"\" autoheal = false }",
        r#"{"cluster": {"name": "shop", "autoheal": false}}"#,
        "node.cookie = abc,do-not-print=x\ncluster.name = shop\ncluster.autoheal = off",
        "node.cookie =\n  do-not-print=\ncluster.name = shop\ncluster.autoheal = off",
        "cluster.name = shop#comment\ncluster.autoheal = off\nnode.cookie = do-not-print==",
        "cluster.name = shop\ncluster.autoheal = off\nnode.cookie = [a \"b,do-not-print=c",
    ];
    expect(
        &texts,
        &toml! { cluster = { name = "shop", autoheal = false } },
    );
}

#[test]
fn a_value_of_emqx_4_is_the_rest_of_its_line() {
    let text = "cluster.name = my shop # comment\nlistener.tcp.external = [::]:1883";
    expect(&[text], &toml! { cluster.name = "my shop" });
}

#[test]
fn null_unsets_a_key_or_a_table() {
    let texts = [
        "cluster.name = null",
        "cluster { name = shop, name = null, autoclean = null }",
        "cluster { name = shop autoheal = false }\ncluster = null",
    ];
    expect(&texts, &toml! { cluster.name = "emqxcl" });
    expect(
        &["cluster.name = \"null\""],
        &toml! { cluster.name = "null" },
    );
}

#[test]
fn durations_are_read_in_every_spelling() {
    let upper_case = "node.name = a@192.0.2.1\ncluster {\n autoclean = 24H\n discovery_strategy = etcd\n etcd.node_ttl = 1M\n}";
    let cluster = &converted(&import(upper_case))["cluster"];
    assert_eq!(cluster["autoclean"], "24h".into());
    assert_eq!(cluster["etcd"]["node_ttl"], "1m".into());
    for (written, expected) in [
        ("1D", "24h"),
        ("\"1.5d\"", "36h"),
        ("1w2d", "216h"),
        ("1f", "336h"),
        ("1h 30M", "1h 30m"),
        ("300000MS", "5m"),
        ("0S", "never"),
        ("infinity", "never"),
    ] {
        let imported = converted(&import(&format!("cluster.autoclean = {written}")));
        assert_eq!(
            imported["cluster"]["autoclean"],
            expected.into(),
            "{written}"
        );
    }
}

#[test]
fn strings_and_lists_have_the_value_that_emqx_gives_them() {
    let text = r#"node.name = a@192.0.2.1 cluster { discovery_strategy = etcd etcd {
        server = ["http://a:1"] [http://b:2] username = "'u'" password = "\"\\\u0041#//" } }"#;
    let expected = toml! {
        server = ["http://a:1", "http://b:2"]
        prefix = "emqxcl"
        username = "'u'"
        password = "\"\\\\u0041#//"
    };
    assert_eq!(converted(&import(text))["cluster"]["etcd"], expected.into());
}

#[test]
fn a_value_that_cannot_be_converted_fails_the_import_and_is_never_replaced() {
    for (text, listed) in [
        ("cluster.name = ${NAME}", "c.conf:1:1: cluster.name"),
        (
            "cluster.name = old\ncluster.name = {{ name }}",
            "overridden at c.conf:2:1",
        ),
        ("cluster.name = old\ncluster.name = \"\"", "it is empty"),
        ("cluster = ${base}", "placeholder"),
        ("cluster = [{ name = shop }]", "c.conf:1:1: cluster"),
    ] {
        let imported = import(text);
        assert_eq!(imported.expect_code(78).stdout, "", "{text}");
        imported.expect_complaint(&[listed]);
    }
    // The strategy is not in use.
    for text in ["cluster.etcd.prefix = ${PREFIX}", "cluster.etcd = ${base}"] {
        import(text)
            .expect_code(0)
            .expect_complaint(&["placeholder"]);
    }
}

#[test]
fn unclear_files_are_refused_with_a_position_and_without_the_cookie() {
    for (text, complaint) in [
        (
            "cluster.name = shopnode.cookie=do-not-print",
            "1:16: cluster.name",
        ),
        (
            "cluster.name = my shop",
            "1:16: cluster.name: the value has several parts",
        ),
        (
            "node { name = \"a@h\"\n cookie \"do-not-print\" }",
            "1:15: node.name",
        ),
        (
            "node { name = \"a@h cookie = \"do-not-print\" }",
            "1:42: missing closing quote",
        ),
        (
            "node { name = \"a@h\n cookie = \"do-not-print\" }",
            "1:15: missing closing quote",
        ),
        (
            "cluster.name = \"a, node.cookie = do-not-print\"",
            "1:16: cluster.name",
        ),
        (
            "node { name =\n cookie = do-not-print }",
            "1:14: expected a value",
        ),
        (
            "cluster.static.seeds = [a@h\nnode.cookie = do-not-print",
            "2:1: missing `]`",
        ),
        (
            "cluster.name = a; node.cookie = do-not-print",
            "1:17: expected a key",
        ),
        (
            "a = b, cluster.name = shop\nc = [::]:1",
            "2:6: expected a value",
        ),
        (
            "cluster.name = shop // comment\nc = [::]:1",
            "1:16: cluster.name",
        ),
        (
            "cluster = { name = shop }\nc = [::]:1",
            "2:6: expected a value",
        ),
        (
            "cluster { name = “shop” }",
            "1:18: found a typographic quote",
        ),
        (
            "cluster.name = \"\"\"a\\b\"\"\"",
            "1:16: cluster.name: releases of EMQX differ",
        ),
        (
            "node.name = a\ninclude required(\"gone\")",
            "2:1: the required file",
        ),
    ] {
        let refused = import(text);
        let complaint = format!("c.conf:{complaint}");
        refused.expect_code(78).expect_complaint(&[&complaint]);
        assert!(
            refused.stdout.is_empty() && !refused.stderr.contains("do-not-print"),
            "{text}"
        );
    }
}
