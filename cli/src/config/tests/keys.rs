//! The key table, its value types, and the output of `config default` and `config show`.

use std::collections::BTreeSet;

use convoke_core::config::{ProbeTargets, QuorumTie};

use super::*;
use crate::config::choice::{AddressType, Profile, RecordType, SecurityMode, SplitBrain, word};
use crate::config::value::parse_duration;
use crate::host::logging::LogFormat;

#[test]
fn a_day_has_24_hours() {
    let hours = |text| parse_duration(text).map(|duration| duration.as_secs() / 3600);
    let texts = [
        "1d", "1d 12h", "36h", " 2 d ", "1h 1d", "-1d", "d", "1mo", "1w",
    ];
    let expected = [
        Some(24),
        Some(36),
        Some(36),
        Some(48),
        None,
        None,
        None,
        None,
        Some(168),
    ];
    assert_eq!(texts.map(hours), expected);
}

#[test]
fn the_template_is_valid_and_every_line_of_it_can_be_uncommented() {
    let template = template();
    from_text(&template).unwrap();
    let uncommented: String = template
        .lines()
        .map(|line| match line.strip_prefix("# ") {
            Some(rest) if is_assignment(rest) => format!("{rest}\n"),
            _ => format!("{line}\n"),
        })
        .collect();
    let effective = from_text(&uncommented).unwrap();
    let set = key::all()
        .iter()
        .filter(|key| effective.origin(key.path) != Origin::Default)
        .count();
    assert_eq!(set, key::all().len(), "the template shows every key");
    let mut expected = EngineConfig::lan();
    // The template's example of `cluster.expect`.
    expected.intended_voters = 3;
    assert_eq!(effective.settings.engine(), expected);
}

fn is_assignment(line: &str) -> bool {
    line.split_once(" = ").is_some_and(|(name, _)| {
        name.chars()
            .all(|c| c.is_ascii_lowercase() || c == '_' || c.is_ascii_digit())
    })
}

/// The keys that existing configuration files depend on.
#[test]
fn a_file_with_every_original_key_is_accepted() {
    let text = r#"
        [node]
        name = "convoke@127.0.0.1"
        data_dir = "/d"
        listen = "127.0.0.1:4370"
        advertise = "127.0.0.1:4370"
        rpc_listen = "127.0.0.1:5370"
        port_mapping = "conventional"
        dist_listen_min = 6369
        dist_listen_max = 6369
        epmd_embedded = false
        [cluster]
        name = "convoke"
        discovery = "manual"
        discovery_interval = "5s"
        autoheal = true
        autoclean = "5m"
        quorum = "majority"
        quorum_tie = "none"
        split_brain = "off"
        stable_after = "20s"
        on_down = "stay"
        [cluster.static]
        seeds = ["convoke1@10.0.0.1", "convoke2@10.0.0.2"]
        [cluster.mcast]
        addr = "239.192.0.1"
        ports = [4369, 4370]
        iface = "0.0.0.0"
        ttl = 255
        loop = true
        [cluster.dns]
        name = "nodes.example.org"
        app = "convoke"
        record_type = "a"
        server = "10.0.0.53"
        [cluster.etcd]
        server = ["http://127.0.0.1:2379"]
        prefix = "convokecl"
        node_ttl = "1m"
        ssl.cacertfile = "ca.pem"
        ssl.certfile = "c.pem"
        ssl.keyfile = "c.key"
        username = "u"
        password = "p"
        [cluster.k8s]
        apiserver = "https://kubernetes.default.svc:443"
        service_name = "convoke"
        namespace = "default"
        address_type = "ip"
        app_name = "convoke"
        suffix = ""
        [security]
        mode = "secret"
        secret_file = "/s"
        ca = "ca.pem"
        cert = "n.pem"
        key = "n.key"
        crl = "c.pem"
        [detector]
        profile = "lan"
        [http]
        listen = "off"
        [log]
        level = "info"
        format = "text"
    "#;
    from_text(text).unwrap();
}

#[test]
fn show_derives_unset_addresses_from_the_bound_one() {
    let places = Places::of(Environment::of(&[]), true);
    for (setting, advertise, rpc) in [
        (
            "listen = '10.0.0.8'",
            " = \"10.0.0.8:4370\"",
            " = \"10.0.0.8:5370\"",
        ),
        (
            "listen = '0.0.0.0:7000'",
            " = \"10.0.0.7:7000\"",
            " = \"0.0.0.0:5370\"",
        ),
        ("interface = 'eth1'", " (not set)", " (not set)"),
    ] {
        let text = format!("[node]\nname = 'a@10.0.0.7'\n{setting}");
        let shown = show(&from_text(&text).unwrap(), &places);
        assert!(
            shown.contains(&format!("node.advertise{advertise}")),
            "{shown}"
        );
        assert!(shown.contains(&format!("node.rpc_listen{rpc}")), "{shown}");
    }
}

#[test]
fn show_names_every_value_with_its_origin_and_hides_passwords() {
    let variables = [
        ("CONVOKE_CLUSTER_ETCD_PASSWORD", "hunter2"),
        ("CONVOKE_NODE_NAME", "a@h.example"),
    ];
    let places = Places::of(Environment::of(&[]), true);
    let shown = show(&from_environment(&variables).unwrap(), &places);
    assert!(!shown.contains("hunter2"), "{shown}");
    let line = |key: &str| {
        shown
            .lines()
            .find(|line| line.starts_with(&format!("{key} ")))
            .expect(key)
    };
    assert!(
        line("node.name").ends_with("# environment CONVOKE_NODE_NAME"),
        "{shown}"
    );
    assert!(
        line("node.name").starts_with("node.name = \"a@h.example\""),
        "{shown}"
    );
    assert!(
        line("node.listen").starts_with("node.listen = \"h.example:4370\""),
        "{shown}"
    );
    assert!(
        line("node.data_dir").contains("= \"/var/lib/convoke/a@h.example\""),
        "{shown}"
    );
    assert_eq!(shown.lines().count(), key::all().len());
    shown.parse::<toml::Table>().expect("the output is TOML");
    assert!(
        line("detector.probe_interval").contains("= \"1s\""),
        "{shown}"
    );
    assert!(
        line("detector.probe_interval").ends_with("# default"),
        "{shown}"
    );
}

#[test]
fn keys_and_variables_are_unique_and_every_key_has_a_table() {
    let keys: BTreeSet<_> = key::all().iter().map(|key| key.path).collect();
    let variables: BTreeSet<_> = key::all().iter().map(Key::variable).collect();
    assert_eq!(
        (keys.len(), variables.len()),
        (key::all().len(), key::all().len())
    );
    for key in key::all() {
        let (table, name) = key.split();
        assert!(!table.is_empty() && !name.is_empty());
    }
    assert_eq!(
        key::find("cluster.static.seeds").unwrap().variable(),
        "CONVOKE_CLUSTER_STATIC_SEEDS"
    );
}

#[test]
fn every_choice_has_one_word() {
    fn holds<T: Choice + std::fmt::Debug>() {
        let words: BTreeSet<_> = T::WORDS.iter().map(|(word, _)| *word).collect();
        assert_eq!(words.len(), T::WORDS.len());
        for (text, value) in T::WORDS {
            assert_eq!(word(*value), *text);
        }
    }
    holds::<Discovery>();
    holds::<SplitBrain>();
    holds::<PortMapping>();
    holds::<OnDown>();
    holds::<RecordType>();
    holds::<AddressType>();
    holds::<SecurityMode>();
    holds::<Profile>();
    holds::<LogFormat>();
    holds::<ProbeTargets>();
    holds::<QuorumTie>();
}
