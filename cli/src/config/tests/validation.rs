//! Values that are invalid, or that contradict or require each other.

use convoke_core::config::SplitBrain as EnginePolicy;

use super::*;

#[test]
fn pki_mode_names_the_files_that_it_lacks() {
    assert_eq!(
        problem("[security]\nmode = \"pki\"\nca = \"ca.pem\""),
        "c.toml:2:8: security.mode: pki needs certificate files: set security.cert, security.key (`convoke ca` creates them)"
    );
}

#[test]
fn invalid_mcast_and_dns_settings_are_refused_with_their_position() {
    let cases = [
        (
            "[cluster.mcast]\naddr = \"10.0.0.7\"",
            "c.toml:2:8: cluster.mcast.addr: 10.0.0.7 is not a multicast address: use an address in 239.0.0.0/8 (239.192.0.1) or ff00::/8 (ff15::4370)",
        ),
        (
            "[cluster.mcast]\nports = [4370, 0]",
            "c.toml:2:9: cluster.mcast.ports: expected 1 to 16 ports, each from 1 to 65535",
        ),
        (
            "[cluster.mcast]\niface = \"::1\"",
            "c.toml:2:9: cluster.mcast.iface: the interface ::1 and the group 239.192.0.1 have different address families: use an address of the same family, or the interface's name",
        ),
        (
            "[cluster]\ndiscovery = \"dns\"",
            "cluster.dns.name: required by the dns strategy: set it to the DNS name that lists the nodes, such as \"nodes.example.org\"",
        ),
        (
            "[cluster.dns]\nname = \"a..b\"",
            "c.toml:2:8: cluster.dns.name: \"a..b\" is not a valid domain name: expected one such as \"nodes.example.org\"",
        ),
        (
            "[cluster.dns]\nname = \"a.b\"\napp = \"a@b\"",
            "c.toml:3:7: cluster.dns.app: \"a@b\" is not a valid app name",
        ),
        (
            "[cluster.dns]\nserver = \"ns.example.org\"",
            "c.toml:2:10: cluster.dns.server: ",
        ),
        (
            "[cluster.dns]\nserver = \"10.0.0.53:0\"",
            "c.toml:2:10: cluster.dns.server: ",
        ),
        (
            "[cluster.mcast]\niface = \"0\"",
            "c.toml:2:9: cluster.mcast.iface: ",
        ),
    ];
    for (text, expected) in cases {
        let found = problem(text);
        assert!(found.starts_with(expected), "{found}");
    }
}

#[test]
fn values_that_contradict_each_other_are_refused() {
    let found = problem("[detector]\nsuspicion_min = \"20s\"");
    assert_eq!(
        found,
        "c.toml:2:17: detector.suspicion_min: 20s must not exceed detector.suspicion_max, which is 12s"
    );
    let tags: Vec<String> = (0..60)
        .map(|number| format!("\"key{number}=value\""))
        .collect();
    let found = problem(&format!("[node]\ntags = [{}]", tags.join(", ")));
    assert!(found.contains("node.tags: tags are too large"), "{found}");
}

#[test]
fn static_discovery_requires_seeds() {
    let none = problem("[cluster]\ndiscovery = \"static\"");
    assert!(
        none.starts_with("cluster.static.seeds: the static strategy has no seeds"),
        "{none}"
    );
    let empty = problem("[cluster]\ndiscovery = \"static\"\nstatic.seeds = []");
    assert!(
        empty.starts_with("c.toml:3:16: cluster.static.seeds: the static"),
        "{empty}"
    );
    from_text("[cluster]\ndiscovery = \"manual\"\nstatic.seeds = [\"a@h\"]").unwrap();
}

#[test]
fn a_source_of_nodes_is_never_ignored_unless_a_strategy_is_set() {
    let seeds = ("cluster.static.seeds", "a@h");
    for loaded in [
        from_text("cluster.static.seeds = a@h"),
        from_environment(&[("CONVOKE_CLUSTER_STATIC_SEEDS", "a@h")]),
        load_from("", &[], &[seeds]),
    ] {
        let effective = loaded.unwrap();
        assert_eq!(effective.settings.cluster.discovery, Discovery::Static);
    }
    let none = from_text("cluster.static.seeds = []").unwrap();
    assert_eq!(none.settings.cluster.discovery, Discovery::Manual);
    for (strategy, setting) in [
        ("mcast", "addr = 239.1.1.1"),
        ("dns", "name = nodes.test"),
        ("etcd", "server = http://h"),
        ("k8s", "service_name = shop"),
        ("exec", "command = seeds"),
    ] {
        let text = format!("cluster.{strategy}.{setting}");
        assert!(problem(&text).contains(&format!("cluster.discovery = {strategy:?}")));
        from_text(&format!("{text}\ncluster.discovery = manual")).unwrap();
    }
}

#[test]
fn incomplete_etcd_settings_are_refused() {
    let etcd = |lines: &str| format!("[cluster]\ndiscovery = \"etcd\"\n[cluster.etcd]\n{lines}");
    for (lines, key, words) in [
        ("server = []", "cluster.etcd.server", "no server"),
        (
            "server = [\"https://h\"]",
            "cluster.etcd.server",
            "needs cluster.etcd.ssl.cacertfile",
        ),
        (
            "ssl.cacertfile = \"ca.pem\"",
            "cluster.etcd.server",
            "no server uses https://",
        ),
        (
            "server = [\"https://h\"]\nssl.cacertfile = \"ca.pem\"\nssl.keyfile = \"k.pem\"",
            "cluster.etcd.ssl.certfile",
            "must be set together",
        ),
        (
            "username = \"u\"",
            "cluster.etcd.username",
            "must be set together",
        ),
        (
            "password = \"p\"",
            "cluster.etcd.username",
            "must be set together",
        ),
        (
            "server = [\"10.0.0.1:2379\"]",
            "cluster.etcd.server",
            "https://etcd.example:2379",
        ),
    ] {
        let found = problem(&etcd(lines));
        assert!(
            found.contains(&format!("{key}: ")) && found.contains(words),
            "{lines}: {found}"
        );
    }
    from_text(&etcd("")).unwrap();
    from_text(&etcd(
        "server = [\"https://h\"]\nssl.cacertfile = \"ca.pem\"\nusername = \"u\"\npassword = \"p\"",
    ))
    .unwrap();
}

#[test]
fn invalid_kubernetes_names_and_api_servers_are_refused() {
    let k8s = |lines: &str| format!("[cluster]\ndiscovery = \"k8s\"\n[cluster.k8s]\n{lines}");
    for (lines, expected) in [
        ("app_name = \"a b\"", "c.toml:4:12: cluster.k8s.app_name: "),
        (
            "app_name = \"n1000\"",
            "c.toml:4:12: cluster.k8s.app_name: ",
        ),
        ("suffix = \"a b\"", "c.toml:4:10: cluster.k8s.suffix: "),
        ("suffix = \".x.\"", "c.toml:4:10: cluster.k8s.suffix: "),
        (
            "service_name = \"A_b\"",
            "c.toml:4:16: cluster.k8s.service_name: ",
        ),
        (
            "namespace = \"x/y\"",
            "c.toml:4:13: cluster.k8s.namespace: ",
        ),
        (
            "apiserver = \"kubernetes\"",
            "c.toml:4:13: cluster.k8s.apiserver: expected a URL",
        ),
    ] {
        let found = problem(&k8s(lines));
        assert!(found.starts_with(expected), "{lines}: {found}");
    }
    from_text(&k8s("apiserver = \"https://kubernetes.default.svc:443\"")).unwrap();
}

#[test]
fn a_cluster_name_has_no_control_characters_or_surrounding_spaces() {
    for name in [" a", "a ", "a\\nb", "a\\u0007", " "] {
        let found = problem(&format!("[cluster]\nname = \"{name}\""));
        assert!(
            found.starts_with("c.toml:2:8: cluster.name: expected a string without control"),
            "{found}"
        );
    }
    from_text("[cluster]\nname = \"the fleet\"").unwrap();
}

#[test]
fn a_tag_has_one_value() {
    let found = problem("[node]\ntags = [\"zone=a\", \"rack=1\", \"zone=b\"]");
    assert_eq!(
        found,
        "c.toml:2:8: node.tags: duplicate tag \"zone\": set each tag only once"
    );
}

#[test]
fn a_name_beyond_the_port_rule_needs_explicit_addresses() {
    convoke::setting_names::use_agent_keys();
    let found = problem("[node]\nname = \"n1000@127.0.0.1\"");
    assert!(
        found.starts_with("c.toml:2:8: node.name:") && found.contains("node.listen"),
        "{found}"
    );
    let explicit = "listen = \"127.0.0.1:9000\"\nrpc_listen = \"127.0.0.1:9001\"";
    from_text(&format!("[node]\nname = \"n1000@127.0.0.1\"\n{explicit}")).unwrap();
}

#[test]
fn a_split_brain_policy_requires_its_related_settings() {
    let quorum = problem("[cluster]\nsplit_brain = \"static-quorum\"");
    assert!(
        quorum.starts_with("c.toml:2:15: cluster.split_brain: "),
        "{quorum}"
    );
    assert!(
        quorum.contains("set cluster.quorum = \"static:<n>\""),
        "{quorum}"
    );
    let soon = problem("[cluster]\nsplit_brain = \"down-all\"\nstable_after = \"5s\"");
    let place = "c.toml:3:16: cluster.stable_after: \"5s\" is less";
    assert!(soon.starts_with(place), "{soon}");
    let policy = |text: &str| {
        let effective = from_text(&format!("[cluster]\n{text}"));
        effective.expect(text).settings.engine().split_brain
    };
    let static_quorum = policy("quorum = \"static:3\"\nsplit_brain = \"static-quorum\"");
    assert_eq!(static_quorum, EnginePolicy::StaticQuorum(3));
    for (text, expected) in [
        (
            "split_brain = \"keep-majority\"",
            EnginePolicy::KeepMajority,
        ),
        ("split_brain = \"keep-oldest\"", EnginePolicy::KeepOldest),
        ("split_brain = \"down-all\"", EnginePolicy::DownAll),
        ("stable_after = \"5s\"", EnginePolicy::Off),
    ] {
        assert_eq!(policy(text), expected, "{text}");
    }
}

#[test]
fn expect_takes_precedence_over_seeds_which_count_only_under_static_discovery() {
    use convoke::{Bootstrap, BootstrapSeed};
    let bootstrap = |keys: &str| {
        let text = format!("[cluster]\nstatic.seeds = ['a@h', '192.0.2.1:4370']\n{keys}");
        from_text(&text).unwrap().settings.bootstrap()
    };
    let seeds = vec![
        BootstrapSeed::Name("a@h".parse().unwrap()),
        BootstrapSeed::Address("192.0.2.1:4370".parse().unwrap()),
    ];
    assert_eq!(bootstrap(""), Bootstrap::Seeds(seeds.clone()));
    assert_eq!(bootstrap("discovery = 'manual'"), Bootstrap::Alone);
    assert_eq!(bootstrap("discovery = 'mcast'"), Bootstrap::Expect(2));
    assert_eq!(
        bootstrap("founder = 'convoke@127.0.0.1'\ndiscovery = 'manual'"),
        Bootstrap::Founder
    );
    for founder in ["founder = 'a@h'", "founder = 'None'\nexpect = 1"] {
        assert_eq!(bootstrap(founder), Bootstrap::JoinOnly);
    }
    assert!(problem("cluster.founder = 'never'").contains("\"any\", \"none\" or a node name"));
    assert_eq!(bootstrap("discovery = 'static'"), Bootstrap::Seeds(seeds));
    assert_eq!(
        bootstrap("discovery = 'static'\nexpect = 5"),
        Bootstrap::Expect(5)
    );
}

#[test]
fn expect_must_be_a_possible_cluster_size() {
    assert!(problem("cluster.expect = 0").contains("out of range"));
    let too_many = problem("cluster.expect = 9\ndetector.members_max = 8");
    assert!(
        too_many.contains("cluster.expect: 9 must not exceed"),
        "{too_many}"
    );
}

#[test]
fn the_engine_validates_the_effective_configuration() {
    let mut effective = from_text("detector.join_members_max = 4096").unwrap();
    effective.settings.engine.heal_interval = Duration::ZERO;
    let problems = validate::problems(&effective);
    assert_eq!(problems[0].key.as_deref(), Some("detector.heal_interval"));
}

#[test]
fn a_single_seed_without_autoheal_gets_a_warning() {
    for (keys, warnings) in [
        ("autoheal = false\nstatic.seeds = ['a@h']", 1),
        ("autoheal = false\nstatic.seeds = ['a@h', 'b@h', 'c@h']", 0),
        ("static.seeds = ['a@h']", 0),
    ] {
        let effective = from_text(&format!("[cluster]\ndiscovery = 'static'\n{keys}")).unwrap();
        assert_eq!(effective.warnings.len(), warnings, "{keys}");
    }
}
