//! The API behind nginx with its default settings, under a sub-path.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use convoke_tests::http::Request;
use convoke_tests::server::{Authority, Nginx};
use convoke_tests::{Fleet, Node, run};
use serde_json::Value;

use super::contract::list;
use super::https::{issue, text};

/// Opens a stream with `curl`, causes an event, and waits for a line that has `expected`.
fn expect_live(args: &[&str], cause: impl FnOnce(), expected: &str) {
    convoke_tests::require("curl");
    let mut curl = Command::new("curl");
    curl.args([
        "--disable",
        "-sSN",
        "--noproxy",
        "*",
        "--max-time",
        "60",
        "-D",
        "-",
    ]);
    let mut curl = curl
        .args(args)
        .stdout(Stdio::piped())
        .spawn()
        .expect("curl is installed");
    let mut lines = BufReader::new(curl.stdout.take().expect("piped"))
        .lines()
        .map_while(Result::ok);
    let status = lines.next().unwrap_or_default();
    cause();
    let has_arrived = lines.any(|line| line.contains(expected));
    let _ = curl.kill();
    curl.wait().expect("the child is ours");
    assert!(has_arrived, "no {expected} after {status:?}");
}

fn put(node: &Node, key: &str) {
    node.convoke(&["kv", "put", key, "value"]).expect_code(0);
}

#[test]
fn event_streams_and_paging_links_pass_through() {
    let fleet = Fleet::new();
    let (node, peer) = (fleet.start(1), fleet.start(2));
    let address = (fleet.address(1), 8080).into();
    let nginx = Nginx::start(
        None,
        address,
        None,
        &format!("http://{}", node.http_address()),
    );
    let token = node.http_read_token();
    let stream = |path: &str, cause: &dyn Fn(), expected: &str| {
        let url = format!("{}{path}", nginx.url);
        expect_live(&[&url, "--oauth2-bearer", &token], cause, expected);
    };
    stream(
        "/v1/events",
        &|| drop(peer.join(&node.name)),
        "member_joined",
    );
    node.convoke(&["health", "--wait", "50s"]).expect_code(0);
    stream("/v1/kv-watch", &|| put(&node, "a/first"), "a/first");
    put(&node, "b");

    assert_eq!(Request::get("/convoke/v1/node").send(address).status, 401);
    for (route, field, expected) in [
        ("members", "name", [&*node.name, &*peer.name]),
        ("kv", "key", ["a/first", "b"]),
    ] {
        let mut next = Some(format!("/convoke/v1/{route}?limit=1"));
        let mut found = Vec::<Value>::new();
        while let Some(path) = next {
            let page = Request::get(&path).token(&token).send(address);
            assert_eq!(page.status, 200, "{path}");
            found.extend(list(&page.json()).iter().map(|it| it[field].clone()));
            next = page.next_page(&path);
        }
        assert_eq!(found, expected);
    }
}

#[test]
fn streams_and_commands_work_with_tls_on_both_sides() {
    let (fleet, authority) = (Fleet::new(), Authority::new());
    let inner = issue(&authority, "node");
    let outer = authority.issue("proxy", Some(fleet.address(1).into()));
    let (mut node, peer) = (fleet.launch(1).with_https(&inner).start(), fleet.start(2));
    let upstream = format!("https://{}", node.http_address());
    let nginx = Nginx::start(
        None,
        (fleet.address(1), 8443).into(),
        Some(&outer),
        &upstream,
    );
    let (ca, token) = (authority.certificate(), node.http_token());
    let convoke = |args: &[&str]| {
        let mut command = fleet.command(&["--url", &nginx.url, "--ca-file", text(&ca)]);
        let done = run(command.args(args).env("CONVOKE_TOKEN", &token));
        done.expect_code(0).stdout.clone()
    };
    let events = format!("{}/v1/events", nginx.url);
    let args = [&events, "--cacert", text(&ca), "--oauth2-bearer", &token];
    let join = || drop(convoke(&["cluster", "join", &peer.name]));
    expect_live(&args, join, "member_joined");
    convoke(&["health", "--wait", "50s"]);
    convoke(&["kv", "put", "app/mode", "active"]);
    assert_eq!(convoke(&["kv", "get", "app/mode"]).trim(), "active");
    for key in ["/app/mode", "app//mode", "x/../app/mode"] {
        let mut command = fleet.command(&["--url", &nginx.url, "--ca-file", text(&ca)]);
        let refused = run(command
            .args(["kv", "delete", key])
            .env("CONVOKE_TOKEN", &token));
        refused.expect_code(1).expect_complaint(&["directly"]);
    }
    assert!(convoke(&["query", "ping"]).contains(&peer.name));
    convoke(&["stop"]);
    assert_eq!(node.wait_until_ended(), Some(0));
}
