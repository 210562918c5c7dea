//! The procedure for a rack, among twelve agents. It needs no systemd, because one host runs all of it.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use convoke_tests::cluster::{HOSTS, Testbed, names};
use convoke_tests::{
    Hosts, Network, Node, Run, TIMEOUT, artifact, eventually, require, run_within,
};
use serde_json::Value;

use super::page::{Block, Page};
use crate::monitoring::prometheus::Prometheus;
use crate::monitoring::supplied;
use crate::services::elections::Process;

pub(super) const HEADING: &str = "Switch off a rack";
const RACK: Hosts = 9..=12;
const OTHERS: Hosts = 1..=8;
const TOKEN: &str = "0123456789abcdef0123456789abcdef";
/// The service is the page that each agent serves, so that it dies with its host.
const CHECKS: &str =
    "{web = {tcp = '127.0.0.1:18083', interval = '1s', timeout = '1m', tags = ['web_port=18083']}}";
const CRITICAL: &str = r#"ALERTS{severity="critical", alertstate="firing"}"#;
/// Looks the service up, requests each instance without a retry, and prints its host or the failure.
const CLIENT: &str = r#"
import http.client, json, sys, time
def get(host, path):
    connection = http.client.HTTPConnection(host, 18083, timeout=60)
    connection.request("GET", path, headers={"Authorization": "Bearer " + sys.argv[1]})
    response = connection.getresponse()
    body = response.read()
    assert response.status == 200, (response.status, body)
    return body
while True:
    try:
        hosts = [it["node"].split("@")[1] for it in json.loads(get("127.0.0.1", "/v1/services/web"))]
        for host in hosts:
            get(host, "/")
        print(len(hosts), *sorted(hosts), flush=True)
    except Exception as error:
        print("failed:", repr(error), flush=True)
    time.sleep(0.2)
"#;

#[test]
fn a_rack_is_switched_off_and_returns_without_a_failed_request_or_a_critical_alert() {
    require("python3");
    let blocks = Page::open("procedures.md").blocks(HEADING);
    let [before, after] = blocks.try_into().expect("two blocks");
    let folder = tempfile::tempdir().unwrap();
    let token = folder.path().join("convoke-read.token");
    fs::write(&token, TOKEN).unwrap();
    let mut bed = Testbed::start_as(|launch| {
        let is_in_rack = names(RACK).iter().any(|name| name == launch.name());
        launch
            .args(&["--tag", if is_in_rack { "rack=r4" } else { "rack=r1" }])
            .env("CONVOKE_NODE_CHECKS", CHECKS)
            .env("CONVOKE_HTTP_LISTEN", "0.0.0.0:18083")
            .env("CONVOKE_HTTP_READ_TOKEN_FILE", token.display().to_string())
            .with_long_probe_timeout()
    });
    let host = bed.network.host(1).clone();
    let prometheus = Prometheus::start(&host, folder.path(), &supplied("prometheus.yml"));
    eventually("a key is stored", || {
        let put = bed.nodes[11].convoke(&["kv", "put", "rack", "r4"]);
        (put.code == Some(0)).ok_or(put.stderr)
    });
    prometheus.wait_for("count(up == 1) == 12");
    let mut python = Command::new("python3");
    python.args(["-c", CLIENT, TOKEN]);
    python.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    let client = Process::start(&mut host.wrap(&python));
    wait_until_served_by(&client, 1..=HOSTS);
    expect_refusals(&bed.nodes[0]);

    let output = follow(&before, &bed.nodes[0]).expect_code(0).stdout.clone();
    assert_eq!(
        output.matches("is in maintenance since").count(),
        4,
        "{output}"
    );
    assert!(output.ends_with("are safe to stop together.\n"), "{output}");
    let via = format!("via={}", bed.nodes[0].name);
    bed.nodes[8].wait_for_log(&[
        "operator command",
        "maintenance enable",
        "caller=uid:",
        &via,
    ]);
    wait_until_served_by(&client, OTHERS);
    bed.nodes[1].wait_for_status_line(&["Not serving:", &bed.nodes[8].name]);

    RACK.for_each(|n| bed.network.link_down(n));
    Node::kill_together(&mut bed.nodes[8..]);
    bed.on(&OTHERS)
        .for_each(|node| wait_until_shown(node, RACK));
    prometheus.wait_for(
        r#"count(convoke_condition{id="members_in_maintenance"} == 1) == 8
           and count(convoke_partition == 1) > 0 and count(up == 0) == 4
           and on() absent(ALERTS{severity="critical"})"#,
    );
    let failed = bed.nodes[1].convoke(&["members", "--state", "failed", "--tag", "rack=r4"]);
    assert_eq!(
        failed.stdout.matches(" maintenance ").count(),
        4,
        "{failed:?}"
    );

    // The first host that returns knows of the others, and the operator is told that they are missing.
    bed.network.link_up(9);
    bed.node(9).restart();
    bed.nodes[0].wait_for_state(&Network::name(9), "alive");
    eventually("only the hosts that are still off are named", || {
        let early = follow(&after, &bed.nodes[0]);
        let named = names(10..=12).iter().all(|it| early.stderr.contains(it));
        let is_right = early.code == Some(1) && early.stdout.ends_with("is in service.\n");
        (named && is_right).ok_or(format!("{early:?}"))
    });
    wait_until_served_by(&client, 1..=9);
    wait_until_shown(&bed.nodes[8], 10..=12);

    for n in 10..=12 {
        bed.network.link_up(n);
        bed.node(n).restart();
    }
    eventually("the cluster is whole", || bed.check_whole());
    eventually("all are in service", || {
        let run = follow(&after, &bed.nodes[0]);
        (run.code == Some(0)).ok_or(format!("{run:?}"))
    });
    wait_until_served_by(&client, 1..=HOSTS);
    prometheus.wait_for(
        r#"count(convoke_maintenance == 0) == 12
           and sum(convoke_condition{id="members_in_maintenance"}) == 0"#,
    );
    let firing = prometheus.query(&format!("last_over_time({CRITICAL}[1h])"));
    assert_eq!(firing, Ok(Vec::new()));
    assert!(!client.output().contains("failed"), "{}", client.output());
}

/// Runs a block of the page beside this node's agent.
fn follow(block: &Block, node: &Node) -> Run {
    assert_eq!(block.hosts(), "one member");
    let own = node.command(&[]);
    let program = artifact("convoke");
    let folder = program.parent().expect("it is in a folder").display();
    let path = std::env::var("PATH").unwrap_or_default();
    let mut shell = Command::new("sh");
    shell.args(["-c", &block.script]).env_clear();
    shell.envs(
        own.get_envs()
            .filter_map(|(key, value)| Some((key, value?))),
    );
    shell
        .env("PATH", format!("{folder}:{path}"))
        .env("RACK", "r4");
    run_within(&mut shell, TIMEOUT)
}

/// Half of the voters may not stop, and a selection without members is an error.
fn expect_refusals(node: &Node) {
    let half = names(7..=12);
    let mut check = vec!["health", "--safe-to-stop", "--json"];
    check.extend(half.iter().map(String::as_str));
    let refused = node.convoke(&check);
    (refused.expect_code(1)).expect_complaint(&["not safe to stop together", "quorum"]);
    let report: Value = refused.stdout.parse().expect("JSON");
    assert_eq!(report["passed"], false);
    let nobody = node.convoke(&["maintenance", "disable", "--tag", "rack=r9"]);
    (nobody.expect_code(1)).expect_complaint(&["no member has rack=r9"]);
}

/// Waits until a round of the client that has ended after this call has reached exactly these hosts.
#[track_caller]
fn wait_until_served_by(client: &Process, hosts: Hosts) {
    let expected: BTreeSet<_> = hosts.map(|n| Network::address(n).to_string()).collect();
    let before = client.output().len();
    eventually(&format!("{expected:?} get requests"), || {
        let output = client.output();
        let last = output[before..].lines().last().unwrap_or_default();
        let reached: BTreeSet<_> = last.split(' ').skip(1).map(String::from).collect();
        (reached == expected).ok_or(last.to_owned())
    });
}

/// Waits until the status names these hosts with the page's reason, and has nothing critical.
#[track_caller]
fn wait_until_shown(node: &Node, hosts: Hosts) {
    let names = names(hosts).join(", ");
    node.wait_for_status_line(&["members_in_maintenance", &names]);
    node.wait_for_status_line(&["reason: work on rack r4"]);
    eventually("no loss is reported", || {
        let status = node
            .convoke(&["cluster", "status"])
            .expect_code(0)
            .stdout
            .clone();
        let is_alarmed = status.contains("CRITICAL") || status.contains("members_failed");
        (!is_alarmed).ok_or(status)
    });
}
