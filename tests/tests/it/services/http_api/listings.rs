//! Listings of keys: paged, streamed, and bounded in memory.

use std::io::{Read as _, Write as _, read_to_string};
use std::os::unix::net::UnixStream;

use convoke_tests::{Fleet, Node, eventually};
use serde_json::{Value, json};

use super::contract::{Api, list};
use super::services::request;

/// With values of 65,000 bytes, this many keys almost reach the default size limit of the state.
const KEYS: usize = 250;

/// Sets `k000` and the following keys to 65,000 bytes each.
fn fill(node: &Node) {
    let (address, value) = (node.http_address(), "x".repeat(65_000));
    for key in 0..KEYS {
        let put = request("PUT", &format!("/v1/kv/k{key:03}"), &value, node);
        assert_eq!(put.send(address).status, 200);
    }
}

#[test]
fn pages_cover_every_entry_once() {
    let node = Fleet::new().start(1);
    let api = Api::of(&node);
    for key in [
        "a",
        "b%20%26%C3%A9",
        "b%20%26%C3%A9?owned=true",
        "c?owned=true",
        "d",
    ] {
        api.expect(200, &request("PUT", &format!("/v1/kv/{key}"), "v", &node));
    }
    let get = |path: &str| api.expect(200, &api.get(path));
    let all = get("/v1/kv");
    assert_eq!(
        all.header("content-length"),
        Some(&*all.body.len().to_string())
    );
    let all = all.json();
    for limit in 1..=6 {
        let (mut next, mut found) = (Some(format!("/v1/kv?limit={limit}")), Vec::new());
        while let Some(path) = next {
            let page = get(&path);
            assert_eq!(page.header("x-total-count"), Some("5"));
            assert_eq!(list(&page.json()).len(), limit.min(5 - found.len()));
            found.extend_from_slice(list(&page.json()));
            next = (page.header("link")).map(|link| link.split(['<', '>']).nth(1).unwrap().into());
        }
        assert_eq!(found, list(&all));
    }
    assert_eq!(
        get("/v1/kv?after=b%20%26%C3%A9").json(),
        json!([all[3], all[4]])
    );
    assert_eq!(
        get(&format!("/v1/kv?owner={}&after=c", node.name)).json(),
        json!([])
    );
    for query in [
        "limit=0",
        "limit=x",
        "after_owner=",
        "after=a&after_owner=@",
    ] {
        api.expect_problem(400, "malformed", &api.get(&format!("/v1/kv?{query}")));
    }
}

#[test]
fn a_listing_continues_in_the_current_state_when_its_entries_are_overwritten() {
    let node = Fleet::new().start(1);
    fill(&node);
    let mut socket = UnixStream::connect(node.data_dir().join("control.sock")).unwrap();
    write!(socket, "GET /v1/kv?limit={} HTTP/1.0\r\n\r\n", KEYS - 1).unwrap();
    socket.read_exact(&mut [0]).unwrap();
    for (method, key, body) in [
        ("PUT", "k000", "new"),
        ("DELETE", "k100", ""),
        ("PUT", "k200", "new"),
    ] {
        let write = request(method, &format!("/v1/kv/{key}"), body, &node);
        assert_eq!(write.send(node.http_address()).status, 200);
    }
    let response = read_to_string(socket).unwrap();
    let entries: Value = response.split_once("\r\n\r\n").unwrap().1.parse().unwrap();
    let keys = list(&entries)
        .iter()
        .map(|entry| entry["key"].as_str().unwrap());
    let expected = (0..KEYS - 1)
        .filter(|key| *key != 100)
        .map(|key| format!("k{key:03}"));
    assert_eq!(Vec::from_iter(keys), Vec::from_iter(expected));
    assert_eq!(entries[199]["value"], "new");
}

#[test]
fn unread_listings_hold_little_memory_and_are_closed() {
    let node = Fleet::new().start(1);
    fill(&node);
    let api = Api::of(&node);
    let (address, before) = (api.address, node.resident());
    let mut local = UnixStream::connect(node.data_dir().join("control.sock")).unwrap();
    write!(local, "GET /v1/kv HTTP/1.0\r\n\r\n").unwrap();
    let paths = ["/v1/kv", "/v1/kv-watch"].repeat(24);
    let mut unread = Vec::from_iter(paths.iter().map(|path| api.get(path).open(address)));
    assert!(unread.iter().all(|(response, _)| response.status == 200));
    let grown = node.resident().saturating_sub(before);
    assert!(grown < 32 << 20, "{grown} bytes");

    let listed = node.convoke(&["kv", "list", "--json"]);
    let entries: Value = listed.expect_code(0).stdout.parse().unwrap();
    assert_eq!(list(&entries).len(), KEYS);
    eventually("the listings are closed", || {
        let closed = node.log().matches("stopped reading").count();
        (closed == 25).ok_or(format!("{closed} are"))
    });
    for rest in [
        read_to_string(local),
        read_to_string(unread.swap_remove(0).1),
    ] {
        assert!(!rest.unwrap().ends_with(']'));
    }
}

#[test]
fn too_many_unread_responses_are_refused_for_their_role_only() {
    let launch = Fleet::new().launch(1);
    let node = launch
        .args(&["--set", "kv.value_bytes_max=1048576"])
        .start();
    let (api, value) = (Api::of(&node), "x".repeat(1 << 20));
    for key in 0..12 {
        api.expect(
            200,
            &request("PUT", &format!("/v1/kv/{key}"), &value, &node),
        );
    }
    let unread = (0..32).map(|_| api.get("/v1/kv").open(api.address));
    let unread: Vec<_> = unread
        .take_while(|(response, _)| response.status == 200)
        .collect();
    let refusal = api.expect_problem(429, "too-many-responses", &api.get("/v1/kv"));
    assert!(refusal.body.contains("32 MiB"), "{refusal:?}");
    api.expect(200, &api.get("/v1/status"));
    api.expect(200, &request("GET", "/v1/kv?limit=2", "", &node));
    drop(unread);
    super::wait_for(&200, || api.get("/v1/kv").open(api.address).0.status);
    // Each response returns its share of the budget.
    for _ in 0..40 {
        assert_eq!(
            api.get("/v1/kv/0").send(api.address).body.len(),
            value.len()
        );
    }
}
