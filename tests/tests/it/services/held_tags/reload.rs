//! SIGHUP applies tags, checks and handlers, and a restart waits for held tags.

use std::fs;

use convoke_tests::{Fleet, Node, eventually};
use rustix::process::Signal;

use super::{SERVICE, run, wait_for_check, wait_for_tags};

fn start(fleet: &Fleet, config: &str) -> Node {
    let file = fleet.folder().join("node.toml");
    fs::write(&file, config).expect("the folder is writable");
    fleet
        .launch(1)
        .args(&["--config", &file.to_string_lossy()])
        .start()
}

fn reload(fleet: &Fleet, node: &Node, config: &str) {
    fs::write(fleet.folder().join("node.toml"), config).expect("the folder is writable");
    wait_for_reload(node);
}

pub(super) fn wait_for_reload(node: &Node) {
    let reloads = || node.log().matches("configuration reloaded").count();
    let before = reloads();
    node.reload();
    eventually("it reloads", || {
        (reloads() > before).ok_or_else(|| node.log())
    });
}

#[test]
fn tags_move_between_the_list_and_a_check_which_keeps_its_state() {
    let fleet = Fleet::new();
    let check = |tag: &str| {
        format!(
            "[node.checks.web]\ncommand = 'true'\ninterval = '200ms'\ntimeout = '1m'\ntags = ['{tag}']"
        )
    };
    let node = start(&fleet, "node.tags = ['role=web', 'zone=a']");
    node.convoke(&["tags", "set", "zone=b", "taken=1"])
        .expect_code(0);
    reload(
        &fleet,
        &node,
        &format!("node.tags = ['zone=c']\n{}", check("role=web")),
    );
    node.wait_for_log(&["zone=c", "overridden"]);
    let passing = wait_for_check(&node, "web", "passing", "");
    wait_for_tags(&node, &node, "role=web taken=1 zone=b");

    reload(
        &fleet,
        &node,
        &format!("node.tags = ['role=db']\n{}", check("v=2")),
    );
    wait_for_tags(&node, &node, "role=db taken=1 v=2 zone=b");
    assert_eq!(
        wait_for_check(&node, "web", "passing", "")["since"],
        passing["since"]
    );

    reload(&fleet, &node, &check("taken=2"));
    wait_for_check(&node, "web", "blocked", "already set");
    node.convoke(&["tags", "delete", "taken"]).expect_code(0);
    wait_for_tags(&node, &node, "taken=2 zone=b");
    reload(&fleet, &node, "# No settings.");
    wait_for_tags(&node, &node, "zone=b");
    assert!(node.api().json("/v1/status").unwrap()["checks"].is_null());
    assert!(!node.log().contains("next start"), "{}", node.log());
}

#[test]
fn handlers_change_without_losing_or_repeating_an_event() {
    let fleet = Fleet::new();
    let folder = fleet.folder().display();
    // Events queue up until the file `go` exists.
    let script =
        format!("cd {folder}; until [ -e go ]; do sleep 0.1; done; echo $CONVOKE_EVENT_NAME >> $1");
    fs::write(fleet.folder().join("record"), script).unwrap();
    let handlers = |names: [&str; 2], call: &str| {
        let [a, b] = names.map(|name| format!("'user=sh {folder}/record {name}'"));
        format!("handlers.run = [{a}, {b}, 'call:{call}=echo {call}']")
    };
    let node = start(&fleet, "");
    let send = |name| _ = node.convoke(&["event", name]).expect_code(0);
    let call = |name| node.convoke(&["call", &node.name, name]);
    send("0");
    reload(&fleet, &node, &handlers(["kept", "removed"], "old"));
    send("1");
    send("2");
    call("old").expect_code(0);
    let changed = handlers(["added", "kept"], "new") + "\nhandlers.concurrency = 1";
    reload(&fleet, &node, &changed);
    send("3");
    fs::write(fleet.folder().join("go"), "").unwrap();
    eventually("each handler has had its events", || {
        let read = |name| fs::read_to_string(fleet.folder().join(name)).unwrap_or_default();
        let logs = ["kept", "removed", "added"].map(read);
        (logs == ["1\n2\n3\n", "1\n2\n", "3\n"]).ok_or(format!("{logs:?}"))
    });
    call("old").expect_code(1);
    assert_eq!(call("new").stdout.trim(), "new");
}

#[test]
fn a_tag_that_two_checks_share_changes_without_blocking_either() {
    let fleet = Fleet::new();
    // No further probe runs, so a check that loses its tags in the reload does not get them back.
    let config = |version: u32| {
        let check = |name| {
            format!(
                "[node.checks.{name}]\ncommand = 'true'\ninterval = '1h'\ntimeout = '1m'\n\
                 passes = 1\ntags = ['{name}=on', 'v={version}']\n"
            )
        };
        check("db") + &check("web")
    };
    let node = start(&fleet, &config(1));
    wait_for_tags(&node, &node, "db=on v=1 web=on");
    reload(&fleet, &node, &config(2));
    wait_for_tags(&node, &node, "db=on v=2 web=on");
}

#[test]
fn a_tag_is_never_missing_when_it_moves_or_its_check_changes() {
    let fleet = Fleet::new();
    // A check stays `starting` until the file that it names exists.
    let check = |name: &str, file: &str, port: u16| {
        format!(
            "[node.checks.{name}]\ncommand = \"sh -c 'until [ -e {file} ]; do sleep 0.1; done; . ./{file}'\"\n\
             interval = '1h'\ntimeout = '1h'\nfailures = 1\ntags = ['role=web', 'http_port={port}']"
        )
    };
    let answer = |file: &str, script: &str| {
        fs::write(fleet.folder().join("draft"), script).unwrap();
        fs::rename(fleet.folder().join("draft"), fleet.folder().join(file)).unwrap();
    };
    let plain = "node.tags = ['role=web', 'http_port=80']";
    let node = start(&fleet, plain);
    // Every change of the tags raises the incarnation.
    let own = || node.api().json("/v1/status").unwrap()["members"][0].take();
    let before = own();
    for (name, file) in [("web", "a"), ("web", "b"), ("renamed", "c")] {
        reload(&fleet, &node, &check(name, file, 80));
        wait_for_check(&node, name, "starting", "");
        answer(file, "true");
        wait_for_check(&node, name, "passing", "");
    }
    reload(&fleet, &node, plain);
    reload(&fleet, &node, &check("web", "d", 80));
    assert_eq!(own()["incarnation"], before["incarnation"]);
    wait_for_tags(&node, &node, "http_port=80 role=web");

    reload(&fleet, &node, &check("web", "e", 81));
    wait_for_tags(&node, &node, "http_port=80 role=web");
    answer("e", "true");
    wait_for_tags(&node, &node, "http_port=81 role=web");
    answer("f", "false");
    reload(&fleet, &node, &check("web", "f", 81));
    wait_for_tags(&node, &node, "");
}

#[test]
fn a_blocked_check_takes_over_a_deleted_tag_without_a_gap() {
    let fleet = Fleet::new();
    let node = start(&fleet, "");
    node.convoke(&["tags", "set", "role=web"]).expect_code(0);
    let check = "[node.checks.web]\ncommand = 'echo probed'\ninterval = '1h'\ntimeout = '1m'\n\
                 passes = 1\ntags = ['role=web']\n";
    reload(&fleet, &node, check);
    wait_for_check(&node, "web", "blocked", "already set");
    node.convoke(&["tags", "delete", "role"]).expect_code(0);
    wait_for_check(&node, "web", "passing", "probed");
    wait_for_tags(&node, &node, "role=web");

    // This time the check has passed before the tag is deleted.
    node.convoke(&["tags", "set", "v=1"]).expect_code(0);
    reload(&fleet, &node, &check.replace("role=web", "v=1"));
    wait_for_tags(&node, &node, "v=1");
    let own = || node.api().json("/v1/status").unwrap()["members"][0].take();
    let before = eventually("it is marked as failing", || {
        let own = own();
        let is_marked = own["not_serving"] == "check-failing";
        is_marked.then(|| own.clone()).ok_or(own.to_string())
    });
    node.convoke(&["tags", "delete", "v"]).expect_code(0);
    assert_eq!(node.api().get("/v1/tags").unwrap(), r#"{"v":"1"}"#);
    // The one update removes that mark. A gap would take two.
    let next = before["incarnation"].as_u64().unwrap() + 1;
    assert_eq!(own()["incarnation"], next);
}

#[test]
fn after_a_restart_the_wait_lasts_until_a_stalled_run_has_its_tags_again() {
    let fleet = Fleet::new();
    let mut node = start(&fleet, "cluster.expect = 1");
    let web = run(&node, "--tag role=web --ttl 1h", SERVICE);
    wait_for_tags(&node, &node, "role=web");
    web.signal(Signal::STOP);
    assert_eq!(node.terminate().0, Some(0));
    node.restart();
    eventually("it is ready", || node.ready());
    let early = node.convoke(&["health", "--wait", "5s"]);
    (early.expect_code(0)).expect_complaint(&["[role=web] has not reconnected"]);

    web.signal(Signal::CONT);
    let waited = node.convoke(&["health", "--wait", "30s"]);
    assert_eq!(waited.expect_code(0).stderr, "");
    assert_eq!(node.api().get("/v1/tags").unwrap(), r#"{"role":"web"}"#);
}
