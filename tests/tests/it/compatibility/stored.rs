//! Starts a node on files that release 0.1.1 wrote. Their keys, secrets and tokens protect nothing.
//!
//! `0.1.1/stored` has the data directory of one of two voters after `kill -9`, a secret file from
//! the middle of a rotation, and a CA that issued three certificates and revoked one.

use std::fs;
use std::process::Command;

use convoke_tests::{Fleet, Host, Launch, Node, eventually, run};
use serde_json::{Value, json};

use super::shape;
use crate::security::{credentials, read};

const FILES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/it/compatibility/0.1.1/stored"
);
const NAME: &str = "a@127.0.0.1";
const PEER: &str = "b@127.0.0.2";

/// The node runs on a host of its own, because the files have its address and its peer's.
fn launch(fleet: &Fleet) -> Launch {
    // Git does not keep the modes.
    let script = r#"cp -R "$0"/. . && chmod -R u+w,go= ."#;
    let mut copy = Command::new("sh");
    run(copy.args(["-c", script, FILES]).current_dir(fleet.folder())).expect_code(0);
    let data = fleet.folder().join("data").display().to_string();
    let launch = fleet.launch_named(NAME).on(&Host::new());
    launch.env("CONVOKE_NODE_DATA_DIR", data)
}

/// Without quorum the node is not ready, and lists only on request what it has.
fn wait_for_keys(node: &Node, prefix: &str, expected: &Value) {
    eventually("the keys are listed", || {
        let listed = node.convoke(&["kv", "list", prefix, "--json", "--stale"]);
        let keys: Value = listed.stdout.parse().map_err(|_| format!("{listed:?}"))?;
        assert_eq!(
            keys.as_array().map(Vec::len),
            expected.as_array().map(Vec::len),
            "{keys}"
        );
        shape::check(&keys, expected)
    });
}

#[test]
fn the_released_data_directory_and_secret_file_open_whole() {
    let fleet = Fleet::new();
    let args = [
        "--secret-file",
        "secret",
        "--tag",
        "zone=a",
        "--tag",
        "old=1",
    ];
    let node = launch(&fleet).args(&args).start();

    let view = node.view();
    assert_eq!(view.cluster.id, "1ea727c6e62b2fc1472754b7809b85dd");
    let voting = &view.cluster.voting;
    assert_eq!((voting.epoch, voting.voters), (Some(1), 2));
    assert!(!view.cluster.quorum, "the other voter is absent");
    let tags = json!(view.member(NAME).unwrap().tags);
    assert_eq!(tags, json!({"role": "db", "zone": "a"}));
    let secrets = json!(["b612fc12ce1badd0", "00c3a6c96ce3d4ee"]);
    assert_eq!(credentials(&node)["secrets"], secrets);
    assert_eq!(
        node.http_token(),
        read(format!("{FILES}/data/http.token")).trim()
    );

    let keys = json!([
        {"key": "binary", "value_base64": "/wA=", "writer": NAME},
        {"key": "changed", "value": "new", "written_at": "2025-01-25T09:17:38.836Z"},
        {"key": "from/peer", "value": "3", "writer": PEER},
        {"key": "load", "value": "0.7", "owner": NAME},
    ]);
    wait_for_keys(&node, "", &keys);
    assert_eq!(node.convoke(&["kv", "get", "changed"]).stdout, "new");
    node.convoke(&["kv", "import", "data/kv-backup-1.json"])
        .expect_code(0);
    let imported = json!([
        {"key": "before/binary", "value_base64": "/wA="},
        {"key": "before/text", "value": "1"},
    ]);
    wait_for_keys(&node, "before/", &imported);

    for file in fs::read_dir(node.data_dir()).unwrap() {
        let name = file.unwrap().file_name().into_string().unwrap();
        assert!(!name.contains("damaged"), "{name}");
    }
}

#[test]
fn the_released_ca_directory_still_issues_and_revokes() {
    let fleet = Fleet::new();
    let launch = launch(&fleet)
        .env("CONVOKE_SECURITY_MODE", "pki")
        .env("CONVOKE_SECURITY_CA", "ca/ca.pem")
        .env("CONVOKE_SECURITY_CRL", "ca/crl.pem");
    for args in [["revoke", "c@127.0.0.3"], ["issue", NAME]] {
        let args = ["ca", "--dir", "ca", args[0], args[1]];
        fleet.convoke(&args).expect_code(0);
    }
    // The released certificate, then the new one.
    for stem in ["node", NAME] {
        let launch = launch
            .clone()
            .env("CONVOKE_SECURITY_CERT", format!("{stem}.pem"));
        let node = launch
            .env("CONVOKE_SECURITY_KEY", format!("{stem}.key"))
            .start();
        let expected = json!({"mode": "pki", "issuer": "82e288126a80aee2", "revoked": 2});
        assert_eq!(shape::check(&credentials(&node), &expected), Ok(()));
    }
}
