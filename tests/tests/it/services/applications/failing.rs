//! Instances that are out of service, owners among instances, and port tags that declare no service.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use convoke_tests::{Fleet, Node, eventually, throughout};
use rustix::process::Signal;
use serde_json::json;

use super::wait_for_states;
use crate::services::held_tags::{SERVICE, run, signal};
use crate::services::{cluster, json, output, quick, wait_for_output};

#[test]
fn every_way_out_of_service_is_listed_and_an_orderly_stop_leaves_nothing() {
    let fleet = Fleet::new();
    let mut nodes = cluster(&fleet, 2, |_, launch| quick(launch));
    let [asked, host] = &mut nodes[..] else {
        unreachable!()
    };
    let sick = fleet.folder().join("sick");
    let check = fleet.folder().join("check");
    fs::write(&check, format!("[ ! -e {} ]", sick.display())).unwrap();
    let mut checked = host.command(&["run", "--tag", "web_port=80", "--check-interval", "100ms"]);
    checked.args(["--check-command", &format!("sh {}", check.display())]);
    let _checked = super::Process::start(checked.args(["--", "sh", "-c", SERVICE]));
    let serve = |flags: &str| {
        run(
            host,
            &format!("--stop-delay 0s --tag web_port={flags}"),
            SERVICE,
        )
    };
    let [crashing, killed, frozen, mut stopped] = ["81", "82", "83 --ttl 2s", "84"].map(serve);
    let passing = "80 passing, 81 passing, 82 passing, 83 passing, 84 passing";
    wait_for_states(asked, "web", passing);

    fs::write(&sick, "").unwrap();
    signal(crashing.number("pid", 0), Signal::KILL);
    killed.signal(Signal::KILL);
    frozen.signal(Signal::STOP);
    stopped.signal(Signal::TERM);
    assert_eq!(stopped.exit_code(), Some(143));
    wait_for_states(
        asked,
        "web",
        "80 check-failing, 81 crashed, 82 crashed, 83 crashed",
    );
    wait_for_output(asked, &["services", "web", "--json"], "[]\n");
    let summary = "SERVICE  INSTANCES  PASSING\nweb      4          0\n";
    throughout(
        "the stopped one stays out",
        Duration::from_millis(1200),
        || {
            let printed = output(asked, &["services", "--all"]);
            (printed == summary).ok_or(printed)
        },
    );
    assert!(
        output(asked, &["services", "web", "--all"]).contains("80    check-failing  web_port=80")
    );
    let targets = asked
        .api()
        .json("/v1/targets?service=web&all=true")
        .unwrap();
    assert_eq!(
        targets[1]["targets"],
        json!([format!("{}:81", fleet.address(2))])
    );
    assert_eq!(
        targets[1]["labels"]["__meta_convoke_instance_state"],
        "crashed"
    );
    let refused = asked.api().send("GET /v1/targets?all=true", "").unwrap();
    assert!(
        refused.status == 400 && refused.body.contains("service=NAME"),
        "{refused:?}"
    );

    let _successor = serve("81");
    output(host, &["run", "--tag", "web_port=82", "--", "true"]);
    frozen.signal(Signal::CONT);
    wait_for_states(asked, "web", "80 check-failing, 81 passing, 83 passing");
    output(host, &["maintenance", "enable"]);
    wait_for_states(
        asked,
        "web",
        "80 maintenance, 81 maintenance, 83 maintenance",
    );
    host.kill();
    wait_for_states(asked, "web", "80 failed, 81 failed, 83 failed");
}

#[test]
fn owners_of_a_service_are_its_instances_on_every_member_and_need_quorum() {
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(3);
    let instances = [(1, 80), (2, 80), (2, 81)];
    let serve = |(n, port): (u8, u16)| {
        let flags = format!("--tag cache_port={port}");
        run(&nodes[usize::from(n) - 1], &flags, SERVICE)
    };
    let _servers = instances.map(serve);
    for node in &nodes {
        wait_for_states(node, "cache", "80 passing, 80 passing, 81 passing");
    }
    let owners = |node: &Node| -> Vec<_> {
        let owner = |key| node.api().json(&format!("/v1/owners/{key}?service=cache"));
        (0..60)
            .map(|key| owner(key).unwrap()[0]["address"].take())
            .collect()
    };
    let chosen = owners(&nodes[0]);
    assert_eq!(chosen, owners(&nodes[2]));
    let used: BTreeSet<_> = chosen
        .iter()
        .map(|it| it.as_str().unwrap().to_owned())
        .collect();
    let addresses = instances.map(|(n, port)| format!("{}:{port}", fleet.address(n)));
    assert_eq!(used, addresses.clone().into());
    let owner = ["owner", "7", "--service", "cache"];
    assert_eq!(output(&nodes[2], &owner).trim(), chosen[7]);
    let two = json(&nodes[2], &[&owner[..], &["-n", "2", "--json"]].concat());
    assert_ne!(two[0]["name"], two[1]["name"]);
    let unknown = nodes[0].convoke(&["owner", "7", "--service", "none"]);
    unknown
        .expect_code(1)
        .expect_complaint(&["none has no instance", "services --all"]);

    Node::kill_together(&mut nodes[1..]);
    eventually("owners are refused", || {
        let refused = nodes[0].convoke(&owner);
        let is_refused = refused.code == Some(1) && refused.stderr.contains("quorum");
        is_refused.ok_or(format!("{refused:?}"))
    });
    let stale = [&owner[..], &["--stale"]].concat();
    wait_for_output(&nodes[0], &stale, &format!("{}\n", addresses[0]));
}

#[test]
fn a_port_tag_that_declares_no_service_is_accepted_with_a_warning() {
    let node = Fleet::new().start(1);
    let warning = "declares no service";
    run(&node, "--tag web_port=8080/tcp", SERVICE).wait_for(warning);
    let set = node.convoke(&["tags", "set", "db_port=", "serial_port=/dev/ttyS0"]);
    assert_eq!(
        set.expect_code(0).stderr.matches(warning).count(),
        1,
        "{set:?}"
    );
    node.wait_for_log(&["db_port=", warning]);
}
