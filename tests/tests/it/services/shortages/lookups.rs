//! Lookups that hang cause no lasting shortage of threads.

use std::net::UdpSocket;

use convoke_tests::{Fleet, eventually};

use super::{limit, pid, setpriv, threads, under};
use crate::services::{output, wait_for_text};

#[test]
fn a_silent_name_server_delays_no_write_and_leaves_no_thread() {
    const USER: u32 = 59_007;
    const TASKS_MAX: u32 = 24;
    /// The agent's own threads, and a few that come and go.
    const USUAL_MAX: usize = 14;
    let fleet = Fleet::new();
    let ip = fleet.address(9);
    let silent = UdpSocket::bind((ip, 53)).unwrap();
    let seeds = (0..30).map(|n| format!("host{n}.fleet.test"));
    let seeds: Vec<_> = seeds.chain([fleet.name(1)]).collect();
    let node = under(&setpriv(USER), &fleet, fleet.launch(1))
        .resolver(&format!("nameserver {ip}\noptions timeout:5 attempts:1\n"))
        .args(&["--seed", &seeds.join(","), "--set", "cluster.expect=1"])
        .args(&["--handler", "user=tee -a handled"])
        .start();
    eventually("the node is ready", || node.ready());
    let pid = pid(&node);
    limit(USER, pid, "nproc", TASKS_MAX);
    eventually("lookups take every thread", || {
        let count = threads(pid);
        (count >= TASKS_MAX as usize).ok_or(count.to_string())
    });
    for round in 0..10 {
        output(&node, &["kv", "put", "key", &round.to_string()]);
    }

    // A closed port makes each further lookup fail at once.
    drop(silent);
    eventually("the threads have ended", || {
        let count = threads(pid);
        (count <= USUAL_MAX).ok_or(count.to_string())
    });
    output(&node, &["event", "deploy", "after"]);
    wait_for_text(&fleet.folder().join("handled"), "after");
    assert!(!node.log().contains("panicked"));
}

#[test]
fn more_seeds_than_free_threads_are_all_looked_up() {
    const USER: u32 = 59_012;
    let fleet = Fleet::new();
    let peer = fleet.start(2);
    let ip = fleet.address(9);
    // Each name that /etc/hosts lacks holds its thread for a second.
    let _silent = UdpSocket::bind((ip, 53)).unwrap();
    let seeds = (0..4).map(|n| format!("host{n}.fleet.test"));
    let seeds: Vec<_> = seeds.chain(["last.fleet.test:4372".into()]).collect();
    let wrapper = format!("{} prlimit --nproc=10", setpriv(USER));
    let launch = under(&wrapper, &fleet, fleet.launch(1))
        .resolver(&format!("nameserver {ip}\noptions timeout:1 attempts:1\n"))
        .hosts(&format!("{} last.fleet.test\n", fleet.address(2)))
        .args(&["--seed", &seeds.join(",")]);
    let sources = fleet.folder().join(format!("{}.nss", launch.name()));
    std::fs::write(sources, "hosts: files dns\n").unwrap();
    let node = launch.start();
    node.wait_for_state(&peer.name, "alive");
}
