//! Twelve nodes rotate their secret, move to PKI and change their CA, while packets are lost.

use std::path::{Path, PathBuf};
use std::time::Instant;

use convoke_tests::cluster::{HOSTS, Testbed};
use convoke_tests::{Node, eventually};
use serde_json::Value;

use crate::security::{read, replace};

/// The node's working directory, in which it finds `convoke.toml`.
fn home(node: &Node) -> PathBuf {
    node.data_dir()
        .ancestors()
        .nth(3)
        .expect("home/state/convoke/name")
        .to_owned()
}

fn secret(node: &Node) -> String {
    read(home(node).join("config/convoke/secret"))
}

/// Applies `change` to half of the nodes at a time, and waits until that half reports the change.
fn roll_out(testbed: &Testbed, change: impl Fn(&Node, &Path), is_done: impl Fn(&Value) -> bool) {
    for half in testbed.nodes.chunks(testbed.nodes.len() / 2) {
        half.iter().for_each(|node| change(node, &home(node)));
        eventually("every member answers, and this half has changed", || {
            let listed = testbed.nodes[0].convoke(&["credentials", "--json"]).stdout;
            let members: Vec<Value> = serde_json::from_str(&listed).map_err(|_| listed.clone())?;
            let is_right = |member: &Value| {
                let has_changed = half.iter().any(|node| member["name"] == node.name);
                member["error"].is_null() && (!has_changed || is_done(&member["credentials"]))
            };
            (members.len() == testbed.nodes.len() && members.iter().all(is_right)).ok_or(listed)
        });
    }
}

fn configure(node: &Node, home: &Path, settings: &str) {
    let name = &node.name;
    let files = format!("ca = 'ca.pem'\ncert = '{name}.pem'\nkey = '{name}.key'");
    replace(
        &home.join("convoke.toml"),
        format!("[security]\n{files}\n{settings}"),
    );
    node.reload();
}

#[test]
fn a_secret_rotation_a_move_to_pki_and_a_ca_rotation_under_loss_fail_nobody() {
    let mut testbed = Testbed::new();
    let (marks, original) = (testbed.mark(), secret(&testbed.nodes[0]));
    testbed.network.lose(5);

    // The last node leads a rotation, and is killed once the first node has switched to the new secret.
    let leader = testbed.nodes.last_mut().unwrap();
    let request = leader.convoke_in_background(&["secret", "rotate"]);
    eventually("a member has switched", || {
        let text = secret(&testbed.nodes[0]);
        (!text.starts_with(&original)).ok_or(String::new())
    });
    let leader = testbed.nodes.last_mut().unwrap();
    leader.kill();
    let interrupted = request.wait_with_output().unwrap();
    assert!(
        String::from_utf8_lossy(&interrupted.stderr).contains("again"),
        "{interrupted:?}"
    );
    leader.restart();
    testbed.wait_until_one(Instant::now());
    let resumed = testbed.nodes[3].convoke(&["secret", "rotate"]);
    assert!(
        resumed
            .expect_code(0)
            .stdout
            .contains("interrupted rotation"),
        "{resumed:?}"
    );
    let rotated = secret(&testbed.nodes[0]);
    assert!(rotated != original && rotated.len() == 65);
    assert!(testbed.nodes.iter().all(|node| secret(node) == rotated));
    testbed.expect_none_failed_among(&(1..=HOSTS - 1), &marks);

    let (marks, directory) = (testbed.mark(), tempfile::tempdir().unwrap());
    let [first, second] = ["first", "second"].map(|name| directory.path().join(name));
    let ca = |node: &Node, directory: &Path, args: &[&str]| {
        let line = [&["ca", "--dir", directory.to_str().unwrap()], args].concat();
        node.convoke(&line).expect_code(0);
    };
    for directory in [&first, &second] {
        ca(&testbed.nodes[0], directory, &["init"]);
    }
    let [first_pem, second_pem] = [&first, &second].map(|directory| read(directory.join("ca.pem")));
    let count = |found: &Value, key: &str| found[key].as_array().unwrap().len();

    let prepare = |node: &Node, home: &Path| {
        replace(&home.join("ca.pem"), &first_pem);
        ca(node, &first, &["issue", &node.name]);
        configure(node, home, "accept_both = true");
    };
    roll_out(&testbed, prepare, |found| count(found, "authorities") == 1);
    let switch =
        |node: &Node, home: &Path| configure(node, home, "accept_both = true\nmode = 'pki'");
    roll_out(&testbed, switch, |found| found["mode"] == "pki");
    let finish = |node: &Node, home: &Path| configure(node, home, "mode = 'pki'");
    roll_out(&testbed, finish, |found| count(found, "secrets") == 0);

    let trust =
        |_: &Node, home: &Path| replace(&home.join("ca.pem"), format!("{first_pem}{second_pem}"));
    roll_out(&testbed, trust, |found| count(found, "authorities") == 2);
    let reissue = |node: &Node, _: &Path| ca(node, &second, &["issue", "--force", &node.name]);
    roll_out(&testbed, reissue, |found| {
        found["issuer"] == found["authorities"][1]
    });
    let distrust = |_: &Node, home: &Path| replace(&home.join("ca.pem"), &second_pem);
    roll_out(&testbed, distrust, |found| count(found, "authorities") == 1);

    testbed.network.lose(0);
    assert!(testbed.network.dropped() > 100, "the loss was real");
    testbed.wait_until_one(Instant::now());
    testbed.expect_none_failed_among(&(1..=HOSTS), &marks);
}
