//! A node with the default name, whose seeds are on other hosts.

use convoke_tests::{Network, Node, run};
use rustix::process::Signal;

use crate::services::elections::Process;

#[test]
fn only_a_node_that_could_never_join_is_refused_and_its_advice_works() {
    let network = Network::new(2);
    let first = network.launch_named(1, "convoke@10.77.0.1").start();
    let default = network.launch_named(2, "convoke@127.0.0.1");
    let start = |flags: &str| {
        let mut command = default.command(&["start"]);
        network.host(2).wrap(command.args(flags.split(' ')))
    };
    let expect_start = |flags: &str| {
        let mut agent = Process::start(&mut start(flags));
        agent.wait_for("is started");
        agent.signal(Signal::TERM);
        assert_eq!(agent.exit_code(), Some(0), "{flags}");
    };
    let expect_refusal = |seeds: &str, own: &str| {
        let refusal = run(&mut start(&format!("--seed {seeds}")));
        let flag = format!("`--node-name convoke@{own}`");
        assert_eq!(
            refusal.expect_code(78).expect_complaint(&[&flag]).stdout,
            ""
        );
    };
    expect_refusal("10.77.0.1", "10.77.0.2");
    expect_refusal("a@10.77.0.1,b@10.77.0.3:4999", "10.77.0.2");
    expect_refusal("fd77::1", "fd77::2");
    expect_refusal("10.78.0.1", "ADDRESS");
    assert!(!default.data_dir().exists());

    for flags in [
        "--seed 10.77.0.9,127.0.0.2",
        "--seed 10.77.0.9,10.77.0.2",
        "--seed 10.77.0.9,localhost:4999",
        "--seed 10.77.0.9 --node-name convoke@127.0.0.1",
        "--seed 10.77.0.9 --listen 0.0.0.0",
        "--seed 10.77.0.9 --interface eth0",
        "--seed 10.77.0.9 --advertise 10.77.0.2",
        "--seed 10.77.0.9 --set cluster.expect=1",
        "--discovery manual",
    ] {
        expect_start(flags);
    }
    // None of those runs had a peer.
    expect_refusal("10.77.0.1", "10.77.0.2");
    let named = network.launch_named(2, "convoke@10.77.0.2");
    Node::wait_until_one(&[&first, &named.args(&["--seed", "10.77.0.1"]).start()]);

    let peer = network.launch_named(2, "peer1@127.0.0.1");
    let mut pair = [default.clone().start(), peer.start()];
    Node::form_cluster(&pair);
    pair[0].terminate();
    expect_start("--seed 10.77.0.1");
}

#[test]
fn a_node_that_has_keys_starts_and_keeps_them() {
    let network = Network::new(1);
    let mut node = network.launch_named(1, "convoke@127.0.0.1").start();
    node.convoke(&["kv", "put", "color", "blue"]).expect_code(0);
    node.terminate();
    let default = network.launch_named(1, "convoke@127.0.0.1");
    let start = default.command(&["start", "--seed", "10.77.0.9"]);
    let mut agent = Process::start(&mut network.host(1).wrap(&start));
    agent.wait_for("is started");
    let found = node.convoke(&["kv", "get", "color"]);
    assert_eq!(found.expect_code(0).stdout.trim(), "blue");
    agent.signal(Signal::TERM);
    assert_eq!(agent.exit_code(), Some(0));
}
