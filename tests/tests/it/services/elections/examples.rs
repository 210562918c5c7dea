//! The programs in `cli/examples`.

use std::collections::BTreeSet;
use std::process::Command;

use convoke_tests::{Fleet, Node, eventually, run};
use rustix::process::Signal;

use super::{Process, example};

#[test]
fn the_scheduled_job_moves_to_a_successor_and_its_store_rejects_a_stale_token() {
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(3);
    let (job, store) = (example("scheduled_job.py"), fleet.folder().join("jobs.db"));
    let start = |node: &Node| {
        let mut lead = node.command(&["lead", "billing", "--", "python3"]);
        Process::start(lead.args([&job, &store]).arg("0.2"))
    };
    let first = start(&nodes[0]);
    first.wait_for("ran period");
    let mut second = start(&nodes[1]);
    second.wait_for("waiting to lead billing");
    nodes[0].kill();
    second.wait_for("ran period");

    // A leader whose whole machine was paused wakes up with its old token.
    let stale = first
        .number("convoke: leading billing with token", 0)
        .to_string();
    convoke_tests::require("python3");
    let mut woken = Command::new("python3");
    woken.args([&job, &store]).arg("0.2");
    woken.envs([
        ("CONVOKE_ELECTION", "billing"),
        ("CONVOKE_FENCING_TOKEN", &stale),
    ]);
    let woken = run(&mut woken);
    woken
        .expect_code(1)
        .expect_complaint(&["rejected the stale token", &stale]);
    assert_eq!(woken.stdout, "");

    let output = first.output() + &second.output();
    let periods = Vec::from_iter(
        output
            .lines()
            .filter_map(|it| it.strip_prefix("ran period ")?.split(' ').next()),
    );
    assert!(periods.is_sorted_by(|a, b| a < b), "{output}");
    second.signal(Signal::TERM);
    assert_eq!(second.exit_code(), Some(0), "{}", second.output());
}

#[test]
fn workers_share_the_shards_and_hand_over_shards_and_leadership() {
    let fleet = Fleet::new();
    // Give each node its own HTTP address. With the default address, which another test may hold, a
    // restarted node could get a different port.
    let launch = |n| {
        fleet
            .launch(n)
            .env("CONVOKE_HTTP_LISTEN", fleet.address(n).to_string())
    };
    let mut nodes = Node::start_all((1..=3).map(launch));
    Node::form_cluster(&nodes);
    let start = |node: &Node| {
        convoke_tests::require("python3");
        let mut worker = Command::new("python3");
        worker
            .arg(example("worker.py"))
            .arg(format!("http://{}", node.http_address()));
        Process::start(worker.arg(node.data_dir().join("http.service-token")))
    };
    let mut workers = vec![start(&nodes[0])];
    let token = workers[0].number("coordinating with token", 0);
    workers.extend(nodes[1..].iter().map(start));
    wait_until_shared(&workers);

    workers[0].signal(Signal::TERM);
    assert_eq!(workers[0].exit_code(), Some(0));
    assert_eq!(shards(&workers[0]), Some(Vec::new()));
    wait_until_shared(&workers[1..]);
    nodes[1].kill();
    wait_until_shared(&workers[2..]);
    assert!(workers[2].number("coordinating with token", 0) > token);
    nodes[1].restart();
    wait_until_shared(&workers[1..]);
    workers[2].signal(Signal::KILL);
    wait_until_shared(&workers[1..2]);
    nodes[1].kill();
    workers[1].signal(Signal::TERM);
    assert_eq!(workers[1].exit_code(), Some(0), "{}", workers[1].output());
}

fn shards(worker: &Process) -> Option<Vec<u8>> {
    let output = worker.output();
    serde_json::from_str(
        output
            .lines()
            .rev()
            .find_map(|line| line.strip_prefix("shards "))?,
    )
    .ok()
}

/// Waits until each shard is owned by exactly one of these workers.
#[track_caller]
fn wait_until_shared(workers: &[Process]) {
    eventually("each shard has one owner", || {
        let owned: Option<Vec<_>> = workers.iter().map(shards).collect();
        let owned = owned.unwrap_or_default().concat();
        let is_shared = owned.len() == 16 && BTreeSet::from_iter(&owned).len() == 16;
        is_shared.ok_or_else(|| workers.iter().map(Process::output).collect())
    });
}
