//! Calls from another network namespace.

use std::process::Command;

use convoke_tests::{Network, Node, run};
use serde_json::{Value, json};

use super::contract::list;
use super::wait_for;

#[test]
fn another_host_needs_a_token_for_everything_but_the_probes() {
    let network = Network::new(2);
    let mut exposed = network
        .launch(1)
        .args(&["--http-listen", "[::]:8080"])
        .start();
    let private = network.launch(2).start();
    let url = format!("{}:8080", Network::address(1));
    let (reader, operator) = (exposed.http_read_token(), exposed.http_token());
    let call = |token: &str, args: &[&str]| {
        let launch = network.launch(2).env("CONVOKE_URL", &url);
        let command = launch.env("CONVOKE_TOKEN", token).command(args);
        run(&mut network.host(2).wrap(&command))
    };
    for probe in ["--live", "--ready"] {
        call("", &["health", probe, "--wait", "50s"]).expect_code(0);
    }
    call("", &["members"])
        .expect_code(1)
        .expect_complaint(&["needs a bearer token", "--token-file"]);
    call(&private.http_token(), &["members"])
        .expect_code(1)
        .expect_complaint(&["the token is wrong", "nothing has changed"]);
    call(&reader, &["stop"])
        .expect_code(1)
        .expect_complaint(&["read-only"]);
    let ipv6 = format!("http://[{}]:8080", Network::address_v6(1));
    assert!(
        call(&reader, &["members", "--url", &ipv6])
            .stdout
            .contains(&exposed.name)
    );
    call(&operator, &["cluster", "join", &private.name]).expect_code(0);

    let from_first = |url: &str| {
        let command = network
            .launch(1)
            .env("CONVOKE_TOKEN", &reader)
            .command(&["members", "--url", url]);
        run(&mut network.host(1).wrap(&command))
    };
    from_first("127.0.0.1:8080").expect_code(0);
    let default = format!("{}:{}", Network::address(2), private.http_address().port());
    from_first(&default)
        .expect_code(1)
        .expect_complaint(&["refused", "http.listen"]);

    // `/v1/targets` lists a loopback listener only on that listener's own host.
    assert_eq!(targets(&network, 1, &exposed), json!([url]));
    let own = private.http_address();
    wait_for(&json!([url, own]), || targets(&network, 2, &private));

    let file = exposed.data_dir().join("http.token");
    call("", &["stop", "--token-file", file.to_str().unwrap()]).expect_code(0);
    assert_eq!(exposed.wait_until_ended(), Some(0));
}

/// `/v1/targets` as a loopback client on `host` sees it.
fn targets(network: &Network, host: u8, node: &Node) -> Value {
    let (port, token) = (node.http_address().port(), node.http_read_token());
    let script = format!(
        r"exec 3<>/dev/tcp/127.0.0.1/{port}
          printf 'GET /v1/targets HTTP/1.0\r\nAuthorization: Bearer {token}\r\n\r\n' >&3
          tail -n 1 <&3"
    );
    let mut bash = Command::new("bash");
    bash.args(["-c", &script]).envs(std::env::vars_os());
    let output = run(&mut network.host(host).wrap(&bash));
    let groups = output.expect_code(0).stdout.parse().expect("JSON");
    list(&groups)
        .iter()
        .map(|group| group["targets"][0].clone())
        .collect()
}
