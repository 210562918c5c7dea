//! Disks that hang or fail, and damaged files in the data directory.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use convoke_tests::{Disk, Fleet, Node, eventually, run};

use super::{Background, cluster, json, output, wait_for_output};

/// Waits until `health` and `cluster status` report a storage problem with `file`. With `None`,
/// waits until the node is ready and has no such problem.
#[track_caller]
fn wait_for_problem(node: &Node, file: Option<&str>) {
    eventually(&format!("the problem is {file:?}"), || {
        let [ready, status] = [&["health"][..], &["cluster", "status"]].map(|it| node.convoke(it));
        let document = node.convoke(&["cluster", "status", "--json"]).stdout;
        let document: serde_json::Value = serde_json::from_str(&document).expect("JSON");
        let storage = document["health"]["storage"].as_str();
        let is_shown = match file {
            Some(file) => [storage.unwrap_or_default(), &ready.stderr, &status.stdout]
                .iter()
                .all(|text| text.contains(file)),
            None => storage.is_none() && node.ready().is_ok(),
        };
        is_shown.ok_or(format!("{ready:?} {status:?}"))
    });
    let failing = u64::from(file.is_some());
    node.wait_for_metric("convoke_storage_failing", failing..=failing);
    output(node, &["health", "--live"]);
}

/// For each file in turn, breaks the disk and then causes a write to that file.
fn each_file_shows_the_problem_until_it_ends(spoil: fn(&Disk)) {
    let (fleet, disk) = (Fleet::new(), Disk::new());
    let node = fleet.launch(1).on_disk(&disk).start();
    let peer = fleet.name(2);
    for (file, write) in [
        ("kv.log", &["kv", "put", "key", "value"][..]),
        ("tags.json", &["tags", "set", "a=1"]),
        ("state.json", &["cluster", "force-leave", &peer]),
    ] {
        if file == "state.json" {
            let mut peer = fleet.start(2);
            peer.join(&node.name);
            Node::wait_until_one(&[&node, &peer]);
            peer.terminate();
        }
        wait_for_problem(&node, None);
        let logged = node.log().len();
        spoil(&disk);
        let mut command = node.convoke_in_background(write);
        wait_for_problem(&node, Some(file));
        node.wait_for_log(&["ERROR", file]);
        disk.heal();
        command.wait().expect("the child is ours");
        wait_for_problem(&node, None);
        let log = node.wait_for_log(&[file, "is writable again"]);
        let errors = log[logged..]
            .lines()
            .filter(|line| line.contains("ERROR") && line.contains(file));
        assert_eq!(errors.count(), 1, "{log}");
    }
}

#[test]
fn a_hung_disk_shows_until_it_recovers() {
    each_file_shows_the_problem_until_it_ends(Disk::hang);
}

#[test]
fn a_failing_disk_shows_until_it_recovers() {
    each_file_shows_the_problem_until_it_ends(Disk::fail);
}

#[test]
fn a_node_with_a_hung_disk_stops() {
    let (fleet, disk) = (Fleet::new(), Disk::new());
    let mut nodes = cluster(&fleet, 3, |n, launch| match n {
        1 => launch.on_disk(&disk),
        _ => launch,
    });
    Node::wait_until_voters(&nodes);
    disk.hang();
    nodes[0]
        .convoke(&["kv", "put", "key", "value"])
        .expect_code(4)
        .expect_complaint(&["took effect", "on another member"]);
    nodes[0].signal(rustix::process::Signal::TERM);
    assert_eq!(nodes[0].wait_until_ended(), Some(0));
    wait_for_output(&nodes[1], &["kv", "get", "key"], "value");
}

#[test]
fn a_node_recovers_from_each_empty_or_damaged_file() {
    let fleet = Fleet::new();
    let seeds = [1, 2, 3].map(|n| fleet.name(n));
    let mut nodes = Node::start_all((1..=3).map(|n| {
        let seeded = |launch: convoke_tests::Launch, seed: &String| launch.args(&["--seed", seed]);
        seeds.iter().fold(fleet.launch(n), seeded)
    }));
    Node::wait_until_voters(&nodes);
    output(&nodes[0], &["kv", "put", "key", "value"]);
    for node in &nodes {
        wait_for_output(node, &["kv", "get", "key"], "value");
    }
    let dir = nodes[0].data_dir();
    for (content, suffix) in [("", "damaged"), ("\0\0garbage", "damaged.2")] {
        for file in ["state.json", "kv.log", "tags.json", "http.token", "lock"] {
            nodes[0].kill();
            fs::write(dir.join(file), content).expect("our directory");
            nodes[0].restart();
            let (status, copy) = (
                output(&nodes[0], &["cluster", "status"]),
                format!("{file}.{suffix}"),
            );
            if file != "lock" {
                assert!(status.contains(&format!("renamed to {copy}:")), "{status}");
                assert_eq!(
                    fs::read_to_string(dir.join(copy)).expect("the copy"),
                    content
                );
            }
            assert!(!status.contains("HTTP is off"), "{status}");
            Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
            eventually("the node is ready", || nodes[0].ready());
            wait_for_output(&nodes[0], &["kv", "get", "key"], "value");
        }
    }
}

#[test]
fn the_advice_for_deleted_files_saves_the_keys() {
    for deleted in ["data/*", "data"] {
        let fleet = Fleet::new();
        let shell = |line: &str| super::shell(&fleet, line);
        let dir = fleet.folder().join("data");
        let mut node = fleet
            .launch(1)
            .args(&["--data-dir", dir.to_str().unwrap()])
            .start();
        output(&node, &["kv", "put", "before", "1"]);
        node.freeze();
        shell(&format!("rm -r {deleted}")).expect_code(0);
        node.thaw();
        node.wait_for_log(&["recreated the deleted control socket"]);
        // The manual's script gives up.
        let put = super::first_script(include_str!("../../../../cli/docs/kv.md"));
        let repeated = shell(&format!("sleep() {{ echo pause; }}\n{put}"));
        assert_eq!(repeated.expect_code(4).stdout, "pause\n".repeat(5));
        for (command, code) in [("kv put after 2", 4), ("tags set a=1", 1), ("health", 1)] {
            shell(&format!("convoke {command}"))
                .expect_code(code)
                .expect_complaint(&["was deleted"]);
        }
        let status = json(&node, &["cluster", "status", "--json"]);
        let mut conditions = status["conditions"].as_array().unwrap().iter();
        let condition = conditions.find(|it| it["id"] == "storage_failing").unwrap();
        let remedy = condition["remedy"].as_str().unwrap();
        let advice: Vec<_> = remedy.split('`').skip(1).step_by(2).collect();
        node.wait_for_log(&advice);
        let manual = include_str!("../../../../cli/docs/troubleshooting.md");
        assert!(advice.iter().all(|command| manual.contains(command)));

        shell(advice[0]).expect_code(0);
        node.terminate();
        assert_eq!(fs::read_dir(&dir).into_iter().flatten().count(), 0);
        node.restart();
        shell(advice[1]).expect_code(0);
        assert_eq!(
            shell("convoke kv get before; convoke kv get after").stdout,
            "12"
        );
    }
}

#[test]
fn a_node_recovers_when_its_files_are_moved_back() {
    let fleet = Fleet::new();
    let [dir, away] = ["data", "away"].map(|name| fleet.folder().join(name));
    let node = fleet
        .launch(1)
        .args(&["--data-dir", dir.to_str().unwrap()])
        .start();
    output(&node, &["kv", "put", "before", "1"]);
    node.freeze();
    fs::rename(&dir, &away).unwrap();
    fs::create_dir(&dir).unwrap();
    node.thaw();
    node.wait_for_log(&["recreated the deleted control socket"]);
    node.convoke(&["kv", "put", "meanwhile", "2"])
        .expect_code(4);

    for file in fs::read_dir(&away).unwrap().flatten() {
        fs::rename(file.path(), dir.join(file.file_name())).unwrap();
    }
    eventually("commands reach the node, and it stores keys", || {
        let put = node.convoke(&["kv", "put", "after", "3"]);
        (put.code == Some(0)).ok_or(put.stderr)
    });
}

#[test]
fn the_parents_of_a_new_data_directory_are_synced_before_its_files() {
    let (fleet, disk) = (Fleet::new(), Disk::new());
    let root = fleet.folder().canonicalize().unwrap().join("volume");
    fs::create_dir(&root).unwrap();
    let dir = root.join("new/data");
    let _node = fleet
        .launch(1)
        .on_disk(&disk)
        .env("CONVOKE_NODE_DATA_DIR", dir.to_str().unwrap())
        .start();
    let mut flushed = disk.flushed();
    flushed.retain(|path| path.starts_with(&root));
    assert_eq!(
        flushed[..3],
        [root.join("new"), root, dir.join("state.json.new")]
    );
}

#[test]
fn a_share_without_sockets_or_directory_flushes_keeps_the_keys() {
    let (fleet, disk) = (Fleet::new(), Disk::new());
    disk.share();
    let launch = fleet.launch(1).on_disk(&disk);
    for (command, expected) in [
        (&["put", "k", "v"][..], "Stored k.\n"),
        (&["get", "k"], "v"),
    ] {
        let _agent = Background::agent(&fleet, &launch);
        let run = fleet.convoke(&[&["kv"], command].concat());
        assert_eq!(run.expect_code(0).stdout, expected);
        assert!(!launch.data_dir().join("control.sock").exists());
    }
}

#[test]
fn a_compaction_keeps_the_keys_where_an_open_file_cannot_be_replaced() {
    const WRITES: u64 = 40;
    let fleet = Fleet::new();
    let disk = Disk::new();
    let mut node = fleet.launch(1).on_disk(&disk).start();
    disk.share();
    let value = "v".repeat(60_000);
    for _ in 0..WRITES {
        output(&node, &["kv", "put", "key", &value]);
    }
    let bytes = fs::metadata(node.data_dir().join("kv.log")).unwrap().len();
    assert!(bytes < WRITES * value.len() as u64, "it was compacted");
    node.kill();
    disk.heal();
    node.restart();
    assert_eq!(output(&node, &["kv", "get", "key"]), value);
}

#[test]
fn the_advice_for_tokens_that_stay_world_writable_restores_http() {
    let fleet = Fleet::new();
    let mut node = fleet.start(1);
    output(&node, &["kv", "put", "k", "v"]);
    node.terminate();
    let moved = fleet.folder().join("moved dir");
    fs::rename(node.data_dir(), &moved).unwrap();
    for file in ["http.token", "http.read-token", "http.service-token"] {
        fs::set_permissions(moved.join(file), fs::Permissions::from_mode(0o777)).unwrap();
    }
    node.restart_as(|launch| launch.env("CONVOKE_NODE_DATA_DIR", moved.to_str().unwrap()));
    let keys = [
        "http.token_file",
        "http.read_token_file",
        "http.service_token_file",
    ];
    node.wait_for_log(&[&["HTTP is off", "ignores modes"][..], &keys].concat());
    node.terminate();
    let settings = keys.map(|key| {
        let file = fleet.folder().join(key).display().to_string();
        (fleet.convoke(&["secret", "generate", "--token", "--out", &file])).expect_code(0);
        format!("--set={key}={file}")
    });
    node.restart_as(|launch| launch.args(&settings.each_ref().map(String::as_str)));
    assert!(node.api().json("/v1/node").unwrap()["http"].is_string());
    wait_for_output(&node, &["kv", "get", "k"], "v");
}

#[test]
fn unsteady_metadata_is_no_failure_but_a_replaced_log_is() {
    let (fleet, disk) = (Fleet::new(), Disk::new());
    let node = fleet.launch(1).on_disk(&disk).start();
    output(&node, &["kv", "put", "key", "first"]);
    disk.unsettle();
    for value in ["second", "third"] {
        output(&node, &["kv", "put", "key", value]);
    }
    assert!(!node.log().contains("ERROR"), "{}", node.log());

    let [log, copy] = ["kv.log", "copy"].map(|name| node.data_dir().join(name));
    fs::copy(&log, &copy).unwrap();
    fs::rename(&copy, &log).unwrap();
    node.convoke(&["kv", "put", "key", "fourth"]);
    node.wait_for_log(&["another program has replaced it"]);
}

#[test]
fn commands_reach_a_node_whose_directory_was_swapped_for_a_copy() {
    let fleet = Fleet::new();
    let dir = fleet.folder().join("data");
    let launch = fleet.launch(1).args(&["--data-dir", dir.to_str().unwrap()]);
    let node = launch.start();
    node.freeze();
    let mut swap = Command::new("sh");
    swap.args(["-ec", "cp -a data new; mv data old; mv new data"]);
    run(swap.current_dir(fleet.folder())).expect_code(0);
    node.thaw();
    super::wait_for_answer(&node);
}
