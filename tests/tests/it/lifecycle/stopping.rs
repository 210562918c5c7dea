//! A graceful stop refuses new work and hands over what it has acknowledged.

use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use convoke_tests::{Api, Fleet, Network, Node, eventually, run};
use rustix::process::Signal;

use super::{
    Keys, Stop, block_rpc, delivered_or_missed, form, lifecycle, list, none_of, send, unblock_rpc,
    wait_for_keys, wait_until_settled,
};

#[test]
fn what_a_stopping_node_acknowledges_reaches_the_others() {
    let network = Network::new(3);
    let mut nodes = form(&network, 3, |_, launch| launch);
    let feeds = [0, 1].map(|n| nodes[n].api().follow("/v1/events?filter=user"));
    for stop in [Stop::Sigterm, Stop::Command] {
        let (api, (running, started)) = (nodes[2].api(), mpsc::channel());
        let client = thread::spawn(move || work_until_gone(&api, &format!("{stop:?}"), &running));
        started.recv().unwrap();
        stop.apply(&mut nodes[2]);
        let [events, writes] = client.join().unwrap();
        let events = Vec::from_iter(events.iter().map(String::as_str));
        for (node, feed) in nodes.iter().zip(&feeds) {
            eventually("the events and writes have arrived", || {
                delivered_or_missed(&feed.events(), &nodes[2].name, &events)?;
                let keys = list(node, "")?;
                let lost = writes.iter().filter(|key| !keys.contains_key(*key));
                none_of("writes are lost", lost.cloned())
            });
        }
        assert!(!nodes[2].log().contains("abandoned"), "{}", nodes[2].log());
        nodes[2].restart();
        wait_until_settled(&nodes);
    }
}

#[test]
fn a_draining_node_refuses_new_work_until_a_member_has_its_writes_and_events() {
    let network = Network::new(2);
    let mut nodes = form(&network, 2, |_, launch| {
        launch.env("CONVOKE_NODE_DRAIN_TIMEOUT", "1h")
    });
    let feed = nodes[0].api().follow("/v1/events?filter=user");
    let api = nodes[1].api();
    block_rpc(&network, 1);
    send(&api, "PUT /v1/kv/early?without_quorum=true", "1");
    send(&api, "POST /v1/user-events/early", "1");
    nodes[1].signal(Signal::TERM);
    eventually("the node drains", || {
        let status = lifecycle(&nodes[1]);
        (status["phase"] == "draining").ok_or(status.to_string())
    });

    assert!(nodes[1].ready().is_err());
    for request in [
        "PUT /v1/kv/late",
        "DELETE /v1/kv/early",
        "POST /v1/user-events/late",
        "POST /v1/queries/ping",
        &format!("POST /v1/calls/{}/ping", nodes[0].name),
    ] {
        let reply = api.send(request, "").unwrap();
        assert!(reply.is_unavailable("draining"), "{request}: {reply:?}");
    }
    for command in [&["kv", "put", "late", "1"][..], &["event", "late"]] {
        let refused = nodes[1].convoke(command);
        refused.expect_code(75).expect_complaint(&["is stopping"]);
    }

    unblock_rpc(&network, 1);
    assert_eq!(nodes[1].wait_until_ended(), Some(0));
    assert!(!nodes[1].log().contains("abandoned"), "{}", nodes[1].log());
    wait_for_keys(&nodes[..1], &Keys::from([("early".into(), "1".into())]));
    eventually("the event has arrived", || {
        delivered_or_missed(&feed.events(), &nodes[1].name, &["1"])
    });
}

#[test]
fn a_stop_that_cannot_hand_over_ends_at_its_limit_and_logs_what_it_abandoned() {
    let network = Network::new(2);
    let mut nodes = form(&network, 2, |_, launch| {
        launch.env("CONVOKE_NODE_DRAIN_TIMEOUT", "1s")
    });
    block_rpc(&network, 1);
    send(&nodes[1].api(), "PUT /v1/kv/key?without_quorum=true", "1");
    Stop::Sigterm.apply(&mut nodes[1]);
    nodes[1].wait_for_log(&["WARN", "abandoned"]);

    // The write is still on the stopped node's disk.
    unblock_rpc(&network, 1);
    nodes[1].restart();
    wait_for_keys(&nodes, &Keys::from([("key".into(), "1".into())]));
    wait_until_settled(&nodes);

    // The agent ends while a write waits for its copy.
    block_rpc(&network, 1);
    let mut put = nodes[1].convoke_in_background(&["kv", "put", "key", "2"]);
    wait_for_keys(&nodes[1..], &Keys::from([("key".into(), "2".into())]));
    nodes[1].kill();
    assert_eq!(put.wait().expect("the child is ours").code(), Some(4));
}

#[test]
fn a_stop_and_a_leave_fail_with_the_only_copy_of_a_write() {
    let network = Network::new(2);
    let mut nodes = form(&network, 2, |_, launch| {
        launch.env("CONVOKE_NODE_DRAIN_TIMEOUT", "1s")
    });
    block_rpc(&network, 1);
    let unconfirmed = nodes[1].convoke(&["kv", "put", "key", "1"]);
    (unconfirmed.expect_code(4)).expect_complaint(&[&nodes[0].name, "may still spread"]);
    let refused = nodes[1].convoke(&["cluster", "leave"]);
    (refused.expect_code(1)).expect_complaint(&["only copy", "--force"]);
    Node::check_one(&[&nodes[0], &nodes[1]]).unwrap();

    let dir = nodes[1].data_dir().display().to_string();
    let stop = nodes[1].convoke(&["stop"]);
    stop.expect_code(1).expect_complaint(&["only copy", &dir]);
    assert_eq!(nodes[1].wait_until_ended(), Some(0));
    unblock_rpc(&network, 1);
    nodes[1].restart();
    let keys = Keys::from([("key".into(), "1".into())]);
    wait_for_keys(&nodes, &keys);
    wait_until_settled(&nodes);

    block_rpc(&network, 1);
    send(&nodes[1].api(), "PUT /v1/kv/lost?without_quorum=true", "1");
    (nodes[1].convoke(&["cluster", "leave", "--force"])).expect_code(0);
    wait_for_keys(&nodes[..1], &keys);
    for node in &nodes {
        node.convoke(&["stop"]).expect_code(0);
    }
}

/// Sends events and writes until the node is gone, and returns those that it acknowledged.
fn work_until_gone(api: &Api, prefix: &str, running: &mpsc::Sender<()>) -> [Vec<String>; 2] {
    let mut acknowledged = [Vec::new(), Vec::new()];
    for n in 0.. {
        let id = format!("{prefix}-{n}");
        let requests = ["POST /v1/user-events/e".into(), format!("PUT /v1/kv/{id}")];
        for (request, ids) in requests.iter().zip(&mut acknowledged) {
            match api.send(request, &id) {
                Ok(reply) if reply.status == 200 => ids.push(id.clone()),
                // The API closes last, so it may still answer after the node has stopped.
                Ok(reply) if reply.is_unavailable("stopped") => return acknowledged,
                Ok(reply) if reply.body.contains("stopped before") => return acknowledged,
                Ok(reply) => assert!(reply.is_unavailable("draining"), "{request}: {reply:?}"),
                Err(_) => return acknowledged,
            }
        }
        if n == 10 {
            running.send(()).expect("the test waits for this");
        }
        thread::sleep(Duration::from_millis(5));
    }
    acknowledged
}

/// gVisor answers `SO_PEERCRED` like this library.
#[test]
fn stop_ends_if_the_control_socket_reports_the_callers_own_process() {
    const SHIM: &str = "
        #define _GNU_SOURCE
        #include <sys/socket.h>
        #include <sys/syscall.h>
        #include <unistd.h>
        int getsockopt(int socket, int level, int name, void *value, socklen_t *length) {
            int result = syscall(SYS_getsockopt, socket, level, name, value, length);
            if (!result && level == SOL_SOCKET && name == SO_PEERCRED) {
                ((struct ucred *)value)->pid = getpid();
                write(2, \"own pid\", 7);
            }
            return result;
        }";
    let fleet = Fleet::new();
    std::fs::write(fleet.folder().join("shim.c"), SHIM).unwrap();
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "shim.c", "-o", "shim.so"]);
    run(cc.current_dir(fleet.folder())).expect_code(0);
    let mut node = fleet.start(1);
    let stop = run(node
        .command(&["stop"])
        .env("LD_PRELOAD", fleet.folder().join("shim.so")));
    stop.expect_code(0).expect_complaint(&["own pid"]);
    assert_eq!(node.wait_until_ended(), Some(0));
}
