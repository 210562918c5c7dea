//! Conditions of real nodes begin and end with their causes.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;

use convoke_tests::{Fleet, Launch, Network, Node, eventually};
use serde_json::Value;

const SIZE: &[&str] = &["no_margin", "members_missing"];

/// One of each kind, as the agent's unit tests derive them from their causes.
pub(crate) fn examples() -> Vec<Value> {
    let recorded = include_str!("../../../../cli/src/agent/conditions/examples.json");
    serde_json::from_str(recorded).expect("a list")
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

/// Waits until, of the warnings in `among`, the status and the metric have exactly `expected`.
#[track_caller]
pub(crate) fn wait_for_warnings(node: &Node, among: &[&str], expected: &[&str]) {
    eventually(&format!("{} reports {expected:?}", node.name), || {
        let status = node.convoke(&["cluster", "status"]).stdout;
        for id in among {
            let holds = expected.contains(id);
            let series = format!(r#"convoke_condition{{id="{id}",severity="warning"}}"#);
            // The effects of a missing member are listed under their cause.
            let is_shown = status.contains(&format!("Warning:     {id}: "))
                || (SIZE.contains(id) && status.contains(&format!("\n{:13}{id}: ", "")));
            if is_shown != holds || node.metric(&series)? != u64::from(holds) {
                return Err(status);
            }
        }
        Ok(())
    });
}

#[test]
fn a_member_is_missed_after_autoclean_until_it_returns_or_the_operator_gives_it_up() {
    let fleet = Fleet::new();
    let launch = |n| fleet.launch(n).env("CONVOKE_CLUSTER_AUTOCLEAN", "1s");
    let file = fleet.folder().join("configured.toml");
    let expect = |nodes| fs::write(&file, format!("cluster.expect = {nodes}")).unwrap();
    expect(3);
    // Only one node is told the size. The other knows it from the members that it has seen.
    let told = launch(1).args(&["--config", file.to_str().unwrap()]);
    let mut nodes = Node::start_all([launch(2), told, launch(3)].into_iter());
    Node::form_cluster(&nodes);
    Node::wait_until_voters(&nodes);
    let [unconfigured, configured, third] = &mut nodes[..] else {
        unreachable!()
    };
    let both_report = |of_configured: &[&str], of_unconfigured: &[&str]| {
        wait_for_warnings(configured, SIZE, of_configured);
        wait_for_warnings(unconfigured, SIZE, of_unconfigured);
    };
    let wait_until_reaped = || {
        for node in [&*configured, &*unconfigured] {
            eventually("two members are listed", || {
                let status = node.status()?;
                (status.members.len() == 2).ok_or(format!("{status:?}"))
            });
        }
    };
    both_report(&[], &[]);

    third.terminate();
    wait_until_reaped();
    both_report(SIZE, &["no_margin"]);
    configured.wait_for_status_line(&["stopped, failed or left:", &third.name]);

    // The alerts rely on these counters to recognize a rolling restart.
    let joins = r#"convoke_events_total{kind="member_joined"}"#;
    let before = configured.metric(joins).unwrap();
    third.restart();
    both_report(&[], &[]);
    configured.wait_for_metric("convoke_voter_joins_total", before + 1..);
    configured.wait_for_metric(joins, before + 1..);

    third.kill();
    wait_until_reaped();
    both_report(SIZE, &["no_margin"]);

    expect(2);
    configured.reload();
    both_report(&[], &["no_margin"]);
    let removal = ["cluster", "force-leave", &third.name];
    unconfigured.convoke(&removal).expect_code(0);
    both_report(&[], &[]);
}

/// As in a pod of the Helm chart, which gets no signal when its ConfigMap changes.
#[test]
fn a_scale_down_in_the_file_ends_the_shortfall_without_a_reload() {
    const MISSING: &[&str] = &["members_missing"];
    let fleet = Fleet::new();
    let dir = fleet.folder();
    let publish = |nodes: u8| {
        let version = dir.join(format!("..{nodes}"));
        fs::create_dir_all(&version).unwrap();
        fs::write(
            version.join("map.toml"),
            format!("cluster.expect = {nodes}"),
        )
        .unwrap();
        symlink(version, dir.join("..next")).unwrap();
        fs::rename(dir.join("..next"), dir.join("..data")).unwrap();
    };
    publish(3);
    let file = dir.join("map.toml");
    symlink("..data/map.toml", &file).unwrap();
    let told = fleet.launch(2).args(&["--config", file.to_str().unwrap()]);
    let mut nodes = Node::start_all([fleet.launch(1), told, fleet.launch(3)].into_iter());
    Node::form_cluster(&nodes);
    Node::wait_until_voters(&nodes);
    nodes[2].terminate();
    wait_for_warnings(&nodes[1], MISSING, MISSING);
    publish(2);
    wait_for_warnings(&nodes[1], SIZE, &[]);
    restart_in_pair(&mut nodes, 1);
    wait_for_warnings(&nodes[1], SIZE, &[]);
    publish(4);
    wait_for_warnings(&nodes[1], MISSING, MISSING);

    // The file may also change before the pod stops.
    nodes[2].restart();
    Node::wait_until_voters(&nodes);
    publish(2);
    wait_for_warnings(&nodes[1], SIZE, &[]);
    nodes[2].terminate();
    wait_until_pair(&nodes);
    wait_for_warnings(&nodes[1], SIZE, &[]);
}

/// Waits until the first two nodes have quorum without the third, which keeps its seat.
fn wait_until_pair(nodes: &[Node]) {
    for node in &nodes[..2] {
        eventually("two of three voters run", || {
            let cluster = node.status()?.cluster;
            let is_pair = cluster.quorum && cluster.voting.unreachable == [nodes[2].name.clone()];
            is_pair.ok_or(format!("{cluster:?}"))
        });
    }
}

/// Restarts one of the first two nodes, while the third is gone. The stop takes the third's seat.
fn restart_in_pair(nodes: &mut [Node], index: usize) {
    wait_until_pair(nodes);
    nodes[index].terminate();
    nodes[index].restart();
    Node::wait_until_voters(&nodes[..2]);
}

#[test]
fn a_cluster_that_has_outgrown_its_stated_size_misses_a_member_also_after_a_restart() {
    let fleet = Fleet::new();
    let launch = |n| {
        let launch = fleet.launch(n).env("CONVOKE_CLUSTER_AUTOCLEAN", "1s");
        launch.env("CONVOKE_CLUSTER_EXPECT", "2")
    };
    let mut nodes = Node::start_all((1..=3).map(launch));
    Node::form_cluster(&nodes);
    Node::wait_until_voters(&nodes);
    nodes[2].kill();
    eventually("it is reaped", || {
        let members = nodes[0].status()?.members;
        (members.len() == 2).ok_or(format!("{members:?}"))
    });
    wait_for_warnings(&nodes[0], SIZE, &["no_margin"]);
    restart_in_pair(&mut nodes, 0);
    wait_for_warnings(&nodes[0], SIZE, &["no_margin"]);
    let removal = ["cluster", "force-leave", &nodes[2].name];
    nodes[0].convoke(&removal).expect_code(0);
    for node in &nodes[..2] {
        wait_for_warnings(node, SIZE, &[]);
    }
}

#[test]
fn the_command_in_the_remedy_ends_the_warning_about_a_member_that_left() {
    let fleet = Fleet::new();
    let nodes = fleet.start_cluster(3);
    Node::wait_until_voters(&nodes);
    nodes[2].convoke(&["cluster", "leave"]).expect_code(0);
    Node::wait_until_voters(&nodes[..2]);
    let removal = ["cluster", "force-leave", &nodes[2].name];
    nodes[0].wait_for_status_line(&["stopped, failed or left:", &nodes[2].name]);
    nodes[0].wait_for_status_line(&[&format!("`convoke {}`", removal.join(" "))]);
    nodes[0].convoke(&removal).expect_code(0);
    for node in &nodes[..2] {
        wait_for_warnings(node, SIZE, &[]);
    }
}

#[test]
fn a_grown_cluster_misses_a_seed_after_autoclean_until_it_is_removed() {
    const MISSING: &[&str] = &["members_missing"];
    let fleet = Fleet::new();
    let seeds = Vec::from_iter((1..=3).map(|n| fleet.name(n))).join(",");
    let launch = |n| {
        let launch = fleet.launch(n).env("CONVOKE_CLUSTER_AUTOCLEAN", "1s");
        match n {
            ..=3 => launch.args(&["--seed", &seeds]),
            _ => launch.args(&["--seed", &seeds, "--set", "cluster.founder=none"]),
        }
    };
    let mut nodes = Node::start_all((1..=5).map(launch));
    Node::wait_until_voters(&nodes);
    wait_for_warnings(&nodes[0], MISSING, &[]);
    let mut seed = nodes.remove(2);
    seed.kill();
    Node::wait_until_voters(&nodes);
    let removal = ["cluster", "force-leave", &seed.name];
    for node in &nodes {
        node.wait_for_status_line(&[MISSING[0], "4 running", &seed.name]);
        node.wait_for_status_line(&[&format!("`convoke {}`", removal.join(" "))]);
    }
    nodes[0].convoke(&removal).expect_code(0);
    // A host that is added later learns of the removal too.
    nodes.push(launch(6).start());
    Node::wait_until_voters(&nodes);
    for node in &nodes {
        wait_for_warnings(node, MISSING, &[]);
    }
}

#[test]
fn the_remedy_for_a_wrong_secret_comes_first_and_its_command_finds_the_cause() {
    let fleet = Fleet::new();
    let seed = fleet.start(1);
    let stranger = fleet.launch(2).at_home("stranger");
    let stranger = stranger.args(&["--seed", &seed.name]).start();
    let status = stranger.wait_for_status_line(&["Remedy:", "another secret"]);
    assert!(!status.contains("Start the"), "{status}");
    let command = status
        .split('`')
        .find_map(|it| it.strip_prefix("convoke diagnose "));
    let diagnosis = stranger.convoke(&["diagnose", command.unwrap()]);
    assert!(
        diagnosis.expect_code(1).stdout.contains("secret"),
        "{diagnosis:?}"
    );
}

/// Node `n`, on a host where `all.test` has the addresses of the first `hosts` hosts.
fn seeded(network: &Network, n: u8, hosts: u8, seeds: &str) -> Launch {
    let lines = (1..=hosts).map(|n| format!("{0} web{n}\n{0} all.test\n", Network::address(n)));
    let launch = network.launch_named(n, &format!("convoke@web{n}"));
    launch
        .hosts(&Vec::from_iter(lines).concat())
        .args(&["--seed", seeds])
}

#[test]
fn each_address_of_a_seed_name_counts_as_a_member() {
    let network = Network::new(4);
    let mut nodes = Node::start_all((1..=4).map(|n| seeded(&network, n, 4, "all.test")));
    Node::wait_until_voters(&nodes);
    wait_for_warnings(&nodes[0], SIZE, &[]);
    nodes[3].terminate();
    nodes[0].wait_for_status_line(&["members_missing", "3 running, but there are 4 seeds"]);
}

#[test]
fn a_seed_in_several_forms_counts_once() {
    const SEEDS: &str = "web1,web2,all.test,convoke@web2,10.77.0.1,10.77.0.2,10.77.1.1,10.77.1.2";
    let network = Network::new(2);
    for n in 1..=2 {
        (network.host(n)).ip(&format!("addr add 10.77.1.{n}/16 dev eth0\n"));
    }
    let launch = |n| seeded(&network, n, 2, SEEDS).args(&["--listen", "0.0.0.0"]);
    let mut nodes = Node::start_all((1..=2).map(launch));
    Node::wait_until_voters(&nodes);
    wait_for_warnings(&nodes[0], SIZE, &[]);
    nodes[1].terminate();
    nodes[0].wait_for_status_line(&["members_missing", "1 running, but there are 2 seeds"]);
    wait_for_warnings(&nodes[0], SIZE, &["members_missing"]);
}

#[test]
fn the_warning_about_a_damaged_file_ends_when_its_copy_is_deleted() {
    const DAMAGED: &[&str] = &["damaged_file"];
    const FILES: [&str; 5] = [
        "state.json",
        "kv.log",
        "tags.json",
        "absent.json",
        "http.token",
    ];
    let fleet = Fleet::new();
    let mut node = fleet.start(1);
    node.kill();
    for file in FILES {
        fs::write(node.data_dir().join(file), "garbage").unwrap();
    }
    node.restart();
    for (deleted, file) in FILES.into_iter().enumerate() {
        let copy = node.data_dir().join(format!("{file}.damaged"));
        node.wait_for_status_line(&["copy:", copy.to_str().unwrap()]);
        wait_for_warnings(&node, DAMAGED, DAMAGED);
        fs::remove_file(copy).unwrap();
        eventually(&format!("only the warning about {file} ends"), || {
            let status = node.convoke(&["cluster", "status"]).stdout;
            let details = node.api().get("/v1/node")?;
            let counts = [&status, &details].map(|it| it.matches("was renamed to").count());
            (counts == [FILES.len() - deleted - 1; 2]).ok_or(status)
        });
    }
    wait_for_warnings(&node, DAMAGED, &[]);
}

#[test]
fn a_taken_port_for_crash_hints_is_reported_until_a_restart() {
    const STARTUP: &[&str] = &["startup_warning"];
    let fleet = Fleet::new();
    // Other tests may hold the default HTTP port, which is a startup warning too.
    let launch = fleet.launch(1).env("CONVOKE_HTTP_LISTEN", "127.0.0.1:0");
    let mut node = launch.start();
    let details: Value = node.api().get("/v1/node").unwrap().parse().unwrap();
    node.kill();
    let taken = TcpListener::bind(text(&details["gossip"])).unwrap();
    node.restart();
    node.wait_for_status_line(&[STARTUP[0], "cannot listen for crash hints"]);
    drop(taken);
    node.kill();
    node.restart();
    wait_for_warnings(&node, STARTUP, &[]);
}

#[test]
fn a_first_try_leaves_a_warning_only_if_it_had_a_peer_or_data() {
    let fleet = Fleet::new();
    let mut old = Node::start_all((1..=4).map(|n| fleet.launch(n)));
    old[1].convoke(&["tags", "set", "a=b"]).expect_code(0);
    Node::form_cluster(&old[2..]);
    old[3].convoke(&["cluster", "leave"]).expect_code(0);
    for node in &mut old {
        node.terminate();
    }
    let status = fleet.start(5).convoke(&["cluster", "status"]).stdout;
    let named: Vec<_> = old.iter().map(|it| status.contains(&it.name)).collect();
    assert_eq!(named, [false, true, true, true], "{status}");
}

#[test]
fn the_warning_about_a_data_directory_ends_when_it_is_used_or_deleted() {
    const UNUSED: &[&str] = &["unused_data_directory"];
    let fleet = Fleet::new();
    let mut old = Node::start_all((1..=2).map(|n| fleet.launch(n)));
    for node in &mut old {
        node.convoke(&["kv", "put", "k", "v"]).expect_code(0);
        node.terminate();
    }
    let new = fleet.start(3);
    let wait_until_named = |count| {
        eventually(&format!("{count} directories are named"), || {
            let status = new.convoke(&["cluster", "status"]).stdout;
            let details = new.api().get("/v1/node")?;
            let counts = [&status, &details].map(|it| it.matches("holds the data").count());
            (counts == [count; 2]).ok_or(status)
        });
    };
    wait_until_named(2);
    wait_for_warnings(&new, UNUSED, UNUSED);
    old[0].restart();
    wait_until_named(1);
    fs::remove_dir_all(old[1].data_dir()).unwrap();
    wait_until_named(0);
    wait_for_warnings(&new, UNUSED, &[]);
}

#[test]
fn the_command_that_recovers_unused_keys_runs_beside_a_configured_node() {
    let network = Network::new(1);
    let launch = |name| {
        let launch = network.launch_named(1, name);
        let file = launch.data_dir().with_file_name("host.toml");
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        let settings = "cluster.name = 'prod'\ndns.listen = '127.0.0.1'\n\
            http.listen = '127.0.0.1:18083'\nnode.rpc_listen = '0.0.0.0:5370'\n\
            node.advertise = '10.77.0.1'\n";
        fs::write(&file, settings).unwrap();
        launch.env("CONVOKE_CONFIG", file.to_str().unwrap())
    };
    let mut old = launch("old@10.77.0.1").start();
    old.convoke(&["kv", "put", "k", "v"]).expect_code(0);
    old.terminate();
    let new = launch("new@10.77.0.1").start();
    let remedy = new.wait_for_status_line(&["`convoke start "]);
    let command = remedy
        .split('`')
        .find(|it| it.starts_with("convoke start "));
    let words = command.unwrap().split(' ');
    let words = Vec::from_iter(words.map(|word| word.trim_matches('\'')));
    // The launch gives the name.
    let (before, after) = words.split_at(4);
    assert_eq!(after[..2], ["--node-name", &old.name]);
    old.restart_as(|it| it.args(&before[2..]).args(&after[2..]));
    let listed = old.convoke(&["kv", "list", "--json", "--stale"]);
    assert!(
        listed.expect_code(0).stdout.contains(r#""k""#),
        "{listed:?}"
    );
}
