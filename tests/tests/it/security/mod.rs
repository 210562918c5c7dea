//! Secret rotation, PKI mode and refused peers, with real processes.

mod files;
mod openssl;
mod pki;
mod refusal;
mod rotation;
mod systemd;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use convoke_tests::{Fleet, Launch, Node, Run, eventually, run};
use serde_json::Value;

/// The credentials that a node reports for itself: those that it presents and those that it accepts.
pub(crate) fn credentials(node: &Node) -> Value {
    let listed = node.convoke(&["credentials", "--json"]);
    let members: Vec<Value> = serde_json::from_str(&listed.expect_code(0).stdout).expect("JSON");
    let own = members
        .into_iter()
        .find(|member| member["name"] == node.name);
    own.expect("a node lists itself")["credentials"].take()
}

#[track_caller]
pub(crate) fn wait_for_credentials(node: &Node, holds: impl Fn(&Value) -> bool) {
    eventually("the credentials have changed", || {
        let found = credentials(node);
        holds(&found).ok_or(format!("{found}\n{}", node.log()))
    });
}

fn metric(node: &Node, name: &str) -> f64 {
    let page = node.api().get("/metrics").expect("the node answers");
    let value = page
        .lines()
        .find_map(|line| line.strip_prefix(&format!("convoke_{name} ")));
    value.expect(name).parse().expect("a number")
}

/// Replaces a file atomically, with mode 0600.
pub(crate) fn replace(path: &Path, content: impl AsRef<[u8]>) {
    let beside = path.with_extension("new");
    fs::write(&beside, content).expect("a writable directory");
    fs::set_permissions(&beside, fs::Permissions::from_mode(0o600)).expect("our file");
    fs::rename(beside, path).expect("a writable directory");
}

pub(crate) fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.as_ref().display()))
}

/// Node `n` in PKI mode, with the CA in the directory `ca`. The node's files have the names that
/// `ca issue` gives them.
fn in_pki_mode(fleet: &Fleet, n: u8, ca: &str) -> Launch {
    let name = fleet.name(n);
    fleet
        .launch(n)
        .env("CONVOKE_SECURITY_MODE", "pki")
        .env("CONVOKE_SECURITY_CA", format!("{ca}/ca.pem"))
        .env("CONVOKE_SECURITY_CRL", format!("{ca}/crl.pem"))
        .env("CONVOKE_SECURITY_CERT", format!("{name}.pem"))
        .env("CONVOKE_SECURITY_KEY", format!("{name}.key"))
}

/// `convoke config check` with the name and the environment of a launch.
fn check(launch: &Launch) -> Run {
    run(launch
        .command(&["config", "check"])
        .env("CONVOKE_NODE_NAME", launch.name()))
}

#[track_caller]
fn expect_clean(launch: &Launch) {
    assert_eq!(check(launch).expect_code(0).stderr, "");
}

/// Runs a `convoke` command line that must succeed.
#[track_caller]
fn convoke(fleet: &Fleet, line: &str) -> String {
    let words: Vec<_> = line.split(' ').collect();
    fleet.convoke(&words).expect_code(0).stdout.clone()
}
