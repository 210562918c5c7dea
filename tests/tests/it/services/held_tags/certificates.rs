//! A check that has the server's own certificate as its `ca_file`.

use std::fs;
use std::process::Command;

use convoke_tests::server::Process;
use convoke_tests::{Fleet, require, run};

use super::{wait_for_check, wait_for_tags};

/// No certificate has the address that its check asks for. Before OpenSSL 3.2, those of `x509 -req`
/// have version 1.
const CERTIFICATES: &str = "
    openssl ecparam -name prime256v1 -genkey -out key
    new='openssl req -new -key key -subj /CN=localhost'
    $new -x509 -out ca.pem
    $new -x509 -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:shop -out leaf.pem
    $new | openssl x509 -req -signkey key -out plain.pem
    $new | openssl x509 -req -CA ca.pem -CAkey key -subj /CN=shop -out issued.pem
    $new | openssl x509 -req -signkey key -days -1 -out expired.pem
";

#[test]
fn it_passes_whatever_the_names_and_fails_for_another_or_an_expired_certificate() {
    require("openssl");
    let fleet = Fleet::new();
    let mut script = Command::new("sh");
    run(script
        .args(["-ec", CERTIFICATES])
        .current_dir(fleet.folder()))
    .expect_code(0);
    let (mut config, mut servers) = (String::new(), Vec::new());
    let cases = [
        ("ca", "ca", "ca", "-tls1_3"),
        ("leaf", "leaf", "leaf", "-tls1_3"),
        ("plain", "plain", "plain", "-tls1_3"),
        ("issued", "issued", "issued", "-tls1_2"),
        ("expired", "expired", "expired", "-tls1_3"),
        ("other", "leaf", "issued", "-tls1_3"),
        ("other-ca", "ca", "issued", "-tls1_3"),
        ("other-plain", "plain", "issued", "-tls1_3"),
    ];
    for ((name, served, trusted, version), port) in cases.into_iter().zip(8443..) {
        let address = format!("{}:{port}", fleet.address(2));
        let line = format!("s_server -www -accept {address} -cert {served}.pem -key key {version}");
        let mut server = Command::new("openssl");
        server.args(line.split(' ')).current_dir(fleet.folder());
        servers.push(Process::start(&mut server, &fleet.folder().join(name)));
        let ca_file = fleet.folder().join(format!("{trusted}.pem"));
        config += &format!(
            "[node.checks.{name}]\nhttp = 'https://{address}/'\nca_file = {ca_file:?}\n\
             interval = '300ms'\ntimeout = '1m'\ntags = ['{name}=1']\n"
        );
    }
    fs::write(fleet.folder().join("c.toml"), config).unwrap();
    let node = fleet.launch(1).args(&["--config", "c.toml"]).start();
    wait_for_tags(&node, &node, "ca=1 issued=1 leaf=1 plain=1");
    wait_for_check(&node, "expired", "failing", "xpired");
    for name in ["other", "other-ca", "other-plain"] {
        wait_for_check(&node, name, "failing", "certificate is not trusted");
    }
}
