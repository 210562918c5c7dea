//! The routes of the services.

use std::io::BufRead as _;

use convoke_tests::http::Request;
use convoke_tests::{Fleet, Node};
use serde_json::{Value, json};

use super::contract::Api;

pub(super) fn request(method: &str, path: &str, body: &str, node: &Node) -> Request {
    let mut request = Request::post(path, body).token(&node.http_token());
    request.method = method.into();
    request
}

/// Calls every route that changes something, and leaves the key `key` set.
pub(super) fn exercise(api: &Api, node: &Node) {
    let send =
        |status, method, path: &str, body| api.expect(status, &request(method, path, body, node));
    let tags = send(200, "POST", "/v1/tags", r#"{"set": {"role": "db"}}"#);
    assert_eq!(tags.json()["role"], "db");
    send(200, "POST", "/v1/tags", r#"{"set": {"db_port": "5432"}}"#);
    for path in ["/v1/services/db", "/v1/targets?service=db"] {
        assert!(send(200, "GET", path, "").body.contains("5432"));
    }
    send(200, "POST", "/v1/kv", r#"[{"key": "key", "value": "old"}]"#);
    send(200, "PUT", "/v1/kv/key", "value");
    send(200, "PUT", "/v1/kv/a/b?owned=true", "own");
    assert_eq!(
        send(200, "GET", &format!("/v1/kv/a/b?owner={}", node.name), "").body,
        "own"
    );
    assert_eq!(
        send(200, "DELETE", "/v1/kv/a/b?owned=true", "").json()["existed"],
        true
    );
    let entry = api.get("/v1/kv/key").header("Accept", "application/json");
    assert_eq!(api.expect(200, &entry).json()["value"], "value");
    assert_eq!(
        send(200, "POST", "/v1/user-events/deploy", "v2").json()["sequence"],
        1
    );
    let call = format!("/v1/calls/{}/ping", node.name);
    assert_eq!(send(200, "POST", &call, "").body, "pong");

    let (_, queries) =
        request("GET", "/v1/events?filter=query&reply=true", "", node).open(api.address);
    let (_, updates) =
        request("POST", "/v1/queries/q?tag=role=db&timeout=40s", "?", node).open(api.address);
    let data =
        |line: std::io::Result<String>| line.ok()?.strip_prefix("data: ")?.parse::<Value>().ok();
    let mut queries = queries.lines().filter_map(data);
    let reply = format!("/v1/replies/{}", queries.next().expect("a query")["id"]);
    send(204, "POST", &reply, "!");
    send(404, "POST", &reply, "!");
    let answer = updates.lines().filter_map(data).nth(1);
    assert_eq!(
        answer,
        Some(json!({"event": "answer", "node": node.name, "payload": "!"}))
    );
    send(200, "POST", "/v1/queries/ping", "");
}

#[test]
fn bad_requests_and_weak_tokens_are_refused() {
    let node = Fleet::new().start(1);
    let (api, large) = (Api::of(&node), "x".repeat((64 << 10) + 1));
    for (status, kind, method, path, body) in [
        (404, "no-such-key", "GET", "/v1/kv/absent", ""),
        (413, "too-large", "PUT", "/v1/kv/key", &*large),
        (400, "malformed", "PUT", "/v1/kv/a%0Ab", ""),
        (400, "malformed", "PUT", "/v1/kv/key?owner=x", ""),
        (400, "malformed", "POST", "/v1/queries/q?tags=a=b", ""),
        (400, "malformed", "POST", "/v1/queries/q?timeout=0s", ""),
        (
            400,
            "malformed",
            "POST",
            "/v1/tags",
            r#"{"set": {"": "x"}}"#,
        ),
        (400, "malformed", "GET", "/v1/owners/key?count=0", ""),
        (
            400,
            "malformed",
            "GET",
            "/v1/owners/k?prefer_local_zone=a",
            "",
        ),
        (400, "malformed", "GET", "/v1/events?filter=call:x", ""),
        (404, "not-running", "POST", "/v1/calls/nobody/ping", ""),
    ] {
        api.expect_problem(status, kind, &request(method, path, body, &node));
    }
    for method in ["PUT", "DELETE"] {
        let mut write = Request::post("/v1/kv/key", "");
        write.method = method.into();
        api.expect_problem(401, "missing-token", &write);
        api.expect_problem(
            403,
            "read-only-token",
            &write.token(&node.http_read_token()),
        );
    }
    api.expect_problem(403, "read-only-token", &api.get("/v1/events?reply=true"));
}
