//! `convoke diagnose`: each check can fail separately, and is reported with its fix. A failed join
//! gives the same report.

mod addresses;

use std::net::{SocketAddr, UdpSocket};

use convoke::{NodeName, Secret, TlsIdentity};
use convoke_tests::server::epmd::free_port;
use convoke_tests::{Fleet, Host, Network, Node, Run, eventually, run};
use serde_json::Value;

const STEPS: [&str; 11] = [
    "name",
    "port",
    "udp",
    "tls",
    "secret",
    "identity",
    "cluster",
    "version",
    "admission",
    "return",
    "rpc",
];

/// A run of the command, with its parsed JSON output.
struct Diagnosis {
    run: Run,
    json: Value,
}

impl Diagnosis {
    fn of(run: Run) -> Self {
        let json =
            serde_json::from_str(&run.stdout).unwrap_or_else(|error| panic!("{error}: {run:?}"));
        Self { run, json }
    }

    fn by(node: &Node, target: &str) -> Self {
        Self::of(node.convoke(&["diagnose", target, "--json"]))
    }

    fn step(&self, name: &str) -> &Value {
        let steps = self.json["steps"].as_array().expect("a list");
        let names: Vec<_> = steps
            .iter()
            .map(|step| step["step"].as_str().unwrap_or_default())
            .collect();
        assert_eq!(names, STEPS);
        let place = STEPS.iter().position(|step| *step == name).expect("a step");
        &steps[place]
    }

    /// Asserts that all checks passed.
    #[track_caller]
    fn expect_well(&self, verdict: &str) {
        self.expect_well_but_for(verdict, &[]);
    }

    /// Asserts that the steps in `untested` were not tested, and that all other steps passed.
    #[track_caller]
    fn expect_well_but_for(&self, verdict: &str, untested: &[&str]) {
        self.run.expect_code(0);
        assert_eq!(self.json["verdict"], verdict, "{:#}", self.json);
        for step in STEPS {
            let expected = if untested.contains(&step) {
                "untested"
            } else {
                "ok"
            };
            assert_eq!(self.step(step)["outcome"], expected, "{:#}", self.json);
        }
    }

    /// Asserts that only this check failed, that its detail contains the words in `found`, and that
    /// its fix contains the words in `fix`.
    #[track_caller]
    fn expect_failed(&self, step: &str, found: &[&str], fix: &[&str]) {
        self.run.expect_code(1).expect_complaint(&[step]);
        let failed = self.step(step);
        let text = |key: &str| failed[key].as_str().unwrap_or_default().to_owned();
        assert_eq!(
            (self.json["verdict"].as_str(), text("outcome").as_str()),
            (Some(step), "failed"),
            "{:#}",
            self.json
        );
        for (key, words) in [("detail", found), ("fix", fix)] {
            for word in words {
                assert!(
                    text(key).contains(word),
                    "{key} has no {word:?}: {:#}",
                    self.json
                );
            }
        }
        let others = STEPS.iter().filter(|other| **other != step);
        for other in others {
            assert_ne!(self.step(other)["outcome"], "failed", "{:#}", self.json);
        }
    }
}

/// Repeats a diagnosis until it is as expected, because a check can time out on a busy machine.
#[track_caller]
fn diagnose_until(node: &Node, target: &str, is_expected: impl Fn(&Value) -> bool) -> Diagnosis {
    eventually("the diagnosis is as expected", || {
        let diagnosis = Diagnosis::by(node, target);
        match is_expected(&diagnosis.json) {
            true => Ok(diagnosis),
            false => Err(diagnosis.json.to_string()),
        }
    })
}

#[track_caller]
fn verdict(node: &Node, target: &str, expected: &str) -> Diagnosis {
    diagnose_until(node, target, |json| json["verdict"] == expected)
}

fn identity(fleet: &Fleet, name: &str) -> TlsIdentity {
    let secret =
        Secret::load(&fleet.folder().join("config/convoke/secret")).expect("a node made it");
    let name: NodeName = name.parse().expect("a valid name");
    TlsIdentity::new(&name, &secret).expect("a certificate")
}

#[test]
fn a_healthy_peer_passes_all_checks() {
    let fleet = Fleet::new();
    let nodes = [fleet.start(1), fleet.start(2)];
    let [one, two] = &nodes;
    verdict(one, &two.name, "ok").expect_well("ok");
    let at = format!("{}:4372", fleet.address(2));
    let by_address = verdict(one, &at, "ok");
    by_address.expect_well("ok");
    assert_eq!(by_address.json["address"], *at);
    one.expect_alone();
    one.join(&two.name);
    for target in [&two.name, &at] {
        let is_alive =
            |json: &Value| json["verdict"] == "member" && json["member"]["state"] == "alive";
        diagnose_until(one, target, is_alive).expect_well("member");
    }
    eventually("the text names the member's state", || {
        let text = one.convoke(&["diagnose", &two.name]);
        let is_right = text.code == Some(0) && text.stdout.contains("is a member, alive since");
        is_right.ok_or(format!("{text:?}"))
    });
    let myself = Diagnosis::by(one, &one.name);
    myself.run.expect_code(0);
    assert_eq!(myself.json["verdict"], "myself");
}

#[test]
fn an_unknown_host_and_a_name_without_a_port_are_told_apart() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    Diagnosis::by(&node, "b@no-such-host.invalid").expect_failed(
        "name",
        &["no-such-host.invalid"],
        &["DNS"],
    );
    let far = format!("b5000@{}", fleet.address(2));
    Diagnosis::by(&node, &far).expect_failed("port", &["5000", "999"], &["address"]);
}

#[test]
fn a_closed_port_is_reported_by_diagnose_and_by_a_failed_join() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let target = fleet.name(2);
    let (found, fix) = (
        ["nothing is listening", "4372"],
        ["start the node", "convoke cluster status"],
    );
    Diagnosis::by(&node, &target).expect_failed("udp", &found, &fix);
    let joined = node.convoke(&["cluster", "join", &target]);
    joined
        .expect_code(1)
        .expect_complaint(&["udp", found[0], found[1], fix[0]]);
    node.expect_alone();
}

#[test]
fn another_program_at_the_port_is_told_from_a_firewall() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let silent = UdpSocket::bind((fleet.address(2), 4372)).expect("the fleet's own address");
    let own = ["is a local address", "does not respond"];
    Diagnosis::by(&node, &fleet.name(2)).expect_failed("udp", &own, &["ss -ulpn"]);
    let talking = silent.try_clone().expect("a socket can be shared");
    std::thread::spawn(move || {
        while let Ok((_, from)) = talking.recv_from(&mut [0; 2000]) {
            // The sender may have closed its socket.
            let _ = talking.send_to(b"hello", from);
        }
    });
    let found = ["is not QUIC"];
    Diagnosis::by(&node, &fleet.name(2)).expect_failed("udp", &found, &["ss -ulpn", "node.listen"]);
}

/// Accepts QUIC connections with this protocol, in a background task.
fn serve(identity: &TlsIdentity, protocol: &[u8], at: SocketAddr) -> tokio::task::JoinHandle<()> {
    let endpoint = quinn::Endpoint::server(identity.server_config(protocol), at);
    let endpoint = endpoint.expect("the fleet's own address");
    tokio::spawn(async move {
        while let Some(incoming) = endpoint.accept().await {
            tokio::spawn(async move {
                // Keeps the connection open until the client closes it.
                if let Ok(connection) = incoming.await {
                    connection.closed().await;
                }
            });
        }
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn other_protocols_and_other_versions_are_told_apart() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let cases = [
        (&b"h3"[..], "tls", "no known Convoke protocol", "ss -ulpn"),
        (
            b"convoke/2",
            "version",
            "convoke/2, this node uses convoke/1",
            "convoke --version",
        ),
        (b"convoke-rpc/1", "tls", "RPC port", "gossip port"),
    ];
    for (n, (protocol, step, found, fix)) in (2..).zip(cases) {
        let name = fleet.name(n);
        let identity = identity(&fleet, &name);
        let at = SocketAddr::from((fleet.address(n), 4370 + u16::from(n)));
        let server = serve(&identity, protocol, at);
        Diagnosis::by(&node, &name).expect_failed(step, &[found], &[fix]);
        server.abort();
    }
}

#[test]
fn a_different_secret_is_reported_with_the_local_fingerprint() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let stranger = fleet.launch(2).at_home("stranger").start();
    let fingerprint = |node: &Node| {
        let shown = node.convoke(&["secret", "fingerprint"]);
        shown.expect_code(0);
        shown.stdout.trim().to_owned()
    };
    let (own, other) = (fingerprint(&node), fingerprint(&stranger));
    assert_ne!(own, other);
    let fix = ["convoke secret fingerprint", "copy the correct secret file"];
    Diagnosis::by(&node, &stranger.name).expect_failed("secret", &["different secret", &own], &fix);
    Diagnosis::by(&stranger, &node.name).expect_failed(
        "secret",
        &["different secret", &other],
        &fix,
    );
    let joined = node.convoke(&["cluster", "join", &stranger.name]);
    joined
        .expect_code(1)
        .expect_complaint(&["secret", &own, fix[0]]);

    // The fix needs no restart.
    let secret = |home: &str| fleet.folder().join(home).join("config/convoke/secret");
    std::fs::copy(secret(""), secret("stranger")).unwrap();
    eventually("the stranger uses the copied secret", || {
        let joined = node.convoke(&["cluster", "join", &stranger.name]);
        (joined.code == Some(0)).ok_or(joined.stderr)
    });
}

#[test]
fn another_node_at_the_address_is_named() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let at = format!("{}:4372", fleet.address(2));
    let squatter = fleet.launch(9).args(&["--listen", &at]).start();
    let found = [squatter.name.as_str(), &at];
    Diagnosis::by(&node, &fleet.name(2)).expect_failed("identity", &found, &["use the address of"]);
}

#[test]
fn a_member_is_checked_at_its_listed_address() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let at = format!("{}:4999", fleet.address(2));
    let moved = fleet.launch(2).args(&["--listen", &at]).start();
    let by_name = Diagnosis::by(&node, &moved.name);
    by_name.expect_failed(
        "udp",
        &["4372", "nothing is listening"],
        &["check its gossip address"],
    );
    node.join(&at);
    let member = verdict(&node, &moved.name, "member");
    member.expect_well("member");
    assert_eq!(member.json["address"], *at);
    let found = member.step("name")["detail"].as_str().unwrap_or_default();
    assert!(
        found.contains("the name resolves to") && found.contains(":4372"),
        "{found}"
    );
}

#[test]
fn a_different_cluster_name_is_reported() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let other = fleet
        .launch(2)
        .env("CONVOKE_CLUSTER_NAME", "orchestra")
        .start();
    let found = ["\"orchestra\"", "\"convoke\""];
    Diagnosis::by(&node, &other.name).expect_failed("cluster", &found, &["cluster.name"]);
    let joined = node.convoke(&["cluster", "join", &other.name]);
    joined.expect_code(1).expect_complaint(&[
        "cluster",
        "orchestra",
        "has never had peers or keys",
    ]);
}

#[test]
fn a_name_conflict_is_reported() {
    let fleet = Fleet::new();
    let nodes = fleet.start_cluster(2);
    let at = format!("{}:4379", fleet.address(9));
    let duplicate = fleet.launch(2).at_home_with_secret("elsewhere");
    let duplicate = duplicate.args(&["--listen", &at]).start();
    let there = format!("{}:4372", fleet.address(2));
    Diagnosis::by(&duplicate, &nodes[0].name).expect_failed("admission", &[&there], &["rename"]);
}

/// Tells firewalls, missing hosts and a small MTU apart, although the handshake gets no response in
/// each case.
#[test]
fn the_causes_of_an_unanswered_handshake_are_told_apart() {
    let network = Network::new(3);
    let nodes = [network.launch(1).start(), network.launch(2).start()];
    let [looking, target] = &nodes;
    verdict(looking, &target.name, "ok").expect_well("ok");
    // Let host 1 bind any address, as a load balancer can. The diagnosis must still not take the
    // target's address for a local one.
    network.host(1).enable("ip_nonlocal_bind");

    let firewall = |rule: &str| {
        network.host(2).firewall(&format!(
            "table inet test\ndelete table inet test\ntable inet test {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}\n"
        ));
    };
    firewall("udp dport 4372 drop");
    let open = ["open UDP port 4372"];
    Diagnosis::by(looking, &target.name).expect_failed(
        "udp",
        &["no UDP response", "the host is up"],
        &open,
    );
    for silent in [&target.name, &format!("{}:4372", Network::address(2))] {
        let joined = looking.convoke(&["cluster", "join", silent]);
        joined
            .expect_code(1)
            .expect_complaint(&["udp", "the host is up", open[0]]);
    }

    firewall("ip saddr 10.77.0.1 drop");
    let all = ["or its host", "firewall", "down", "the address is wrong"];
    Diagnosis::by(looking, &target.name).expect_failed("udp", &all, &open);

    firewall("udp dport 4372 meta length > 1000 drop");
    let narrow = ["small datagrams", "1200"];
    let finding = |text| {
        diagnose_until(looking, &target.name, |json| {
            json.to_string().contains(text)
        })
    };
    finding(narrow[0]).expect_failed("udp", &narrow, &["MTU"]);

    firewall("udp sport 4371 drop");
    let own = ["responds at", "this node's UDP port 4371"];
    finding(own[1]).expect_failed("udp", &own, &["port 4371", "MTU"]);

    firewall("udp dport 4372 accept");
    verdict(looking, &target.name, "ok").expect_well("ok");

    // Imitates a stateful firewall, which admits only replies.
    network.host(1).firewall(
        "table inet test { chain in { type filter hook input priority 0; udp dport 4371 udp sport != 4372 drop; }; }\n",
    );
    let uncalled = ["cannot initiate traffic", "unsolicited packets"];
    Diagnosis::by(looking, &target.name).expect_failed(
        "return",
        &uncalled,
        &["open UDP port 4371"],
    );
    network.host(1).firewall("delete table inet test\n");

    let nowhere = "convoke7@192.0.2.1";
    Diagnosis::by(looking, nowhere).expect_failed("udp", &["192.0.2.1"], &["network unreachable"]);
    network.host(1).firewall(
        "table inet test { chain out { type filter hook output priority 0; udp dport 4372 drop; }; }\n",
    );
    let own = ["this host's firewall"];
    Diagnosis::by(looking, &target.name).expect_failed("udp", &["cannot send"], &own);
}

#[test]
fn a_frozen_member_is_not_said_to_be_stopped_or_only_behind_a_firewall() {
    let network = Network::new(2);
    let nodes = network.start_cluster();
    let target = &nodes[1].name;
    nodes[1].freeze();
    nodes[0].wait_for_state(target, "failed");
    let diagnosis = Diagnosis::by(&nodes[0], target);
    diagnosis.expect_failed("udp", &["the host is up"], &["frozen"]);
    assert!(!diagnosis.run.stdout.contains("packet loss"));
    let account = nodes[0].api().json(&format!("/v1/members/{target}/why"));
    assert_eq!(account.unwrap()["report_error"], "it cannot be reached");
    nodes[1].thaw();
    nodes[1].wait_for_log(&["was paused for at least"]);
}

/// The host sends no ICMP error, as when it has reached its rate limit for them.
#[test]
fn a_stopped_node_is_not_taken_for_a_firewall() {
    let network = Network::new(2);
    let [looking, mut target] = [1, 2].map(|n| network.launch(n).start());
    network.host(2).firewall(
        "table inet test { chain out { type filter hook output priority 0; ip protocol icmp drop; }; }\n",
    );
    target.kill();
    let stopped = ["no UDP response", "probably stopped"];
    Diagnosis::by(&looking, &target.name).expect_failed("udp", &stopped, &["start the node"]);
    target.restart();
    verdict(&looking, &target.name, "ok").expect_well("ok");
}

#[test]
fn a_blocked_rpc_port_fails_the_diagnosis_on_both_sides() {
    let network = Network::new(2);
    let one = network.launch(1).start();
    let two = network
        .launch(2)
        .env("CONVOKE_NODE_RPC_LISTEN", "10.77.0.2:6000")
        .start();
    network.host(2).firewall(
        "table inet test { chain in { type filter hook input priority 0; udp dport 6000 udp sport != 5371 drop; udp dport 6000 ct direction original drop; }; }\n",
    );
    let silent = ["10.77.0.2:6000", "does not respond", "keys"];
    verdict(&one, &two.name, "rpc").expect_failed("rpc", &silent, &["open UDP port 6000"]);

    one.convoke(&["cluster", "join", &two.name]);
    Node::wait_until_one(&[&one, &two]);
    let unreached = ["cannot reach this node's RPC port at 10.77.0.2:6000"];
    diagnose_until(&two, &one.name, |json| {
        json.to_string().contains(unreached[0])
    })
    .expect_failed("rpc", &unreached, &["open UDP port 6000", "packet loss"]);
    let all = two.convoke(&["diagnose", "--all"]);
    assert!(
        all.expect_code(1).stdout.contains("check failed"),
        "{all:?}"
    );

    network.host(2).firewall("delete table inet test\n");
    verdict(&one, &two.name, "member").expect_well("member");
    verdict(&two, &one.name, "member").expect_well("member");
}

#[test]
fn a_node_on_loopback_is_reported_as_unable_to_reach_other_hosts() {
    let host = Host::new();
    let fleet = Fleet::new();
    let node = fleet.launch_named("convoke@127.0.0.1").on(&host).start();
    let fix = ["use an address that other hosts can reach"];
    Diagnosis::by(&node, "convoke2@10.0.0.7").expect_failed("udp", &["127.0.0.1"], &fix);
}

#[test]
fn without_a_local_node_the_checks_use_the_configuration() {
    let fleet = Fleet::new();
    let node = fleet.start(2);
    // Uses another run directory, so that the command finds no local node.
    let ask = |arguments: &[&str]| {
        let mut command = fleet.command(arguments);
        let name = fleet.name(1);
        command.env("XDG_RUNTIME_DIR", fleet.folder().join("nowhere"));
        command.env("CONVOKE_CONFIG", fleet.folder().join("own.toml"));
        std::fs::write(
            fleet.folder().join("own.toml"),
            format!("[node]\nname = {name:?}\n"),
        )
        .expect("writable");
        run(&mut command)
    };
    let well = Diagnosis::of(ask(&["diagnose", &node.name, "--json"]));
    well.expect_well_but_for("ok", &["return"]);
    let text = ask(&["diagnose", &node.name]);
    assert!(text.stdout.contains("no running node"), "{text:?}");
    let nobody = Diagnosis::of(ask(&["diagnose", &fleet.name(3), "--json"]));
    nobody.expect_failed("udp", &["nothing is listening"], &["start the node"]);
    ask(&["--node", "convoke77", "diagnose", &node.name]).expect_code(3);
}

#[test]
fn in_epmd_mode_the_port_is_looked_up() {
    let fleet = Fleet::new();
    let launch = |n: u8, port: u16| {
        let launch = fleet.launch(n).env("WITH_EPMD", "1");
        let launch = launch.env("CONVOKE_NODE_EPMD_EMBEDDED", "true");
        launch.env("ERL_EPMD_PORT", port.to_string())
    };
    let port = free_port();
    let (one, two) = (launch(1, port).start(), launch(2, port).start());
    let well = verdict(&one, &two.name, "ok");
    well.expect_well("ok");
    let detail = well.step("port")["detail"].as_str().unwrap_or_default();
    assert!(
        detail.contains("6369") && detail.contains("epmd"),
        "{detail}"
    );
    let found = ["convoke3", "epmd"];
    Diagnosis::by(&one, &fleet.name(3)).expect_failed("port", &found, &["instead of its name"]);
}
