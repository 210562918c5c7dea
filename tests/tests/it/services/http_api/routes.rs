//! What the routes return.

use std::io::BufRead as _;

use convoke_tests::http::Request;
use convoke_tests::{Fleet, Node};
use serde_json::{Value, json};

use super::contract::{Api, list};
use super::wait_for;

#[test]
fn every_documented_operation_succeeds_and_matches_its_schema() {
    let fleet = Fleet::new();
    let mut other = fleet.start(2);
    let mut node = fleet
        .launch(1)
        .args(&["--seed", &fleet.name(1), "--tag", "zone=a"])
        .start();
    let (api, token) = (Api::of(&node), node.http_token());
    let post = |path, body: &Value| Request::post(path, body).token(&token);
    let target = json!({"node": other.name});

    api.expect(
        200,
        &post("/v1/cluster/discovery", &json!({"action": "run"})),
    );
    api.expect(200, &post("/v1/cluster/join", &target));
    api.expect(409, &post("/v1/cluster/join", &target));
    api.expect(200, &post("/v1/diagnose", &target));
    let measure = post("/v1/cluster/measure?markers=1", &Value::Null);
    api.expect(200, &measure);
    api.expect(202, &post("/v1/secret/rotate", &json!({})));
    wait_for(&false, || {
        api.send(&api.get("/v1/secret/rotation")).json()["state"] == "running"
    });
    super::services::exercise(&api, &node);
    super::elections::exercise(&api, &node);
    let hold = post("/v1/holds", &json!({"tags": {"held": "yes"}}));
    api.expect(200, &hold);
    let mut events = hold.open(api.address).1.lines().map_while(Result::ok);
    let opened = events.find_map(|line| line.strip_prefix("data: ")?.parse::<Value>().ok());
    let path = format!("/v1/holds/{}", opened.unwrap()["id"].as_str().unwrap());
    let update = Request::post(&path, json!({"active": true})).token(&token);
    api.expect(204, &update);
    let end = Request::new(&format!("DELETE {path}"), "").token(&token);
    api.expect(204, &end);
    assert!(events.any(|line| line.contains("the client ended the hold")));
    api.expect_problem(404, "no-such-hold", &end);
    let maintenance = |body| post("/v1/maintenance", &body);
    api.expect(
        200,
        &maintenance(json!({"enabled": true, "reason": "disk"})),
    );
    let status = api.expect(200, &api.get("/v1/status"));
    assert_eq!(status.json()["maintenance"]["reason"], "disk");
    api.expect(
        400,
        &maintenance(json!({"enabled": false, "reason": "disk"})),
    );
    api.expect(200, &maintenance(json!({"enabled": false})));
    let of_members = |body| post("/v1/cluster/maintenance", &body);
    let nodes = json!([other.name, "nobody@h", other.name]);
    let enabled = api.expect(
        200,
        &of_members(json!({"enabled": true, "reason": "disk", "nodes": nodes})),
    );
    assert_eq!(enabled.json()[0]["state"]["maintenance"]["reason"], "disk");
    assert_eq!(enabled.json()[1]["problem"]["status"], 404);
    assert_eq!(enabled.json().as_array().map(Vec::len), Some(2));
    api.expect(200, &of_members(json!({"enabled": false, "nodes": nodes})));
    api.expect(400, &of_members(json!({"enabled": true})));
    api.expect(
        400,
        &of_members(json!({"enabled": true, "nodes": nodes, "tags": ["a=b"]})),
    );
    api.expect_problem(
        404,
        "no-such-member",
        &of_members(json!({"enabled": true, "tags": ["no=body"]})),
    );
    let may_stop = |nodes| post("/v1/cluster/safe-to-stop", &json!({"nodes": nodes}));
    // A named member may lose power, which two do not survive.
    api.expect_problem(503, "unsafe-to-stop", &may_stop(json!([other.name])));
    let third = fleet.start(3);
    third.join(&node.name);
    wait_for(&200, || api.send(&may_stop(json!([other.name]))).status);
    api.expect_problem(
        503,
        "unsafe-to-stop",
        &may_stop(json!([node.name, other.name])),
    );
    api.expect(400, &may_stop(json!([])));
    third.convoke(&["cluster", "leave"]).expect_code(0);
    wait_for(&2, || node.view().cluster.voting.voters);
    for path in api.paths("get") {
        let path = path.replace("{name}", &other.name).replace("{key}", "key");
        let path = path.replace("{election}", "held");
        let request = api.get(&path).header("Last-Event-ID", "0");
        wait_for(&200, || api.send(&request).status);
    }
    api.expect(200, &post("/v1/cluster/leave", &Value::Null));

    node.join(&other.name);
    wait_for(&2, || node.view().cluster.voting.voters);
    other.kill();
    node.wait_for_state(&other.name, "failed");
    wait_for(&503, || api.send(&api.get("/readyz")).status);
    api.expect(200, &api.get("/v1/status"));
    api.expect(200, &api.get(&format!("/v1/members/{}/why", other.name)));
    api.expect(200, &post("/v1/cluster/force-leave", &target));
    let names = json!({"nodes": [node.name, "nobody@h"]});
    api.expect(200, &post("/v1/cluster/removals", &names));
    // The `missed` of the leave has no number of its own.
    let (missed, numbered): (Vec<_>, Vec<_>) = node
        .events()
        .into_iter()
        .partition(|event| event.event == "missed");
    assert_eq!(missed.len(), 1);
    for event in &numbered {
        let expected = if missed[0].seq == event.seq - 1 {
            &missed[0]
        } else {
            event
        };
        let last = (event.seq - 1).to_string();
        let next = api.expect(200, &api.get("/v1/events").header("Last-Event-ID", &last));
        assert_eq!(next.json()["event"], expected.event);
    }
    api.expect(202, &post("/v1/stop", &Value::Null));
    assert_eq!(node.wait_until_ended(), Some(0));
    let documented = ["get", "post"].iter().flat_map(|method| api.paths(method));
    assert_eq!(api.covered.take(), documented.collect());
}

#[test]
fn bad_requests_get_problem_details() {
    let node = Fleet::new().start(1);
    let api = Api::of(&node);
    let many = "name=a&".repeat(33);
    for query in [
        "state=dead",
        "tag=zone",
        "name=",
        "limit=0",
        "after=a@b@c",
        "forgotten=1",
        "forgotten=true&state=left",
        "status=failed",
        "limit=1&limit=2",
        &many,
    ] {
        api.expect_problem(400, "malformed", &api.get(&format!("/v1/members?{query}")));
    }
    for (path, status) in [
        ("/v1/members/%ff", 400),
        ("/v1/members/nobody", 404),
        ("/v1/none", 404),
        ("/v1/stop", 405),
    ] {
        api.expect(status, &api.get(path));
    }
    for body in ["", "{", r#"{"node":1}"#, r#"{"node":"a@b@c"}"#] {
        let join = Request::post("/v1/cluster/join", body).token(&node.http_token());
        api.expect_problem(400, "malformed", &join);
    }
}

#[test]
fn every_route_refuses_what_it_would_ignore() {
    let node = Fleet::new().start(1);
    let (api, token) = (Api::of(&node), node.http_token());
    node.convoke(&["kv", "put", "key", "first"]).expect_code(0);
    let refuses = |request: Request, named: &str| {
        let refusal = api.expect_problem(400, "malformed", &request.token(&token));
        assert!(refusal.body.contains(named), "{refusal:?}");
    };
    for method in ["get", "post", "put", "delete"] {
        for path in api.paths(method) {
            let line = format!("{} {}", method.to_uppercase(), path.replace("{key}", "key"));
            refuses(Request::new(&format!("{line}?unheard=1"), ""), "unheard");
            let mut conditions = vec!["if-match", "if-unmodified-since"];
            conditions.extend((method != "get").then_some("if-none-match"));
            for condition in conditions {
                refuses(Request::new(&line, "").header(condition, "*"), condition);
            }
        }
    }
    for line in [
        "GET /v1/members",
        "POST /v1/stop",
        "POST /v1/cluster/leave",
        "DELETE /v1/kv/key",
    ] {
        refuses(Request::new(line, json!({"node": "other@h"})), "no body");
    }
    for (name, value) in [
        ("content-range", "bytes 3-5/6"),
        ("content-encoding", "gzip"),
    ] {
        refuses(
            Request::new("PUT /v1/kv/key", "new").header(name, value),
            name,
        );
    }
    let cached = api.get("/v1/kv/key").header("If-None-Match", "\"1\"");
    assert_eq!(api.expect(200, &cached).body, "first");
}

#[test]
fn members_are_filtered_and_paged() {
    let fleet = Fleet::new();
    let mut nodes = [(1, "zone=a"), (2, "zone=b"), (3, "zone=a")]
        .map(|(n, tag)| fleet.launch(n).args(&["--tag", tag]).start());
    join(&nodes);
    nodes[2].terminate();
    nodes[0].wait_for_state(&nodes[2].name, "left");
    let api = Api::of(&nodes[0]);
    let get = |path: &str| api.expect(200, &api.get(path));
    let numbers = |members: Value| -> Vec<u8> {
        let number = |member: &Value| (1..=3).find(|&n| member["name"] == fleet.name(n)).unwrap();
        list(&members).iter().map(number).collect()
    };
    for (query, expected) in [
        ("", &[1, 2, 3][..]),
        ("state=left", &[3]),
        ("state=alive&state=suspect", &[1, 2]),
        ("tag=zone%3Da&state=alive", &[1]),
        ("tag=zone=a&tag=zone=b", &[]),
        ("name=convoke1&name=conv*2@*", &[1, 2]),
        ("forgotten=true", &[]),
    ] {
        assert_eq!(
            numbers(get(&format!("/v1/members?{query}")).json()),
            expected,
            "{query}"
        );
    }
    for (query, expected) in [
        ("limit=1", vec![[1], [2], [3]]),
        ("tag=zone=a&limit=1", vec![[1]]),
        ("tag=zone=a&state=alive&state=left&limit=1", vec![[1], [3]]),
    ] {
        let mut next = Some(format!("/v1/members?{query}"));
        for members in &expected {
            let page = get(&next.unwrap());
            assert_eq!(numbers(page.json()), members);
            assert_eq!(
                page.header("x-total-count").unwrap().parse(),
                Ok(expected.len())
            );
            next = page
                .header("link")
                .map(|link| link.split(['<', '>']).nth(1).unwrap().into());
        }
        assert_eq!(next, None);
    }
    let listed = nodes[0].convoke(&[
        "members",
        "--json",
        "--name",
        "*e2",
        "--name",
        "convoke3",
        "--tag",
        "zone=a",
        "--state",
        "alive,left",
    ]);
    assert_eq!(numbers(listed.stdout.parse().unwrap()), [3]);
}

#[test]
fn targets_follow_each_members_real_address() {
    let fleet = Fleet::new();
    let mut nodes = [(1, "127.0.0.1:0"), (2, "127.0.0.1:0"), (3, "off")].map(|(n, listen)| {
        fleet
            .launch(n)
            .args(&["--http-listen", listen, "--tag", "rack.id=7"])
            .start()
    });
    join(&nodes);
    let api = Api::of(&nodes[0]);
    let groups = || api.expect(200, &api.get("/v1/targets")).json();
    let targets = || {
        list(&groups())
            .iter()
            .map(|group| group["targets"][0].clone())
            .collect::<Value>()
    };
    let both = json!([api.address, nodes[1].http_address()]);
    wait_for(&both, targets);
    assert_eq!(groups()[1]["labels"]["__meta_convoke_node"], nodes[1].name);
    assert_eq!(groups()[1]["labels"]["__meta_convoke_tag_rack_id"], "7");
    let members = api.expect(200, &api.get("/v1/members")).json();
    assert_eq!(members[1]["tags"], json!({"rack.id": "7"}));

    nodes[1].kill();
    wait_for(&json!("failed"), || {
        groups()[1]["labels"]["__meta_convoke_state"].take()
    });
    assert_eq!(targets(), both);
    nodes[1].restart_as(|launch| {
        launch
            .env("CONVOKE_HTTP_ADVERTISE", "192.0.2.7:80")
            .args(&["--seed", &fleet.name(1)])
    });
    wait_for(&json!([api.address, "192.0.2.7:80"]), targets);
    Node::wait_until_one(&nodes.each_ref());
    nodes[1].terminate();
    wait_for(&json!([api.address]), targets);
}

fn join(nodes: &[Node]) {
    for node in &nodes[1..] {
        node.join(&nodes[0].name);
    }
    Node::wait_until_voters(nodes);
}
