//! The TCP listener with TLS, used through `curl` and `--url`.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::Command;

use convoke_tests::http::Request;
use convoke_tests::server::{Authority, Issued};
use convoke_tests::{Fleet, Node, Run, TIMEOUT, curl, run};
use serde_json::{Value, json};

use super::limits::{CONNECTIONS_MAX, is_open};
use super::wait_for;
use crate::security::{read, replace};

const RELOAD_FAILING: &str = "convoke_https_reload_failing";
const EXPIRY: &str = "convoke_https_certificate_expiry_timestamp_seconds";

pub(super) fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

/// A certificate for the default listener.
pub(super) fn issue(authority: &Authority, name: &str) -> Issued {
    authority.issue(name, Some(Ipv4Addr::LOCALHOST.into()))
}

fn url(node: &Node) -> String {
    format!("https://{}", node.http_address())
}

fn members(fleet: &Fleet, node: &Node, url: &str, ca: &Path) -> Run {
    let mut command = fleet.command(&["members", "--url", url, "--ca-file", text(ca)]);
    run(command.env("CONVOKE_TOKEN", node.http_read_token()))
}

#[test]
fn curl_and_the_commands_use_the_api_over_tls() {
    let (fleet, authority) = (Fleet::new(), Authority::new());
    let issued = issue(&authority, "node");
    let mut node = fleet.launch(1).with_https(&issued).start();
    let plain = fleet.start(2);
    let (url, ca, token) = (url(&node), authority.certificate(), node.http_token());
    let get = |path: &str, more: &[&str]| {
        let target = format!("{url}{path}");
        curl(None, &[&[&target, "--cacert", text(&ca)], more].concat()).unwrap()
    };
    let bearer = ["--oauth2-bearer", &token];
    for version in [&["--tls-max", "1.2"][..], &["--tlsv1.3"], &["--http1.0"]] {
        let details: Value = get("/v1/node", &[version, &bearer].concat())
            .parse()
            .unwrap();
        assert_eq!(details["https"], true);
    }
    assert!(get("/", &[]).contains("dashboard/app.js"));

    let convoke = |args: &[&str]| {
        let mut command = fleet.command(args);
        command
            .env("CONVOKE_URL", &url)
            .env("CONVOKE_TOKEN", &token);
        run(command.env("CONVOKE_CA_FILE", &ca))
    };
    convoke(&["cluster", "join", &plain.name]).expect_code(0);
    convoke(&["health", "--wait", "50s"]).expect_code(0);
    let (value, file) = ("x".repeat(64 << 10), fleet.folder().join("value"));
    fs::write(&file, &value).unwrap();
    get(
        "/v1/kv/large",
        &["--oauth2-bearer", &token, "-T", text(&file)],
    );
    assert!(get("/v1/kv/large", &bearer) == value);

    let expected = json!([[node.http_address(), "https"], [plain.http_address(), null]]);
    wait_for(&expected, || {
        let groups = Request::get("/v1/targets")
            .token(&plain.http_read_token())
            .send(plain.http_address())
            .json();
        let target = |it: &Value| json!([it["targets"][0], it["labels"]["__scheme__"]]);
        groups.as_array().unwrap().iter().map(target).collect()
    });
    convoke(&["stop"]).expect_code(0);
    assert_eq!(node.wait_until_ended(), Some(0));
}

#[test]
fn openssl_needs_one_hello_with_a_key_for_x25519_or_p256() {
    convoke_tests::require("openssl");
    let authority = Authority::new();
    let issued = issue(&authority, "node");
    let node = Fleet::new().launch(1).with_https(&issued).start();
    let address = node.http_address().to_string();
    // The client sends a key for the first group.
    for groups in ["X25519:P-256:P-384", "P-256:P-384", "P-256"] {
        let mut client = Command::new("openssl");
        client.args(["s_client", "-msg", "-tls1_3", "-groups", groups]);
        let shaken = run(client.args(["-connect", &address]));
        let hellos = shaken.expect_code(0).stdout.matches("ClientHello").count();
        assert_eq!(hellos, 1, "{groups}");
    }
}

#[test]
fn a_wrong_scheme_ca_or_name_is_refused_with_the_cause() {
    let (fleet, authority, other) = (Fleet::new(), Authority::new(), Authority::new());
    let issued = issue(&authority, "node");
    let (node, plain) = (fleet.launch(1).with_https(&issued).start(), fleet.start(2));
    let (address, ca) = (node.http_address(), authority.certificate());
    let by_name = format!("https://localhost:{}", address.port());
    for (url, ca, complaint) in [
        (url(&node), other.certificate(), "no trusted CA"),
        (by_name, ca.clone(), "not valid for name"),
        (url(&plain), ca.clone(), "does not speak TLS"),
    ] {
        let refused = members(&fleet, &node, &url, &ca);
        refused.expect_code(1).expect_complaint(&[complaint]);
    }
    let unencrypted = fleet.convoke(&["members", "--url", &address.to_string()]);
    unencrypted
        .expect_code(1)
        .expect_complaint(&["use https://"]);
    let stop = Request::post("/v1/stop", "").token(&node.http_token());
    assert_eq!(stop.send(address).status, 400);

    // Without --ca-file, the system's CAs apply.
    for (system, code) in [(ca, 0), (other.certificate(), 1)] {
        let mut command = fleet.command(&["members", "--url", &url(&node)]);
        command.env("CONVOKE_TOKEN", node.http_read_token());
        run(command.env("SSL_CERT_FILE", system)).expect_code(code);
    }
}

#[test]
fn a_self_signed_certificate_from_openssl_is_trusted_by_naming_it() {
    let fleet = Fleet::new();
    let [own, other] = ["own", "other"].map(|name| {
        let [certificate, key] = ["pem", "key"].map(|it| fleet.folder().join(format!("{name}.{it}")));
        let line = "req -x509 -newkey rsa:2048 -nodes -subj /CN=convoke -addext subjectAltName=IP:127.0.0.1";
        convoke_tests::require("openssl");
        let mut openssl = Command::new("openssl");
        openssl.args(line.split(' ')).args(["-out", text(&certificate), "-keyout", text(&key)]);
        run(&mut openssl).expect_code(0);
        Issued { certificate, key }
    });
    let node = fleet.launch(1).with_https(&own).start();
    members(&fleet, &node, &url(&node), &own.certificate).expect_code(0);
    let by_name = format!("https://localhost:{}", node.http_address().port());
    for (url, ca, complaint) in [
        (url(&node), other.certificate, "no trusted CA"),
        (by_name, own.certificate, "not valid for name"),
    ] {
        let refused = members(&fleet, &node, &url, &ca);
        refused.expect_code(1).expect_complaint(&[complaint]);
    }
}

#[test]
fn a_renewed_certificate_is_served_and_unusable_files_are_not() {
    let (fleet, [first, second]) = (Fleet::new(), [(); 2].map(|()| Authority::new()));
    let served = issue(&first, "served");
    let node = fleet.launch(1).with_https(&served).start();
    let trusts =
        |ca: &Authority| members(&fleet, &node, &url(&node), &ca.certificate()).code == Some(0);
    let renewed = second.issue_with("renewed", Some(Ipv4Addr::LOCALHOST.into()), |params| {
        params.not_after = rcgen::date_time_ymd(2100, 1, 1);
    });
    assert_eq!(node.metric(RELOAD_FAILING), Ok(0));

    replace(&served.certificate, read(&renewed.certificate));
    node.wait_for_log(&["keeping the current one", "is not the key of"]);
    node.wait_for_metric(RELOAD_FAILING, 1..=1);
    assert!(trusts(&first));
    fs::remove_file(&served.key).unwrap();
    node.wait_for_log(&["keeping the current one", "No such file"]);
    assert!(trusts(&first));

    replace(&served.key, read(&renewed.key));
    wait_for(&Ok(4_102_444_800), || node.metric(EXPIRY));
    node.wait_for_metric(RELOAD_FAILING, 0..=0);
    assert!(trusts(&second) && !trusts(&first));

    // Some tools write the key and the certificate to one file, with a byte order mark and no line
    // break between them.
    let again = issue(&first, "again");
    let both = format!(
        "\u{feff}{}{}",
        read(&again.key).trim(),
        read(&again.certificate)
    );
    fs::write(&served.certificate, &both).unwrap();
    fs::write(&served.key, &both).unwrap();
    wait_for(&true, || trusts(&first));
}

#[test]
fn stalled_handshakes_block_nobody_count_as_connections_and_end() {
    let (fleet, authority) = (Fleet::new(), Authority::new());
    let issued = issue(&authority, "node");
    let node = fleet.launch(1).with_https(&issued).start();
    let address = node.http_address();
    let beginnings: [&[u8]; 3] = [b"", &[22], &[22, 3, 1, 2, 0, 1]];
    let stall = |bytes: &&[u8]| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(bytes).unwrap();
        stream
    };
    let stalled = beginnings.iter().cycle().take(CONNECTIONS_MAX + 44);
    let stalled: Vec<_> = stalled.map(stall).collect();
    members(&fleet, &node, &url(&node), &authority.certificate()).expect_code(0);
    assert!(stalled.iter().filter(|it| is_open(it)).count() <= CONNECTIONS_MAX);
    for mut stream in &stalled[stalled.len() - beginnings.len()..] {
        stream.set_nonblocking(false).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    }
}

#[test]
fn config_check_reports_what_a_start_refuses_or_warns_of() {
    let (fleet, authority) = (Fleet::new(), Authority::new());
    let (good, other) = (issue(&authority, "good"), issue(&authority, "other"));
    let file = |name: &str, content: &str| {
        let path = fleet.folder().join(name);
        replace(&path, content);
        path
    };
    let cut = file("cut", &read(&good.certificate)[..200]);
    let section = |label| format!("-----BEGIN {label}-----\nMAA=\n-----END {label}-----\n");
    let [bad_cert, bad_key, encrypted] = ["CERTIFICATE", "PRIVATE KEY", "ENCRYPTED PRIVATE KEY"]
        .map(|label| file(label, &section(label)));
    let (cert, key, missing) = (&*good.certificate, &*good.key, Path::new("missing"));
    let unset = Path::new("");
    for (cert, key, complaint) in [
        (cert, unset, ["http.cert", "set http.key"]),
        (unset, key, ["http.key", "set http.cert"]),
        (key, key, ["http.cert", "BEGIN CERTIFICATE"]),
        (cert, cert, ["http.key", "BEGIN PRIVATE KEY"]),
        (cert, &other.key, ["http.key", "is not the key of"]),
        (&cut, key, ["http.cert", "incomplete"]),
        (&bad_cert, key, ["http.cert", "not a valid X.509"]),
        (cert, &bad_key, ["http.key", "unsupported type"]),
        (cert, &encrypted, ["http.key", "decrypt"]),
        (fleet.folder(), key, ["http.cert", "regular file"]),
        (cert, missing, ["http.key", "no such file"]),
    ] {
        let mut launch = fleet.launch(1);
        for (name, path) in [("CONVOKE_HTTP_CERT", cert), ("CONVOKE_HTTP_KEY", key)] {
            if path != unset {
                launch = launch.env(name, text(path));
            }
        }
        let checked = run(&mut launch.command(&["config", "check"]));
        checked.expect_code(78).expect_complaint(&complaint);
        launch
            .run_to_end()
            .expect_code(78)
            .expect_complaint(&complaint);
    }

    let expired = authority.issue_with("expired", None, |params| {
        params.not_after = rcgen::date_time_ymd(2001, 2, 3);
    });
    let launch = fleet.launch(1).with_https(&expired);
    let checked = run(&mut launch.command(&["config", "check"]));
    checked
        .expect_code(0)
        .expect_complaint(&["expired at 2001-02-03"]);
    launch.start().wait_for_log(&["expired at 2001-02-03"]);
    let checked = run(&mut fleet
        .launch(1)
        .with_https(&good)
        .command(&["config", "check"]));
    assert!(
        !checked.expect_code(0).stderr.contains("http."),
        "{checked:?}"
    );
}
