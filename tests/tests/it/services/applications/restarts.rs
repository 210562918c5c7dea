//! Watches and lists of instances while agents restart.

use std::time::{Duration, Instant};

use convoke_tests::{Fleet, Node, eventually, throughout};
use rustix::process::Signal;

use super::{Watch, wait_for_states};
use crate::services::elections::Process;
use crate::services::held_tags::{SERVICE, run};
use crate::services::{output, wait_for_text};

/// Node `n` has the port `80 + n`.
fn serve(nodes: &[Node]) -> Vec<Process> {
    let serve = |(n, node): (u8, &Node)| {
        let server = run(
            node,
            &format!("--tag web_port={} --ttl 1m", 80 + n),
            SERVICE,
        );
        wait_for_text(&node.data_dir().join("tags.json.held"), "web_port");
        server
    };
    (1..).zip(nodes).map(serve).collect()
}

#[test]
fn no_list_is_partial_when_all_agents_are_killed_and_return_one_by_one() {
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(3);
    let servers = serve(&nodes);
    let all = "81 passing, 82 passing, 83 passing";
    wait_for_states(&nodes[0], "web", all);
    let watch = Watch::start(&nodes[0], "service web", "port", "");
    watch.wait_for("81 82 83");

    // This holder is slow to reconnect.
    servers[1].signal(Signal::STOP);
    Node::kill_together(&mut nodes);
    nodes[0].restart();
    nodes[1].restart();
    wait_for_states(&nodes[0], "web", "81 passing");
    let late = Watch::start(&nodes[0], "service web", "port", "");
    late.process.wait_for("agents are restarting");
    nodes[2].restart();
    wait_for_states(&nodes[0], "web", "81 passing, 83 passing");
    servers[1].signal(Signal::CONT);
    wait_for_states(&nodes[0], "web", all);
    late.wait_for("81 82 83");
    throughout("each has run once", Duration::from_millis(500), || {
        let states = [watch.states(), late.states()];
        (states == [["81 82 83"]; 2]).ok_or(format!("{states:?}"))
    });
}

#[test]
fn a_holder_that_does_not_return_delays_no_other_change_and_is_dropped() {
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(2);
    let gone = run(&nodes[0], "--tag web_port=81 --ttl 5s", SERVICE);
    wait_for_text(&nodes[0].data_dir().join("tags.json.held"), "web_port");
    let watch = Watch::start(&nodes[0], "service web", "port", "");
    watch.wait_for("81");
    nodes[0].kill();
    drop(gone);
    output(&nodes[1], &["tags", "set", "web_port=82"]);
    nodes[0].restart();
    watch.wait_for("82");
    assert_eq!(watch.states(), ["81", "81 82", "82"]);
    wait_for_states(&nodes[1], "web", "81 crashed, 82 passing");
}

#[test]
fn a_crash_stays_listed_through_restarts_of_its_agent_until_it_is_cleared() {
    let mut node = Fleet::new().start(1);
    let record = node.data_dir().join("tags.json.held");
    run(&node, "--tag web_port=81", "exit 1").exit_code();
    wait_for_text(&record, "lost_until");
    node.kill();
    node.restart();
    wait_for_states(&node, "web", "81 crashed");
    node.terminate();
    node.restart();
    wait_for_states(&node, "web", "81 crashed");

    output(&node, &["run", "--tag", "web_port=81", "--", "true"]);
    eventually("the record is empty", || {
        (!record.exists()).ok_or_else(String::new)
    });
    wait_for_states(&node, "web", "");
}

#[test]
fn an_instance_that_has_returned_is_dropped_when_it_stops_although_another_is_awaited() {
    stop_a_returned_instance(Node::kill, 0);
    // Another member's watch drops the instance in between.
    stop_a_returned_instance(|node| _ = node.terminate(), 1);
}

/// Ends the first agent with `end`. The watch asks the node `watcher`.
fn stop_a_returned_instance(end: fn(&mut Node), watcher: usize) {
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(2);
    let web = serve(&nodes[..1]).remove(0);
    let api = run(&nodes[0], "--tag api_port=90 --ttl 1m", SERVICE);
    wait_for_text(&nodes[0].data_dir().join("tags.json.held"), "api_port");
    let watch = Watch::start(&nodes[watcher], "service web", "port", "");
    watch.wait_for("81");
    end(&mut nodes[0]);
    drop(api);
    nodes[0].restart();
    wait_for_states(&nodes[watcher], "web", "81 passing");
    // This instance shows that the watch has read the list since.
    output(&nodes[1], &["tags", "set", "web_port=82"]);
    watch.wait_for("81 82");
    web.signal(Signal::TERM);
    watch.wait_for("82");
    let pending = nodes[0].api().json("/v1/services-pending").unwrap();
    assert_eq!(pending["restoring"][0], *nodes[0].name);
}

#[test]
fn a_member_that_is_removed_just_after_the_agents_restart_is_dropped() {
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(3);
    output(&nodes[1], &["tags", "set", "web_port=82"]);
    let watch = Watch::start(&nodes[0], "service web", "port", "");
    watch.wait_for("82");
    nodes[0].kill();
    output(&nodes[2], &["tags", "set", "web_port=83"]);
    let restarted = Instant::now();
    nodes[0].restart();
    watch.wait_for("82 83");
    Node::wait_until_voters(&nodes);
    output(&nodes[0], &["cluster", "force-leave", &nodes[2].name]);
    // The agent expects unlisted members for 15 s, which a busy machine may have used up.
    let is_late = restarted.elapsed() > Duration::from_secs(8);
    watch.wait_for("82");
    let pending = nodes[0].api().json("/v1/services-pending").unwrap();
    assert!(is_late || pending["heard_of"].is_array(), "{pending}");
}
