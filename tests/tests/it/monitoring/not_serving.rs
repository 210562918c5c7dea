//! Any node shows which members are not serving, and why.

use std::fs;

use convoke_tests::http::Request;
use convoke_tests::{Fleet, Launch, Network, Node, eventually};
use serde_json::{Value, json};

use super::conditions::wait_for_warnings;
use crate::services::elections::Process;
use crate::upgrades::rolling::released_binary;

const OUTPUT: &str = "the pool is empty";

#[track_caller]
fn wait_for_word(observer: &Node, member: &Node, word: Option<&str>) {
    eventually(&format!("{} is {word:?}", member.name), || {
        let seen = observer
            .api()
            .json(&format!("/v1/members/{}", member.name))?;
        let is_right = seen["state"] == "alive" && seen["not_serving"].as_str() == word;
        is_right.ok_or(seen.to_string())
    });
}

/// A node whose check `db` fails while the fleet's folder has the file `broken`.
fn checked(fleet: &Fleet, n: u8) -> Launch {
    let (folder, file) = (fleet.folder().display(), fleet.folder().join("db.toml"));
    let script = format!("echo {OUTPUT}; test ! -e {folder}/broken");
    let check = format!(
        "[node.checks.db]\ncommand = \"sh -c '{script}'\"\ninterval = '100ms'\ntimeout = '1m'\n\
         tags = ['role=db']"
    );
    fs::write(&file, check).expect("the folder is writable");
    fleet.launch(n).args(&["--config", &file.to_string_lossy()])
}

#[test]
fn a_peer_shows_a_failing_check_and_maintenance_and_only_an_operator_gets_the_output() {
    let fleet = Fleet::new();
    let nodes = Node::start_all([fleet.launch(1), checked(&fleet, 2)].into_iter());
    Node::form_cluster(&nodes);
    let (peer, member) = (&nodes[0], &nodes[1]);
    let serving = |more: &[&str]| member.convoke(&[&["health", "--serving"], more].concat());
    serving(&["--tag", "role=db", "--wait", "3m"]).expect_code(0);
    (serving(&["--tag", "role=web"]).expect_code(1)).expect_complaint(&["lacks the tag role=web"]);
    assert!(!peer.convoke(&["members"]).stdout.contains("NOT-SERVING"));

    fs::write(fleet.folder().join("broken"), "").unwrap();
    wait_for_word(peer, member, Some("check-failing"));
    (serving(&[]).expect_code(1)).expect_complaint(&["the check db is failing"]);
    member.convoke(&["health"]).expect_code(0);
    assert!(
        peer.convoke(&["members"])
            .stdout
            .contains("  check-failing")
    );
    peer.wait_for_status_line(&["Not serving:", &member.name, "(check-failing)"]);
    let series = format!(r#"{{member="{}",reason="check-failing"}}"#, member.name);
    assert_eq!(
        peer.metric(&format!("convoke_member_not_serving{series}")),
        Ok(1)
    );
    let count = r#"convoke_members_not_serving{reason="check-failing"}"#;
    assert_eq!(peer.metric(count), Ok(1));
    eventually("the scrape target has the word", || {
        let targets = peer.api().get("/v1/targets")?;
        let label = r#""__meta_convoke_not_serving":"check-failing""#;
        (targets.matches(label).count() == 1).ok_or(targets)
    });

    let why = |words: &[&str]| {
        eventually(&format!("`why` shows {words:?}"), || {
            let told = peer.convoke(&["why", &member.name]).stdout;
            words
                .iter()
                .all(|it| told.contains(it))
                .then(|| told.clone())
                .ok_or(told)
        })
    };
    why(&[
        "not serving: check-failing",
        "check_failing: db is failing",
        OUTPUT,
    ]);
    let report = format!("/v1/members/{}/why", member.name);
    for (asked, path) in [
        (&peer, &*report),
        (&member, &report),
        (&member, "/v1/status"),
    ] {
        for (token, has_output) in [
            (asked.http_read_token(), false),
            (asked.http_service_token(), false),
            (asked.http_token(), true),
        ] {
            let request = Request::get(path).token(&token);
            let body = eventually("the check is listed", || {
                let body = request.send(asked.http_address()).body;
                let is_listed = body.contains(r#""checks":[{"name":"db""#);
                is_listed.then(|| body.clone()).ok_or(body)
            });
            assert_eq!(body.contains(OUTPUT), has_output, "{path}: {body}");
        }
    }

    let enable = ["maintenance", "enable", "--reason", "new disk"];
    member.convoke(&enable).expect_code(0);
    wait_for_word(peer, member, Some("maintenance"));
    assert!(!why(&["maintenance: since", "new disk"]).contains("check_failing"));
    fs::remove_file(fleet.folder().join("broken")).unwrap();
    (serving(&["--wait", "1s"]).expect_code(4)).expect_complaint(&["maintenance", "new disk"]);
    member.convoke(&["maintenance", "disable"]).expect_code(0);
    serving(&["--tag", "role=db", "--wait", "3m"]).expect_code(0);
    wait_for_word(peer, member, None);
    assert_eq!(peer.metric(count), Ok(0));
}

#[test]
fn a_released_member_relays_the_word_and_still_fetches_that_members_keys() {
    let fleet = Fleet::new();
    let resting = fleet.start(1);
    resting
        .convoke(&["kv", "put", "mode", "active"])
        .expect_code(0);
    resting.convoke(&["maintenance", "enable"]).expect_code(0);
    let binary = released_binary();
    let released = fleet.launch(2).binary(Some(&binary)).start();
    released.join(&resting.name);
    released.convoke(&["health", "--wait", "3m"]).expect_code(0);
    assert!(
        released
            .convoke(&["kv", "get", "mode"])
            .stdout
            .contains("active")
    );

    let observer = fleet.start(3);
    observer.join(&released.name);
    wait_for_word(&observer, &resting, Some("maintenance"));
    wait_for_word(&released, &resting, Some("maintenance"));

    // It takes no command from another member, and is named.
    wait_for_word(&observer, &released, None);
    eventually("only the released member refuses", || {
        let run = observer.convoke(&["maintenance", "disable", &released.name, &resting.name]);
        let is_named = run
            .stderr
            .contains(&format!("{}: it runs 0.3.0", released.name));
        let is_done = run.stdout == format!("{} is in service.\n", resting.name);
        (run.code == Some(1) && is_named && is_done).ok_or(format!("{run:?}"))
    });
}

#[test]
fn a_host_that_stops_in_maintenance_shows_it_after_it_is_reaped_and_until_it_is_removed() {
    let fleet = Fleet::new();
    let launch = |n| fleet.launch(n).env("CONVOKE_CLUSTER_AUTOCLEAN", "3s");
    let tagged = launch(2).args(&["--tag", "rack=r4", "--tag", "web_port=8080"]);
    let mut nodes = Node::start_all([launch(1), tagged].into_iter());
    Node::form_cluster(&nodes);
    let name = nodes[1].name.clone();
    let enable = [
        "maintenance",
        "enable",
        "--tag",
        "rack=r4",
        "--reason",
        "new disk",
        "--json",
    ];
    let enabled = nodes[0].convoke(&enable);
    (enabled.expect_code(0)).expect_complaint(&["no member in service has web_port=8080"]);
    assert_eq!(enabled.stdout.parse::<Value>().unwrap()[0]["node"], name);
    wait_for_word(&nodes[0], &nodes[1], Some("maintenance"));
    let listed = |more: &[&str]| {
        let members = nodes[0].convoke(&[&["members", "--tag", "rack=r4"], more].concat());
        members.stdout.contains(&name)
    };
    assert!(listed(&["--state", "alive,suspect"]) && !listed(&[]));

    nodes[1].terminate();
    let peer = &nodes[0];
    eventually("it is reaped", || {
        (peer.status()?.members.len() == 1).ok_or_else(String::new)
    });
    peer.wait_for_status_line(&["members_in_maintenance", &name]);
    peer.wait_for_status_line(&["reason: new disk"]);
    let disabled = peer.convoke(&["maintenance", "disable", "--tag", "rack=r4"]);
    disabled.expect_code(1).expect_complaint(&[&name]);
    (peer.convoke(&["cluster", "force-leave", &name])).expect_code(0);
    let series = r#"convoke_condition{id="members_in_maintenance",severity="info"}"#;
    peer.wait_for_metric(series, 0..=0);
}

#[test]
fn a_command_that_keeps_crashing_is_shown_until_that_has_stopped() {
    let fleet = Fleet::new();
    let nodes = fleet.start_cluster(2);
    let (peer, member) = (&nodes[0], &nodes[1]);
    let run = |code: i32| {
        let script = format!("exit {code}");
        let words = ["run", "--tag", "role=web", "--", "sh", "-c", &script];
        member.convoke(&words).expect_code(code);
        member.convoke(&["health", "--serving"])
    };
    (member.convoke(&["health", "--serving", "--wait", "3m"])).expect_code(0);
    // A job that fails twice does not take the node out of service.
    for code in [0, 143, 1, 0, 1] {
        run(code).expect_code(0);
    }
    run(1).expect_complaint(&["the check restarts is failing"]);
    wait_for_word(peer, member, Some("check-failing"));
    wait_for_word(peer, member, None);
    member.convoke(&["health", "--serving"]).expect_code(0);
}

#[test]
fn a_recovered_server_is_serving_while_its_crashes_are_still_remembered() {
    let nodes = Fleet::new().start_cluster(2);
    let (peer, member) = (&nodes[0], &nodes[1]);
    let run = |script| ["run", "--tag", "role=web", "--", "sh", "-c", script];
    let serving = || member.convoke(&["health", "--serving", "--tag", "role=web"]);
    for _ in 0..3 {
        member.convoke(&run("exit 1")).expect_code(1);
    }
    wait_for_word(peer, member, Some("check-failing"));
    let _server = Process::start(&mut member.command(&run("exec sleep 600")));
    wait_for_word(peer, member, None);
    serving().expect_code(0);
    // Had the check ended only by expiry, this would be a first crash.
    member.convoke(&run("exit 1")).expect_code(1);
    serving().expect_complaint(&["the check restarts is failing"]);
}

#[test]
fn a_member_whose_rpc_port_is_blocked_is_a_condition_of_the_others() {
    const UNREADY: &[&str] = &["members_unready"];
    let network = Network::new(2);
    let first = network.launch(1).start();
    first
        .convoke(&["kv", "put", "mode", "active"])
        .expect_code(0);
    let new = network.launch(2).start();
    let details: Value = new.api().json("/v1/node").unwrap();
    let (_, port) = details["rpc"].as_str().unwrap().rsplit_once(':').unwrap();
    network.host(2).firewall(&format!(
        "table inet blocked {{ chain input {{ type filter hook input priority 0; udp dport {port} drop; }}; }}\n"
    ));
    new.join(&first.name);
    wait_for_warnings(&first, UNREADY, UNREADY);
    wait_for_word(&first, &new, Some("unready"));
    first.wait_for_status_line(&[&format!("`convoke diagnose {}`", new.name)]);
    let account = first
        .api()
        .json(&format!("/v1/members/{}/why", new.name))
        .unwrap();
    assert_eq!(account["report"], json!(null));
    assert!(
        account["report_error"]
            .as_str()
            .unwrap()
            .contains("RPC port"),
        "{account}"
    );

    network.host(2).firewall("delete table inet blocked\n");
    wait_for_word(&first, &new, None);
    wait_for_warnings(&first, UNREADY, &[]);
}
