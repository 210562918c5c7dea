//! The routes of elections, against the OpenAPI document.

use std::io::BufRead as _;

use convoke_tests::{Fleet, Node};
use serde_json::Value;

use super::contract::Api;
use super::services::request;

/// Calls every route that changes something, and leaves the election `held` with a leader.
pub(super) fn exercise(api: &Api, node: &Node) {
    let post = |path: &str| request("POST", &format!("/v1/elections/{path}"), "", node);
    let floor = request("POST", "/v1/elections-floor?token=1", "", node);
    assert!(api.expect(200, &floor).json()["floor"].as_u64() >= Some(1));
    let (_, stream) = post("held/campaign?lease=60s").open(api.address);
    let mut lines = stream.lines().map_while(Result::ok);
    let elected = lines.find_map(|line| {
        let event = line.strip_prefix("data: ")?.parse::<Value>().ok()?;
        Some((event["token"].as_u64()?, event["id"].as_str()?.to_owned()))
    });
    let (token, id) = elected.expect("the node is elected");
    api.expect(200, &post(&format!("held/renew?token={token}&id={id}")));
    assert_eq!(
        api.expect(200, &post("held/campaign")).json()["event"],
        "waiting"
    );
    api.expect(204, &post("held/resign?token=1&id=0"));
    assert_eq!(
        api.expect(200, &api.get("/v1/elections/held")).json()["token"],
        token
    );
}

#[test]
fn bad_requests_are_refused() {
    let node = Fleet::new()
        .launch(1)
        .env("CONVOKE_CLUSTER_EXPECT", "1")
        .start();
    let api = Api::of(&node);
    for (status, kind, method, path) in [
        (404, "no-leader", "GET", "job"),
        (400, "malformed", "GET", "Job"),
        (400, "malformed", "POST", "a%0Ab/campaign"),
        (400, "malformed", "POST", "job/campaign?lease=0"),
        (400, "malformed", "POST", "job/campaign?ttl=5s"),
        (400, "malformed", "POST", "job/renew"),
        (400, "malformed", "POST", "job/resign?token=-1"),
        (400, "malformed", "POST", "job/renew?token=1"),
        (409, "not-leader", "POST", "job/renew?token=1&id=0"),
        (409, "not-leader", "POST", "job/resign?token=1"),
    ] {
        api.expect_problem(
            status,
            kind,
            &request(method, &format!("/v1/elections/{path}"), "", &node),
        );
    }
    for query in ["", "?token=-1", "?token=9007199254740992"] {
        let floor = request("POST", &format!("/v1/elections-floor{query}"), "", &node);
        api.expect_problem(400, "malformed", &floor);
    }
}
