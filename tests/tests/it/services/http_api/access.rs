//! Tokens, `Host` and `Origin`.

use std::fs;
use std::io::{BufRead as _, Read as _};
use std::os::unix::fs::PermissionsExt as _;

use convoke_tests::http::Request;
use convoke_tests::server::Authority;
use convoke_tests::{Fleet, Network, curl, run};

use super::contract::Api;
use super::{trusting, wait_for};
use crate::services::elections::Process;
use crate::services::output;

const FIRST: &str = "first-0123456789abcdef";
const SECOND: &str = "second-0123456789abcdef";

#[test]
fn every_post_needs_the_operator_token() {
    let node = Fleet::new().start(1);
    let (api, token) = (Api::of(&node), node.http_token());
    for path in api.paths("post") {
        let post = || Request::post(&path, "{}");
        let refusal = api.expect_problem(401, "missing-token", &post());
        assert!(
            refusal
                .header("www-authenticate")
                .unwrap()
                .starts_with("Bearer")
        );
        for wrong in ["", FIRST, &token[..32], &format!("{token}0")] {
            api.expect_problem(401, "wrong-token", &post().token(wrong));
        }
        api.expect_problem(
            403,
            "read-only-token",
            &post().token(&node.http_read_token()),
        );
    }
    for (scheme, status) in [("Basic", 401), ("bearer", 409)] {
        let leave = Request::post("/v1/cluster/leave", "");
        api.expect(
            status,
            &leave.header("Authorization", &format!("{scheme} {token}")),
        );
    }
}

#[test]
fn by_default_every_get_but_the_probes_needs_a_token_and_any_will_do() {
    let node = Fleet::new().start(1);
    let api = Api::of(&node);
    for path in api.paths("get") {
        let request = Request::get(&path.replace("{name}", &node.name));
        if path == "/livez" || path == "/readyz" {
            wait_for(&200, || api.send(&request).status);
            continue;
        }
        api.expect_problem(401, "missing-token", &request);
        for token in [
            node.http_read_token(),
            node.http_service_token(),
            node.http_token(),
        ] {
            let (response, _) = request.clone().token(&token).open(api.address);
            assert!(
                ![401, 403].contains(&response.status),
                "{path}: {response:?}"
            );
        }
    }
}

#[test]
fn a_failed_probe_gives_its_reason_only_to_a_reader() {
    let fleet = Fleet::new();
    let (own, absent) = (fleet.name(1), fleet.name(2));
    let node = fleet
        .launch(1)
        .args(&["--seed", &own, "--seed", &absent])
        .start();
    let (api, address) = (Api::of(&node), fleet.address(2).to_string());
    let names_the_seed = |request: &Request| {
        let refusal = api.expect_problem(503, "not-ready", request);
        refusal.body.contains(&address)
    };
    wait_for(&true, || names_the_seed(&api.get("/readyz")));
    assert!(!names_the_seed(&Request::get("/readyz")));
    assert!(!names_the_seed(&Request::get("/readyz").token(FIRST)));
    node.convoke(&["health"])
        .expect_code(1)
        .expect_complaint(&[&address]);
}

#[test]
fn the_dashboards_link_has_a_token_that_works() {
    let fleet = Fleet::new();
    let (file, token) = (fleet.folder().join("token"), "0123456789+&#%=abcdef");
    fs::write(&file, token).unwrap();
    let launch = fleet
        .launch(1)
        .env("CONVOKE_HTTP_TOKEN_FILE", file.to_str().unwrap());
    let node = launch.start();
    let url = format!("http://{}", node.http_address());
    let link = node.convoke(&["dashboard"]).expect_code(0).stdout.clone();
    assert_eq!(
        link,
        format!("{url}/#token=0123456789%2B%26%23%25%3Dabcdef\n")
    );

    let remote = |token| {
        run(fleet
            .command(&["dashboard", "--url", &url])
            .env("CONVOKE_TOKEN", token))
    };
    let link = remote(node.http_read_token()).expect_code(0).stdout.clone();
    assert_eq!(link.trim_end(), node.dashboard_link());
    assert_eq!(remote(FIRST.into()).expect_code(1).stdout, "");

    let authority = Authority::new();
    let issued = authority.issue("node", Some(fleet.address(3).into()));
    let launch = fleet.launch(3).with_https(&issued);
    let https = launch.args(&["--http-listen", "0.0.0.0:0"]).start();
    let link = https.convoke(&["dashboard"]).stdout;
    assert!(
        link.starts_with(&format!("https://{}:", fleet.address(3))),
        "{link}"
    );

    let without = fleet.launch(2).args(&["--http-listen", "off"]).start();
    without
        .convoke(&["dashboard"])
        .expect_code(1)
        .expect_complaint(&["http.listen"]);
}

#[test]
fn every_get_but_the_probes_is_guarded_although_loopback_is_trusted() {
    let node = trusting(Fleet::new().launch(1)).start();
    let api = Api::of(&node);
    for path in api.paths("get") {
        for (name, value, status, kind) in [
            ("Host", "other.example", 403, "foreign-host"),
            ("Origin", "http://other.example", 403, "foreign-origin"),
            ("X-Forwarded-For", "192.0.2.1", 401, "missing-token"),
            ("Authorization", "Bearer wrong", 401, "wrong-token"),
        ] {
            let request = Request::get(&path.replace("{name}", &node.name)).header(name, value);
            if path == "/livez" || path == "/readyz" {
                wait_for(&200, || api.send(&request).status);
            } else {
                api.expect_problem(status, kind, &request);
            }
        }
    }
}

/// Istio's sidecar connects from 127.0.0.6 to the pod's address. Linkerd's used to connect from
/// 127.0.0.1 to 127.0.0.1.
#[test]
fn a_sidecar_does_not_make_a_remote_request_local() {
    let (network, pod) = (Network::new(1), Network::address(1).to_string());
    let mut node = trusting(network.launch(1))
        .env("CONVOKE_HTTP_LISTEN", "[::]:18083")
        .start();
    let reads = |source: &str, destination: &str, more: &[&str]| {
        let url = format!("http://{destination}:18083/v1/members");
        let answer = curl(
            network.host(1),
            &[&["--interface", source, &url], more].concat(),
        );
        let refusal = answer.err();
        assert!(
            refusal.iter().all(|it| it.contains("missing-token")),
            "{refusal:?}"
        );
        refusal.is_none()
    };
    assert!(reads("127.0.0.1", "127.0.0.1", &[]) && reads("::1", "[::1]", &[]));
    for source in ["127.0.0.6", "127.0.0.1", &pod] {
        assert!(!reads(source, &pod, &[]), "{source}");
    }
    assert!(!reads("::1", &format!("[{}]", Network::address_v6(1)), &[]));
    for header in [
        "X-Forwarded-Proto: http",
        "X-Forwarded-Host: a",
        "Via: 1.1 a",
    ] {
        assert!(
            !reads("127.0.0.1", "127.0.0.1", &["-H", header]),
            "{header}"
        );
    }

    node.terminate();
    node.restart_as(|launch| launch.env("CONVOKE_HTTP_TRUST_LOOPBACK", "false"));
    assert!(!reads("127.0.0.1", "127.0.0.1", &[]));
    let token = node.http_read_token();
    assert!(reads("127.0.0.6", &pod, &["--oauth2-bearer", &token]));
    curl(network.host(1), &["http://127.0.0.1:18083/livez"]).unwrap();
}

#[test]
fn only_trusted_hosts_and_origins_are_accepted() {
    let node = trusting(Fleet::new().launch(1))
        .env("CONVOKE_HTTP_ALLOWED_HOSTS", "proxy.example")
        .start();
    let (api, token) = (Api::of(&node), node.http_read_token());
    for (host, status) in [
        ("localhost:8080", 200),
        ("[::1]:1", 200),
        ("Proxy.Example.", 200),
        ("localhost.other.example", 403),
        ("127.0.0.1.other.example", 403),
        ("sub.proxy.example", 403),
        ("", 403),
    ] {
        let request = Request::get("/metrics").header("Host", host);
        api.expect(status, &request);
        api.expect(200, &request.token(&token));
    }
    for (origin, status) in [
        (format!("http://{}", api.address).as_str(), 409),
        ("https://proxy.example", 409),
        ("http://127.0.0.1:1", 403),
        ("https://proxy.example.other.example", 403),
        ("null", 403),
    ] {
        let leave = Request::post("/v1/cluster/leave", "").token(&node.http_token());
        let leave = leave.header("Origin", origin);
        api.expect(status, &leave);
        api.expect(409, &leave.header("X-Convoke-Dashboard", "1"));
    }
    // A page of another origin can send `X-Convoke-Dashboard` only if this CORS preflight succeeds.
    let mut preflight = Request::get("/v1/cluster/leave")
        .header("Origin", "http://other.example")
        .header("Access-Control-Request-Headers", "x-convoke-dashboard");
    preflight.method = "OPTIONS".into();
    let refusal = preflight.send(api.address);
    assert_eq!(refusal.status, 403);
    assert_eq!(refusal.header("access-control-allow-origin"), None);
}

#[test]
fn generated_tokens_are_private_stable_and_never_printed() {
    let mut node = Fleet::new()
        .launch(1)
        .args(&["--log-level", "trace"])
        .start();
    let tokens = [node.http_token(), node.http_read_token()];
    for file in ["http.token", "http.read-token"] {
        let metadata = fs::metadata(node.data_dir().join(file)).unwrap();
        assert_eq!(metadata.permissions().mode() & 0o777, 0o600);
    }
    node.kill();
    node.restart();
    let (api, mut output) = (Api::of(&node), String::new());
    for token in &tokens {
        output += &api.expect(200, &Request::get("/v1/node").token(token)).body;
    }
    node.terminate();
    output += &node.log();
    assert!(tokens.iter().all(|token| !output.contains(token)));
}

#[test]
fn a_mounted_token_is_rotated_and_revoked_without_a_restart() {
    let fleet = Fleet::new();
    let (file, link) = (fleet.folder().join("data"), fleet.folder().join("token"));
    fs::write(&file, format!("{FIRST}\r\n")).unwrap();
    std::os::unix::fs::symlink(&file, &link).unwrap();
    let link = link.to_str().unwrap();
    let launch = fleet.launch(1).env("CONVOKE_HTTP_READ_TOKEN_FILE", link);
    let shown = run(&mut launch.command(&["config", "show"])).stdout;
    assert!(shown.contains(link) && !shown.contains(FIRST), "{shown}");

    let node = launch.start();
    let api = Api::with_reader(&node, FIRST.into());
    let statuses =
        || [FIRST, SECOND].map(|token| api.send(&Request::get("/metrics").token(token)).status);
    assert_eq!(statuses(), [200, 401]);
    fs::write(&file, SECOND).unwrap();
    wait_for(&[401, 200], statuses);
    fs::remove_file(&file).unwrap();
    wait_for(&[401, 401], statuses);
}

#[test]
fn the_streams_of_a_replaced_or_deleted_token_end_and_others_continue() {
    let node = Fleet::new().start(1);
    let address = node.http_address();
    let file = |name| node.data_dir().join(name);
    let service = fs::read_to_string(file("http.service-token")).unwrap();
    let revoked = [node.http_read_token(), service.trim().to_owned()];
    let open = |token: &str| {
        ["/v1/kv-watch", "/v1/events?filter=user"].map(|path| {
            let (response, stream) = Request::get(path).token(token).open(address);
            assert_eq!(response.status, 200);
            stream
        })
    };
    let ending = revoked.each_ref().map(|token| open(token));
    let lasting = open(&node.http_token());

    fs::write(file("http.read-token"), SECOND).unwrap();
    fs::remove_file(file("http.service-token")).unwrap();
    let status = |token: &String| Request::get("/v1/node").token(token).send(address).status;
    wait_for(&[401, 401], || revoked.each_ref().map(status));
    output(&node, &["kv", "put", "key", "afterwards"]);
    output(&node, &["event", "deploy", "afterwards"]);
    for mut stream in ending.into_iter().flatten() {
        let mut rest = String::new();
        stream.read_to_string(&mut rest).expect("the stream ends");
        assert!(!rest.contains("afterwards"), "{rest}");
    }
    for stream in lasting {
        let mut lines = stream.lines().map_while(Result::ok);
        assert!(lines.any(|line| line.contains("afterwards")));
    }
}

#[test]
fn a_command_says_that_its_stream_has_ended_with_its_token() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let url = format!("http://{}", node.http_address());
    let file = node.data_dir().join("http.read-token");
    let line = [
        "--url",
        &url,
        "--token-file",
        file.to_str().unwrap(),
        "kv",
        "watch",
    ];
    let mut watch = Process::start(&mut fleet.command(&line));
    watch.wait_for("caught up");
    let token = node.http_read_token();
    fs::write(&file, SECOND).unwrap();
    let status = || {
        Request::get("/v1/node")
            .token(&token)
            .send(node.http_address())
            .status
    };
    wait_for(&401, status);
    output(&node, &["kv", "put", "key", "afterwards"]);
    watch.wait_for("its token was replaced or revoked");
    assert_eq!(watch.exit_code(), Some(1));
}

#[test]
fn an_unusable_token_file_stops_the_start() {
    let fleet = Fleet::new();
    let file = fleet.folder().join("token");
    let launch = fleet
        .launch(1)
        .env("CONVOKE_HTTP_TOKEN_FILE", file.to_str().unwrap())
        .env("CONVOKE_HTTP_READ_TOKEN_FILE", file.to_str().unwrap());
    launch
        .run_to_end()
        .expect_code(78)
        .expect_complaint(&["http.token_file", "no such file"]);
    for (text, complaint) in [("hunter2", "16 to 512"), (FIRST, "same token")] {
        fs::write(&file, text).unwrap();
        let refused = launch.run_to_end();
        refused.expect_code(78).expect_complaint(&[complaint]);
        assert!(!refused.stderr.contains(text));
    }
    fs::set_permissions(&file, fs::Permissions::from_mode(0o666)).unwrap();
    let refused = launch.run_to_end();
    refused.expect_code(78).expect_complaint(&["chmod 600"]);
}
