//! Health checks that are defined in the configuration file.

use std::fs;
use std::io::Write as _;
use std::net::TcpListener;
use std::path::Path;

use convoke_tests::server::Authority;
use convoke_tests::{Fleet, eventually};

use super::{wait_for_check, wait_for_tags};

#[test]
fn each_kind_of_check_holds_its_tags_while_it_passes_and_hung_ones_delay_nothing() {
    let (fleet, authority) = (Fleet::new(), Authority::new());
    let ip = fleet.address(2);
    let launch = fleet
        .launch(2)
        .env("CONVOKE_HTTP_LISTEN", format!("{ip}:8443"));
    let mut secure = launch
        .with_https(&authority.issue("web", Some(ip.into())))
        .start();
    let plain = fleet.start(3);
    // This listener never calls `accept`, so connections succeed and requests hang.
    let listener = TcpListener::bind((ip, 0)).unwrap();
    let (silent, http) = (listener.local_addr().unwrap(), plain.http_address());
    let (file, ca) = (fleet.folder().join("healthy"), authority.certificate());
    fs::write(&file, format!("\x1b[2J{}", "é".repeat(500))).unwrap();
    let checks = [
        ("command", format!("command = 'cat {}'", file.display())),
        ("http", format!("http = 'http://{http}/livez'")),
        (
            "https",
            format!("http = 'https://{ip}:8443/livez'\nca_file = {ca:?}"),
        ),
        ("tcp", format!("tcp = '{silent}'")),
        (
            "missing",
            format!(
                "http = 'http://{http}/v1/missing'\nheaders = ['Authorization: Bearer {}']",
                plain.http_read_token()
            ),
        ),
        (
            "stdout",
            "command = 'sh -c \"echo CRITICAL; exit 2\"'".into(),
        ),
        ("hung", "command = 'sleep 600'\ntimeout = '1h'".into()),
        (
            "slow",
            format!("http = 'http://{silent}/'\ntimeout = '100ms'"),
        ),
    ];
    let table = |(name, probe): &(&str, String)| {
        format!("[node.checks.{name}]\n{probe}\ninterval = '300ms'\ntags = ['{name}=1']\n")
    };
    let config = fleet.folder().join("checks.toml");
    fs::write(&config, String::from_iter(checks.iter().map(table))).unwrap();
    let node = fleet
        .launch(1)
        .args(&["--config", config.to_str().unwrap()])
        .start();

    wait_for_tags(&node, &node, "command=1 http=1 https=1 tcp=1");
    wait_for_check(&node, "missing", "failing", "HTTP 404 Not Found");
    wait_for_check(&node, "stdout", "failing", "exit status: 2: CRITICAL");
    wait_for_check(&node, "slow", "failing", "timed out after 100ms");
    wait_for_check(&node, "hung", "starting", "");
    let output = &wait_for_check(&node, "command", "passing", "é")["output"];
    assert_eq!(output.as_str().map(str::len), Some(256));
    let status = node.convoke(&["cluster", "status"]).stdout;
    assert!(status.contains(r"[command=1]: \u{1b}[2Jé"), "{status}");

    fs::remove_file(&file).unwrap();
    secure.kill();
    drop(listener);
    wait_for_tags(&node, &node, "http=1");
    wait_for_check(&node, "tcp", "failing", "refused");
    node.wait_for_metric(r#"convoke_check_passing{check="tcp"}"#, 0..=0);
    node.wait_for_metric(r#"convoke_check_falls_total{check="tcp"}"#, 1..=1);
    fs::write(&file, "").unwrap();
    wait_for_tags(&node, &node, "command=1 http=1");
}

#[test]
fn a_starting_agent_is_ready_only_when_its_checks_have_a_result() {
    let fleet = Fleet::new();
    let checks = r#"{down = {command = "false", interval = "1h"}, web = {interval = "1h", timeout = "1h", tags = ["role=web"], command = "sh -c 'until [ -e go ]; do sleep 0.1; done'"}}"#;
    let launch = fleet.launch(1).env("CONVOKE_NODE_CHECKS", checks);
    let node = launch.start();
    eventually("only the checks are missing", || {
        let reason = node.convoke(&["health"]).expect_code(1).stderr.clone();
        reason.contains("no result yet").ok_or(reason)
    });
    fs::write(fleet.folder().join("go"), "").unwrap();
    node.convoke(&["health", "--wait", "50s"]).expect_code(0);
    assert_eq!(node.api().get("/v1/tags").unwrap(), r#"{"role":"web"}"#);
}

#[test]
fn https_checks_take_a_server_name_and_headers_and_follow_their_ca_file() {
    let (fleet, authority, other) = (Fleet::new(), Authority::new(), Authority::new());
    let issued = authority.issue_with("shop", None, |params| {
        let name = "shop.example.org".try_into().unwrap();
        params.subject_alt_names = vec![rcgen::SanType::DnsName(name)];
    });
    let address = format!("{}:8443", fleet.address(2));
    let launch = fleet.launch(2).env("CONVOKE_HTTP_LISTEN", &address);
    let shop = launch
        .with_https(&issued)
        .env("CONVOKE_HTTP_TRUST_LOOPBACK", "true")
        .start();
    let (ca, config) = (fleet.folder().join("ca.pem"), fleet.folder().join("c.toml"));
    fs::copy(authority.certificate(), &ca).unwrap();
    // Without a token, the server refuses a `Host` that is not an address.
    let name = "server_name = 'shop.example.org'";
    let both = format!(
        "{name}\nheaders = ['Authorization: Bearer {}']",
        shop.http_read_token()
    );
    let configure = |moved_ca: &Path| {
        let checks = [
            ("address", &*ca, ""),
            ("host", &ca, name),
            ("moved", moved_ca, &both),
            ("pinned", &issued.certificate, &both),
            ("replaced", &ca, &both),
        ];
        let table = |(name, ca, more): (&str, &Path, &str)| {
            format!(
                "[node.checks.{name}]\nhttp = 'https://{address}/v1/tags'\nca_file = {ca:?}\n{more}\n\
                 interval = '300ms'\ntimeout = '1m'\ntags = ['{name}=1']\n"
            )
        };
        fs::write(&config, checks.map(table).concat()).unwrap();
    };
    configure(&ca);
    let node = fleet.launch(1).args(&["--config", "c.toml"]).start();
    wait_for_tags(&node, &node, "moved=1 pinned=1 replaced=1");
    wait_for_check(&node, "address", "failing", "not valid for name");
    wait_for_check(&node, "host", "failing", "foreign-host");
    configure(&other.certificate());
    node.reload();
    wait_for_tags(&node, &node, "pinned=1 replaced=1");
    fs::copy(other.certificate(), &ca).unwrap();
    wait_for_tags(&node, &node, "pinned=1");
}

#[test]
fn a_server_that_answers_before_the_request_passes_every_probe() {
    let fleet = Fleet::new();
    let listener = TcpListener::bind((fleet.address(2), 0)).unwrap();
    let checks = format!(
        "{{web = {{http = 'http://{}/', interval = '50ms', timeout = '1m', passes = 1, failures = 1}}}}",
        listener.local_addr().unwrap()
    );
    let node = fleet.launch(1).env("CONVOKE_NODE_CHECKS", checks).start();
    // Closing a connection with an unread request resets it.
    for mut stream in listener.incoming().flatten().take(60) {
        stream.write_all(b"HTTP/1.1 200 OK\n\nok").unwrap();
    }
    assert_eq!(wait_for_check(&node, "web", "passing", "200")["falls"], 0);
}

#[test]
fn a_command_that_was_written_for_a_shell_gets_a_warning() {
    let fleet = Fleet::new();
    let config = "node.checks.db.command = 'test -e a && test -e b'\nhandlers.run = ['cat | wc']";
    fs::write(fleet.folder().join("c.toml"), config).unwrap();
    let checked = fleet.convoke(&["config", "check", "c.toml"]);
    (checked.expect_code(0)).expect_complaint(&["the check db", "`&&`", "`|`", "sh -c"]);
    let run = fleet.convoke(&[
        "run",
        "--tag",
        "a=1",
        "--check-command",
        "a; b",
        "--",
        "true",
    ]);
    run.expect_complaint(&["--check-command", "`;`", "sh -c"]);
}
