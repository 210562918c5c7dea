//! `convoke config import`.

use convoke_tests::{Fleet, Run};
use toml::{Table, toml};

use super::{config, write};

pub(super) fn import(text: &str) -> Run {
    config(&["import"], text)
}

/// Parses the output of an import, which must pass `config check` without a warning.
#[track_caller]
pub(super) fn converted(imported: &Run) -> Table {
    let text = &imported.expect_code(0).stdout;
    assert_eq!(config(&["check"], text).expect_code(0).stderr, "");
    assert!(!format!("{imported:?}").contains("do-not-print"));
    text.parse().expect("TOML")
}

#[test]
fn an_emqx_4_file_is_converted() {
    let imported = import(include_str!("emqx4.conf"));
    let expected = toml! {
        [node]
        name = "app@192.0.2.1"
        [cluster]
        name = "shop"
        discovery = "static"
        autoheal = false
        autoclean = "never"
        static.seeds = ["app@192.0.2.1", "app@192.0.2.2"]
    };
    assert_eq!(converted(&imported), expected);
    imported.expect_complaint(&[
        "c.conf:12:1: node.cookie",
        "node.data_dir",
        "node.global_gc_interval: no equivalent",
        "cluster.etcd.server: has no effect",
        "auth (1), listener (3), module (1), zone (1)",
    ]);
}

#[test]
fn a_result_that_config_check_refuses_fails_the_import() {
    let etcd = "node.name = app@192.0.2.1\ncluster.discovery = etcd\n\
        cluster.etcd.server = https://192.0.2.9:2379\ncluster.etcd.ssl.cacertfile = /dev/null";
    for (text, complaint) in [
        ("node.name = app@0.0.0.0", "reach 0.0.0.0 (a wildcard)"),
        (r#"{"node_name": "0.0.0.0"}"#, "reach 0.0.0.0 (a wildcard)"),
        (etcd, "cluster.etcd.ssl"),
    ] {
        let imported = import(text);
        for refused in [&imported, &config(&["check"], &imported.stdout)] {
            refused.expect_code(78).expect_complaint(&[complaint]);
        }
    }
}

#[test]
fn a_replicant_becomes_a_worker() {
    for (fields, is_worker) in [
        ("role = replicant", true),
        ("db_role = \"replicant\"", true),
        ("db_role = core, role = replicant", true),
        ("db_role = replicant, role = core", false),
        ("role = core", false),
    ] {
        let imported = import(&format!("node {{ name = \"a@192.0.2.1\", {fields} }}"));
        let voter = converted(&imported)["cluster"].get("voter").cloned();
        assert_eq!(voter, is_worker.then_some(false.into()), "{fields}");
        let has_advice = imported.stderr.contains("cluster.voter");
        assert_eq!(has_advice, !is_worker, "{imported:?}");
    }
}

#[test]
fn a_replicant_is_never_ready_without_its_cores() {
    let cluster = |role: &str, rest: &str| {
        let node = format!("node {{ name = \"a@192.0.2.1\", db_role = {role} }}");
        converted(&import(&format!("{node}\n{rest}")))["cluster"].clone()
    };
    let cores = "cluster.core_nodes = \"a@192.0.2.2, a@192.0.2.3\"";
    let worker = cluster("replicant", cores);
    assert_eq!(worker["discovery"], "static".into());
    assert_eq!(
        worker["static"]["seeds"],
        vec!["a@192.0.2.2", "a@192.0.2.3"].into()
    );
    for rest in ["", "cluster.core_nodes = []"] {
        assert_eq!(cluster("replicant", rest)["founder"], "none".into());
    }
    assert_eq!(cluster("core", cores).get("static"), None);
    for text in [
        "node.role = ${ROLE}",
        "node.role = replicant, cluster.core_nodes = ${CORES}",
    ] {
        import(text).expect_code(78);
    }
}

#[test]
fn unset_keys_get_the_defaults_of_the_files_release() {
    let k8s = "cluster.k8s.address_type = dns\nnode.name = \"a@192.0.2.1\"";
    for (text, is_version_5) in [
        ("cluster.discovery = k8s", false),
        ("cluster.discovery_strategy = k8s", true),
        ("cluster { discovery = k8s }", true),
    ] {
        let cluster = &converted(&import(&format!("{text}\n{k8s}")))["cluster"];
        let expected = |value: &str| is_version_5.then(|| value.into());
        assert_eq!(cluster.get("autoclean").cloned(), expected("24h"));
        assert_eq!(cluster["k8s"].get("suffix").cloned(), expected("pod.local"));
        assert_eq!(cluster["k8s"]["namespace"], "default".into());
    }
}

#[test]
fn an_emqx_5_file_is_converted() {
    let text = include_str!("emqx5.conf");
    import(text)
        .expect_code(78)
        .expect_complaint(&["set cluster.k8s.namespace yourself"]);
    let imported = import(&text.replace("${POD_NAMESPACE}", "prod"));
    let expected = toml! {
        [node]
        name = "app@shop-0.shop.prod.svc.cluster.local"
        [cluster]
        name = "emqxcl"
        discovery = "k8s"
        autoclean = "24h"
        [cluster.k8s]
        apiserver = "https://kubernetes.default.svc:443"
        service_name = "shop"
        namespace = "prod"
        address_type = "hostname"
        app_name = "app"
        suffix = "svc.cluster.local"
    };
    assert_eq!(converted(&imported), expected);
    imported.expect_complaint(&["node.role", "overridden at c.conf:16:1", "rule_engine (1)"]);
}

#[test]
fn ports_that_emqx_needs_are_named_with_the_key_that_frees_them() {
    import("node.name = \"emqx@192.0.2.1\"")
        .expect_code(0)
        .expect_complaint(&[
            "detector.crash_hints",
            "TCP port 4370",
            "http.listen",
            "18083",
        ]);
    let second = import("node.name = \"emqx2@192.0.2.1\"");
    assert!(
        !second
            .expect_complaint(&["TCP port 4372"])
            .stderr
            .contains("http.listen")
    );
}

#[test]
fn a_node_name_that_other_hosts_cannot_use_is_reported() {
    let seeds = |seeds| format!("cluster.discovery = static\ncluster.static.seeds = [{seeds}]");
    let (remote, local) = (
        seeds(r#""emqx@127.0.0.1", "emqx@192.0.2.2""#),
        seeds(r#""emqx@127.0.0.1", "emqx2@localhost""#),
    );
    let (manual, dns) = (
        "cluster.name = shop",
        "cluster.discovery = dns\ncluster.dns.name = shop.example",
    );
    let missing = Some("node.name: is missing");
    let elsewhere = Some("on loopback, but the seed emqx@192.0.2.2 is elsewhere");
    for (name, cluster, note) in [
        ("null", &*remote, missing),
        ("null", manual, missing),
        (r#""${NAME}""#, &remote, missing),
        (r#""emqx@127.0.0.1""#, &remote, elsewhere),
        (r#""emqx@localhost""#, &remote, elsewhere),
        (r#""emqx@::1""#, &remote, elsewhere),
        (
            r#""emqx@127.0.0.1""#,
            dns,
            Some("on loopback, but discovery"),
        ),
        (r#""emqx@127.0.0.1""#, &local, None),
        (r#""emqx@127.0.0.1""#, manual, None),
        (r#""emqx@192.0.2.1""#, &remote, None),
    ] {
        let imported = import(&format!("node.name = {name}\n{cluster}"));
        let code = if note.is_some() && cluster != manual {
            78
        } else {
            0
        };
        let has_fix = imported
            .expect_code(code)
            .stderr
            .contains("CONVOKE_NODE_NAME");
        assert_eq!(has_fix, note.is_some(), "{name}, {cluster}: {imported:?}");
        imported.expect_complaint(note.as_slice());
    }
    import(&remote).expect_complaint(&["node.name: is missing"]);
    assert_eq!(
        converted(&import(&local))["node"]["name"],
        "emqx@127.0.0.1".into()
    );
}

#[test]
fn seed_lists_are_read_in_every_form() {
    for seeds in [
        "a@h,b@h",
        "\"a@h, b@h\"",
        "['a@h', 'b@h']",
        "[\n\"a@h\" # first\nb@h,\n]",
    ] {
        let imported = import(&format!(
            "node.name = a@192.0.2.1\ncluster.discovery = static\ncluster.static.seeds = {seeds}"
        ));
        assert_eq!(
            converted(&imported)["cluster"]["static"]["seeds"],
            vec!["a@h", "b@h"].into()
        );
    }
}

#[test]
fn includes_are_followed_and_missing_ones_listed() {
    let fleet = Fleet::new();
    write(
        &fleet,
        "run/emqx.conf",
        "node.name = a@192.0.2.1\ninclude gone.conf\ncluster { include \"etcd.conf\" }",
    );
    write(
        &fleet,
        "run/etcd.conf",
        "discovery_strategy = etcd\netcd { server = \"https://h:1\", ssl_options.cacertfile = /ca }",
    );
    let imported = fleet.convoke(&["config", "import", "run/emqx.conf"]);
    let expected = toml! { server = ["https://h:1"] prefix = "emqxcl" ssl.cacertfile = "/ca" };
    let text = &imported.expect_code(0).stdout;
    let table: Table = text.parse().unwrap();
    assert_eq!(table["cluster"]["etcd"], expected.into());
    let checked = config(&["check"], text);
    checked
        .expect_code(0)
        .expect_complaint(&["cannot read /ca"]);
    assert_eq!(checked.stderr.lines().count(), 1);
    imported.expect_complaint(&["run/gone.conf was not found"]);
}

#[test]
fn unusable_files_are_refused_with_the_reason() {
    for (text, reason) in [
        ("mqtt.max_qos = 2", "no node or cluster settings"),
        ("node {\n name = a", "c.conf:2:10: missing `}`"),
        ("node {\n name = \"a }", "missing closing quote"),
        ("include c.conf", "include itself"),
        (&"a {".repeat(10_000), "more than 32 levels"),
        (&"node.a = 1\n".repeat(1001), "more than 1000"),
        ("cluster.discovery = static", "has no seeds"),
    ] {
        import(text).expect_code(78).expect_complaint(&[reason]);
    }
}

#[test]
fn other_formats_are_refused_with_those_that_are_read() {
    for text in [
        "node:\n  name: emqx@192.0.2.1\ncluster:\n  name: shop\n",
        "cluster:\n  name: shop\n",
        "# Helm\nreplicaCount: 3\nemqxConfig:\n  EMQX_CLUSTER__NAME: shop\n",
        "---\nnode_name: web\n",
        "node_name: web\nbind: 192.0.2.1\n",
        "start_join:\n- 192.0.2.1\n",
        "EMQX_NODE__NAME=emqx@192.0.2.1\nEMQX_NODE__COOKIE=do-not-print\n",
        "export EMQX_NODE__COOKIE='do-not-print'\nexport EMQX_NODE__NAME=emqx@192.0.2.1\n",
        "services:\n  emqx:\n    environment:\n      - \"EMQX_NODE__COOKIE=do-not-print\"\n",
        "[{ekka, [{cluster_name, shop}]}].\n",
        "\u{feff}%% -*- mode: erlang -*-\r\n\r\n[\r\n % Cluster\r\n {'ekka',\r\n []}\r\n].\r\n",
        "{cluster_name, shop}.\n",
    ] {
        let refused = import(text);
        let unread = "YAML, Erlang terms or EMQX_* variables";
        refused
            .expect_code(78)
            .expect_complaint(&["c.conf", "emqx.conf", unread]);
        assert!(!refused.stderr.contains("do-not-print"), "{refused:?}");
    }
    // HOCON also allows a colon.
    import("cluster.name: shop\n").expect_code(0);
}
