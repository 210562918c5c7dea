//! What `join` and `leave` say when they run on the wrong host. Each test follows the printed way back.

use std::net::UdpSocket;
use std::os::unix::process::ExitStatusExt as _;
use std::process::Child;

use convoke_tests::discovering::start_at_once;
use convoke_tests::{Fleet, Node, eventually};
use rustix::process::{Pid, Signal, kill_process};

use crate::monitoring::advice::operator::run_printed;
use crate::services::elections::wrapped;
use crate::services::supervision::children;
use crate::services::{output, wait_for_output};

#[track_caller]
fn expect_one_with_key(nodes: &[&Node]) {
    Node::wait_until_one(nodes);
    for node in nodes {
        wait_for_output(node, &["kv", "get", "db"], "production");
    }
}

/// Two nodes that are their own seeds.
pub(crate) fn seeded_pair(fleet: &Fleet, numbers: [u8; 2]) -> Vec<Node> {
    let seeds = numbers.map(|n| fleet.name(n)).join(",");
    let nodes = start_at_once(
        numbers
            .map(|n| fleet.launch(n).args(&["--seed", &seeds]))
            .into(),
    );
    Node::wait_until_voters(&nodes);
    nodes
}

#[test]
fn a_join_counts_the_keys_that_it_replaced_and_names_their_backup() {
    let fleet = Fleet::new();
    let targets = [2, 3].map(|n| fleet.start(n));
    let node = fleet.launch(1).at_home_with_secret("it's $a").start();
    output(&node, &["kv", "put", "db", "production"]);
    output(&node, &["kv", "put", "load", "1", "--owned"]);
    for (target, count) in targets
        .iter()
        .zip(["1 cluster-wide key.", "2 cluster-wide keys."])
    {
        let said = node.join(&target.name).stdout;
        assert!(said.contains(count), "{said}");
        node.convoke(&["kv", "get", "db"]).expect_code(1);
        run_printed(&node, &said, "convoke kv import");
        expect_one_with_key(&[&node, target]);
        output(&node, &["kv", "put", &target.name, "visited"]);
    }
    wait_for_output(&node, &["kv", "get", &targets[0].name], "visited");
}

#[test]
fn a_member_with_discovery_adds_a_host_or_names_the_join_that_does() {
    let fleet = Fleet::new();
    let members = seeded_pair(&fleet, [1, 2]);
    let [empty, tried] = [3, 4].map(|n| fleet.start(n));
    output(&members[0], &["kv", "put", "db", "production"]);
    output(&tried, &["kv", "put", "db", "trial"]);
    let refused = members[0].convoke(&["cluster", "join", &tried.name]);
    refused
        .expect_code(1)
        .expect_complaint(&["nothing has changed"]);
    // The member must not move to a later target either.
    members[0]
        .convoke(&["cluster", "join", &tried.name, &empty.name])
        .expect_code(1);
    tried.expect_alone();
    empty.expect_alone();

    let said = members[0].join(&empty.name).stdout;
    assert_eq!(said.lines().count(), 2, "{said}");
    run_printed(&tried, &refused.stderr, "convoke cluster join");
    expect_one_with_key(&[&members[0], &members[1], &empty, &tried]);
}

#[test]
fn a_member_that_has_left_and_returned_protects_the_keys_again() {
    let fleet = Fleet::new();
    let members = seeded_pair(&fleet, [1, 2]);
    let tried = fleet.start(3);
    output(&members[0], &["kv", "put", "db", "production"]);
    output(&tried, &["kv", "put", "db", "trial"]);
    let said = output(&members[0], &["cluster", "leave"]);
    let (_, way_back) = said.split_once("To return").expect(&said);
    run_printed(&members[0], way_back, "convoke cluster join");
    run_printed(&members[0], way_back, "convoke cluster discovery");
    Node::wait_until_voters(&members);
    output(&members[0], &["cluster", "discovery", "run"]);
    members[0]
        .convoke(&["cluster", "join", &tried.name])
        .expect_code(1);
    expect_one_with_key(&[&members[0], &members[1]]);
}

/// A join that has begun, and the silent socket that it waits for.
pub(crate) fn hanging_join(
    fleet: &Fleet,
    spawn: impl FnOnce(&[&str]) -> Child,
) -> (Child, UdpSocket) {
    let silent = UdpSocket::bind((fleet.address(9), 0)).expect("a port is free");
    silent.set_nonblocking(true).expect("the socket is open");
    let target = silent.local_addr().expect("it is bound");
    let join = spawn(&["cluster", "join", &target.to_string()]);
    eventually("the join has begun", || {
        silent.recv(&mut [0]).map_err(|error| error.to_string())
    });
    (join, silent)
}

#[test]
fn process_1_finishes_its_join_despite_an_interrupt() {
    convoke_tests::require("namespaces");
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let (mut container, _target) = hanging_join(&fleet, |args| {
        let unshare = ["unshare", "--pid", "--fork", "--kill-child"];
        wrapped(&unshare, &node.command(args)).spawn().unwrap()
    });
    let join = children(&container.id().to_string())[0].parse().unwrap();
    kill_process(Pid::from_raw(join).unwrap(), Signal::INT).unwrap();
    assert_eq!(container.wait().unwrap().code(), Some(1));
}

#[test]
fn an_interrupted_join_says_that_it_continues() {
    let fleet = Fleet::new();
    for (n, signal) in [(1, Signal::INT), (2, Signal::TERM)] {
        let node = fleet.start(n);
        let (join, _target) = hanging_join(&fleet, |args| node.convoke_in_background(args));
        kill_process(Pid::from_child(&join), signal).unwrap();
        let ended = join.wait_with_output().unwrap();
        let said = String::from_utf8_lossy(&ended.stderr);
        assert!(said.contains("a join that has begun continues"), "{said}");
        assert_eq!(ended.status.signal(), Some(signal.as_raw()));
    }
}
