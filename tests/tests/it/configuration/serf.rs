//! `convoke config import` of Serf's JSON.

use std::os::unix::fs::PermissionsExt as _;

use convoke_tests::{Fleet, Network, Node, artifact};
use serde_json::{Map, json};
use toml::toml;

use super::import::{converted, import};
use super::write;

#[test]
fn a_file_is_converted_and_the_rest_is_listed() {
    let imported = import(
        r#"{
        "node_name": "ip-10-0-0-1234.example.org", "role": "web", "Profile": "wan",
        "tags": {"zone": "a,b", "caf\u00e9": "\"x\"", "role": "old"},
        "bind": "0.0.0.0:7946", "advertise": "192.0.2.1:7000", "log_level": "ERR",
        "start_join": ["192.0.2.2:7946", "two/[2001:db8::2]:7946"],
        "retry_join": ["192.0.2.2", "three.example.org:7000"], "retry_interval": "1m30s",
        "reconnect_timeout": "24h", "discover": "shop", "interface": "",
        "event_handlers": ["all.sh | logger", "member-join,user:a=X=1 b.sh"],
        "encrypt_key": "do-not-print", "rpc_auth": "do-not-print", "typo": "do-not-print",
        "leave_on_terminate": true, "mdns": {"disable_ipv6": true}
    }"#,
    );
    let expected = toml! {
        [node]
        name = "convoke@ip-10-0-0-1234.example.org"
        listen = "0.0.0.0"
        advertise = "192.0.2.1:7000"
        tags = ["café=\"x\"", "zone=a,b", "role=web"]
        [cluster]
        name = "shop"
        discovery = "static"
        discovery_interval = "1m 30s"
        autoclean = "24h"
        static.seeds = ["192.0.2.2:4370", "three.example.org:7000", "[2001:db8::2]:4370"]
        [handlers]
        run = ["serf:*=all.sh | logger", "serf:member-join,user:a=X=1 b.sh"]
        [log]
        level = "error"
        [detector]
        profile = "wan"
    };
    assert_eq!(converted(&imported), expected);
    imported.expect_complaint(&[
        "encrypt_key: not copied",
        "rpc_auth",
        "typo: not a key",
        "leave_on_terminate",
        "mdns: no equivalent",
        "discover: a node has one strategy",
    ]);
}

#[test]
fn a_directory_is_merged_as_serf_does() {
    let fleet = Fleet::new();
    std::fs::create_dir(fleet.folder().join("serf")).unwrap();
    let import = || fleet.convoke(&["config", "import", "serf"]);
    import().expect_code(78).expect_complaint(&[".json"]);
    let file = |tags, name| {
        format!(r#"{{"tags": {tags}, "discover": "{name}", "event_handlers": ["{name}"]}}"#)
    };
    write(
        &fleet,
        "serf/1.json",
        file(r#"{"a": "1", "b": "1"}"#, "one"),
    );
    write(&fleet, "serf/2.json", file(r#"{"b": "2"}"#, "two"));
    write(&fleet, "serf/notes.txt", "not JSON");
    let expected = toml! {
        node = { name = "convoke@{hostname}", listen = "0.0.0.0", interface = "0.0.0.0/0", tags = ["a=1", "b=2"] }
        cluster = { name = "two", discovery = "mcast", autoclean = "24h" }
        handlers.run = ["serf:*=one", "serf:*=two"]
    };
    assert_eq!(converted(&import()), expected);
}

#[test]
fn broken_json_is_refused_at_its_place_and_emqx_json_stays_emqx() {
    let broken = import("{\"node_name\": \"a\",\n\"encrypt_key\": \"do-not-print\",}");
    broken
        .expect_code(78)
        .expect_complaint(&["invalid JSON", "line 2"]);
    assert!(!broken.stderr.contains("do-not-print"));
    let emqx = import(r#"{"node": {"name": "app@192.0.2.1", "role": "core"}}"#);
    assert_eq!(
        converted(&emqx)["node"]["name"].as_str(),
        Some("app@192.0.2.1")
    );
}

#[test]
fn seeds_without_a_port_take_that_of_bind_and_a_kept_port_is_noted() {
    let imported = import(
        r#"{"node_name": "a", "bind": "192.0.2.1:5000", "start_join":
        ["192.0.2.2", "192.0.2.2:5000", "192.0.2.3:7946", "2001:db8::7946", "b.example.org"]}"#,
    );
    let expected = toml! {
        seeds = ["192.0.2.2:5000", "192.0.2.3:4370", "[2001:db8::7946]:5000", "b.example.org:5000"]
    };
    assert_eq!(converted(&imported)["cluster"]["static"], expected.into());
    imported.expect_complaint(&["bind: port 5000", "running Serf"]);
    let default = import(r#"{"node_name": "a", "bind": "192.0.2.1:7946"}"#);
    // Every import names the one difference that no key of Serf's shows.
    default
        .expect_code(0)
        .expect_complaint(&["cluster.quorum", "event needs quorum", "\"none\""]);
    assert_eq!(default.stderr.lines().count(), 2, "{}", default.stderr);
}

#[test]
fn a_refused_name_or_address_is_not_replaced_by_a_default() {
    let bind = import(r#"{"node_name": "web1", "bind": "web1.local:7946"}"#);
    bind.expect_code(78).expect_complaint(&["set node.listen"]);
    assert!(!bind.stdout.contains("listen"), "{}", bind.stdout);
    let name = import(r#"{"node_name": "web 1"}"#);
    name.expect_code(78).expect_complaint(&["set node.name"]);
}

#[test]
fn a_wildcard_advertise_is_left_out() {
    for (bind, wildcard) in [("0.0.0.0:7946", "0.0.0.0"), ("[::]:7000", "::")] {
        let imported =
            import(&json!({"node_name": "a", "bind": bind, "advertise": bind}).to_string());
        let without = import(&json!({"node_name": "a", "bind": bind}).to_string());
        assert_eq!(converted(&imported), converted(&without));
        imported.expect_complaint(&[&format!("advertise: other nodes cannot reach {wildcard},")]);
    }
}

#[test]
fn an_entry_that_cannot_be_converted_fails_the_import() {
    for (serf, reason) in [
        (
            json!({"tags": {"count": 3, "a": "kept"}}),
            "tags: expected strings",
        ),
        (json!({"start_join": ["a b", "kept"]}), "start_join: "),
        (
            json!({"event_handlers": ["joined=c.sh", "kept"]}),
            "unknown Serf event \"joined\"",
        ),
        (
            json!({"profile": "moon", "role": "kept"}),
            "set detector.profile",
        ),
    ] {
        let imported = import(&serf.to_string());
        imported.expect_code(78).expect_complaint(&[reason]);
        assert!(imported.stdout.contains("kept"));
    }
}

#[test]
fn keys_in_any_case_and_files_with_comments_are_taken_for_serfs() {
    let imported = import(r#"{"Node_Name": "a", "Role": "web", "Tags": {"role": "old"}}"#);
    let expected = toml! {
        node = { name = "convoke@a", listen = "0.0.0.0", interface = "0.0.0.0/0", tags = ["role=web"] }
        cluster.autoclean = "24h"
    };
    assert_eq!(converted(&imported), expected);
    for (text, place) in [
        ("// web\n{\"node_name\": \"a\"}", "line 1 column 1"),
        ("\n# web\n{\"node_name\": \"a\"}", "line 2 column 1"),
        ("{\n  // web\n  \"Bind\": \"::\"}", "line 2 column 3"),
    ] {
        import(text)
            .expect_code(78)
            .expect_complaint(&["invalid JSON", place]);
    }
}

/// No host name resolves in this network. The last host's file sets a `node_name` that is not its
/// host name.
#[test]
fn one_file_without_a_name_serves_all_hosts() {
    let (network, fleet) = (Network::new(3), Fleet::new());
    let seeds = [Network::address(1)];
    let nameless = json!({"bind": "0.0.0.0:7946", "start_join": seeds, "tags": {"role": "web"}});
    let labelled =
        json!({"node_name": "shop-front-a", "bind": "0.0.0.0:7946", "start_join": seeds});
    let hosts = [
        ("web1", &nameless),
        ("Web2", &nameless),
        ("web3", &labelled),
    ];
    let nodes = (1..).zip(hosts).map(|(n, (host, serf))| {
        write(
            &fleet,
            "convoke.toml",
            &import(&serf.to_string()).expect_code(0).stdout,
        );
        convoke_tests::require("namespaces");
        // Starts the node under this host name, and without the harness's --node-name.
        let (program, config) = (artifact("convoke"), fleet.folder().join("convoke.toml"));
        let script = format!(
            "#!/bin/sh\nexec unshare --uts sh -c 'hostname {host} && exec {} start --config {}'\n",
            program.display(),
            config.display()
        );
        write(&fleet, host, script);
        let wrapper = fleet.folder().join(host);
        std::fs::set_permissions(&wrapper, std::fs::Permissions::from_mode(0o755)).unwrap();
        let name = serf["node_name"].as_str().unwrap_or(host).to_lowercase();
        let launch = network.launch_named(n, &format!("convoke@{name}"));
        launch.binary(Some(&wrapper)).start()
    });
    let nodes: Vec<_> = nodes.collect();
    Node::wait_until_one(&Vec::from_iter(&nodes));
    Node::wait_until_voters(&nodes);
    for (n, node) in (1..).zip(&nodes) {
        let member = node
            .api()
            .json(&format!("/v1/members/{}", node.name))
            .unwrap();
        assert_eq!(member["address"], format!("{}:4370", Network::address(n)));
    }
}

#[test]
fn what_differs_from_serf_is_noted() {
    let imported = import(
        r#"{"node_name": "a", "tags": {"note": " padded ", " zone": "1", "zone": "2"},
        "start_join": ["192.0.2.1", "192.0.2.2"], "retry_join": ["192.0.2.2", "192.0.2.3"]}"#,
    );
    assert_eq!(
        converted(&imported)["node"]["tags"],
        vec!["note=padded", "zone=2"].into()
    );
    imported.expect_complaint(&[
        "white space around the key and the value of \"note\"",
        "a majority of these 3",
        "cluster.expect",
    ]);
}

#[test]
fn a_list_beyond_its_limit_fails_the_import() {
    let tags = |count| Map::from_iter((0..count).map(|n| (format!("tag{n}"), "value".into())));
    let seeds = Vec::from_iter((1..=4097).map(|port| format!("192.0.2.1:{port}")));
    for (serf, limit) in [
        (json!({"tags": tags(9000)}), "512 bytes"),
        (json!({"tags": tags(50)}), "512 bytes"),
        (json!({"event_handlers": vec!["a.sh"; 65]}), "64 entries"),
        (json!({"start_join": seeds}), "4096 entries"),
    ] {
        import(&serf.to_string())
            .expect_code(78)
            .expect_complaint(&[limit]);
    }
}
