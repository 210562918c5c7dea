//! Limits on bodies, headers, connections and streams.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;

use convoke_tests::http::{Request, exchange};
use convoke_tests::{Fleet, TIMEOUT};
use rustix::process::{Resource, getrlimit, setrlimit};

use super::contract::Api;
use super::{trusting, wait_for};

const BODY_BYTES_MAX: usize = 65_536;
pub(super) const CONNECTIONS_MAX: usize = 256;
/// With a limit of 2,048 open files.
const STREAMS_MAX: usize = 64;

#[test]
fn oversize_requests_are_refused_with_the_limit() {
    let node = Fleet::new().start(1);
    let (api, token) = (Api::of(&node), node.http_token());
    let post = |path: &str, bytes| Request::post(path, " ".repeat(bytes)).token(&token);
    api.expect(409, &post("/v1/cluster/leave", BODY_BYTES_MAX));
    for path in api.paths("post") {
        let limit = match path.as_str() {
            "/v1/kv" => 4 << 20,
            call if call.starts_with("/v1/calls/") => 1 << 20,
            _ => BODY_BYTES_MAX,
        };
        let refusal = api.expect_problem(413, "too-large", &post(&path, limit + 1));
        let names_limit = refusal.body.contains(&format!("{limit} bytes"));
        assert!(names_limit, "{refusal:?}");
    }
    let head = format!("POST /v1/stop HTTP/1.1\r\nAuthorization: Bearer {token}\r\n");
    let filler = "x".repeat(0x10001);
    for (rest, status) in [
        ("Content-Length: 9999999999\r\n\r\n".to_owned(), 413),
        (
            format!("Transfer-Encoding: chunked\r\n\r\n10001\r\n{filler}\r\n"),
            413,
        ),
        (format!("X-Filler: {filler}\r\n\r\n"), 431),
    ] {
        assert_eq!(
            exchange(api.address, &format!("{head}{rest}")).0.status,
            status
        );
    }
}

#[test]
fn the_request_line_and_headers_may_take_32_kib_and_100_fields() {
    let node = trusting(Fleet::new().launch(1)).start();
    let status = |head: &str| exchange(node.http_address(), head).0.status;
    for (bytes, expected) in [(32_768, 200), (32_769, 431), (40_000, 431), (60_000, 431)] {
        for template in [
            "GET /v1/node HTTP/1.0\r\nHost: localhost\r\nX-Filler: *\r\n\r\n",
            "GET /v1/node?* HTTP/1.0\r\nHost: localhost\r\n\r\n",
        ] {
            let head = template.replace('*', &"x".repeat(bytes + 1 - template.len()));
            // A query string within the limit is read, and refused as unknown.
            let is_unknown = expected == 200 && template.contains('?');
            let expected = if is_unknown { 400 } else { expected };
            assert_eq!(status(&head), expected, "{bytes} bytes in {template}");
        }
    }
    for (fields, expected) in [(100, 200), (101, 431)] {
        let filler = "X-Filler: x\r\n".repeat(fields - 1);
        let head = format!("GET /v1/node HTTP/1.0\r\nHost: localhost\r\n{filler}\r\n");
        assert_eq!(status(&head), expected, "{fields} fields");
    }
}

#[test]
fn slow_clients_are_disconnected() {
    let node = trusting(Fleet::new().launch(1)).start();
    let (address, unfinished) = (
        node.http_address(),
        "GET /v1/node HTTP/1.1\r\nHost: localhost\r\n",
    );
    let mut silent = TcpStream::connect(address).unwrap();
    let (response, _) = exchange(address, &format!("{unfinished}Content-Length: 1\r\n\r\n"));
    assert_eq!(response.status, 408);
    silent.set_read_timeout(Some(TIMEOUT)).unwrap();
    assert_eq!(silent.read(&mut [0]).unwrap(), 0);
}

#[test]
fn idle_clients_lock_out_neither_the_operator_nor_the_probes() {
    let node = trusting(Fleet::new().launch(1)).start();
    let (api, token) = (Api::of(&node), node.http_token());
    node.limit_descriptors(2048);
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).unwrap();

    let events = Request::get("/v1/events");
    let mut streams: Vec<_> = (0..STREAMS_MAX).map(|_| events.open(api.address)).collect();
    api.expect_problem(429, "too-many-streams", &events);
    let without_body = "GET /v1/node HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n";
    let stalled = [
        "",
        "GET /v1/sta",
        "GET /v1/none HTTP/1.1\r\n\r\n",
        without_body,
    ]
    .into_iter()
    .cycle()
    .take(1200)
    .map(|text| {
        let mut stream = TcpStream::connect(api.address).unwrap();
        stream.write_all(text.as_bytes()).unwrap();
        stream
    });
    let stalled: Vec<_> = stalled.collect();
    let socket = node.data_dir().join("control.sock");
    let _local: Vec<_> = (0..CONNECTIONS_MAX + 10)
        .map(|_| UnixStream::connect(&socket).unwrap())
        .collect();

    api.expect(409, &Request::post("/v1/cluster/leave", "").token(&token));
    for path in ["/livez", "/readyz", "/metrics"] {
        // The retry only waits out a 503. A locked-out connection fails the test at once.
        wait_for(&200, || api.send(&Request::get(path)).status);
    }
    assert_eq!(events.clone().token(&token).open(api.address).0.status, 200);
    node.convoke(&["members"]).expect_code(0);
    assert!(stalled.iter().filter(|stream| is_open(stream)).count() <= CONNECTIONS_MAX);
    assert!(streams.iter().all(|(_, stream)| is_open(stream.get_ref())));

    streams.pop();
    wait_for(&200, || events.open(api.address).0.status);
}

#[test]
fn clients_cannot_use_up_a_low_limit_on_open_files() {
    let launch = trusting(Fleet::new().launch(1));
    let node = launch.args(&["--handler", "call:echo=echo hi"]).start();
    let (api, socket) = (Api::of(&node), node.data_dir().join("control.sock"));
    node.limit_descriptors(128);
    let request = b"GET /v1/kv-watch HTTP/1.1\r\nHost: localhost\r\n\r\n";
    let clients = (0..150).map(|_| {
        let mut local = UnixStream::connect(&socket).unwrap();
        let mut tcp = TcpStream::connect(api.address).unwrap();
        // The node may already have evicted either connection.
        let _ = (local.write_all(request), tcp.write_all(request));
        (local, tcp)
    });
    let _clients: Vec<_> = clients.collect();
    wait_for(&200, || api.send(&Request::get("/livez")).status);
    node.convoke(&["health", "--live", "--wait", "1m"])
        .expect_code(0);
    node.convoke(&["tags", "set", "a=b"]).expect_code(0);
    node.convoke(&["call", &node.name, "echo", "--timeout", "30s"])
        .expect_code(0);
    assert!(!node.log().contains("open files"), "{}", node.log());
}

#[test]
fn probes_answer_while_other_clients_hold_every_descriptor() {
    let fleet = Fleet::new();
    let dns = (fleet.address(1), 8601);
    let node = fleet
        .launch(1)
        .env("CONVOKE_DNS_LISTEN", dns.0.to_string())
        .start();
    let (api, token) = (Api::of(&node), node.http_read_token());
    let limit = node.descriptors() + 8;
    node.limit_descriptors(limit);
    let _clients = Vec::from_iter((0..100).map(|_| TcpStream::connect(dns).unwrap()));
    wait_for(&true, || node.descriptors() >= limit);
    for _ in 0..3 {
        // The retry only waits out a 503. A locked-out connection fails the test at once.
        wait_for(&200, || api.send(&Request::get("/livez")).status);
        api.expect(200, &Request::get("/v1/node").token(&token));
        node.convoke(&["health", "--live", "--wait", "1m"])
            .expect_code(0);
    }
    node.wait_for_log(&["cannot accept HTTP connections", "open files"]);
}

pub(super) fn is_open(mut stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).expect("a valid socket");
    stream
        .read_to_end(&mut Vec::new())
        .is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}
