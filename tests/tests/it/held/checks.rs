//! Health checks that are defined in the configuration file.

use std::fs;
use std::net::TcpListener;

use convoke_tests::Fleet;
use convoke_tests::server::Authority;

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
        ("missing", format!("http = 'http://{http}/v1/missing'")),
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
