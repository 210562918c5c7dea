//! Credential files that are wrong, or that change under a running node.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use convoke_tests::Fleet;

use super::{convoke, credentials, in_pki_mode, read, replace, wait_for_credentials};

#[test]
fn each_unusable_file_is_named_with_its_fix_and_never_quoted() {
    let fleet = Fleet::new();
    let (name, path) = (fleet.name(1), |file: &str| fleet.folder().join(file));
    convoke(&fleet, "ca init --dir ca");
    convoke(&fleet, "ca init --dir other");
    convoke(&fleet, &format!("ca issue --dir ca {name} b@h"));
    let key = read(path(&format!("{name}.key")));
    replace(&path("escaped"), key.replace('\n', "\\n"));
    replace(&path("cut"), &read(path("ca/ca.pem"))[..200]);
    replace(&path("exposed"), &key);
    fs::set_permissions(path("exposed"), fs::Permissions::from_mode(0o644)).unwrap();
    for (setting, file, words) in [
        ("CA", "missing", "No such file"),
        ("CA", "cut", "damaged or incomplete"),
        ("CA", "other/ca.pem", "not signed by a trusted CA"),
        ("CERT", "ca/ca.pem", "not a node certificate"),
        ("CERT", "/dev/zero", "regular file"),
        ("CERT", "escaped", "security.cert"),
        ("KEY", "escaped", "in place of line breaks"),
        ("KEY", "b@h.pem", "BEGIN PRIVATE KEY"),
        ("KEY", "b@h.key", "does not belong to the certificate"),
        ("KEY", "exposed", "chmod 600"),
        ("CRL", "ca/ca.pem", "BEGIN X509 CRL"),
    ] {
        let launch = in_pki_mode(&fleet, 1, "ca").env(&format!("CONVOKE_SECURITY_{setting}"), file);
        let refused = launch.run_to_end();
        refused.expect_code(78).expect_complaint(&[words]);
        assert!(!refused.stderr.contains(key.lines().nth(1).unwrap()));
    }
    let pasted = in_pki_mode(&fleet, 1, "ca").env("CONVOKE_SECURITY_KEY", &key);
    let refused = pasted.run_to_end();
    refused
        .expect_code(78)
        .expect_complaint(&["not its content"]);
    assert!(!refused.stderr.contains(&key.lines().nth(1).unwrap()[..20]));
    let both = [&name, "b@h"].map(|node| read(path(&format!("{node}.pem"))));
    replace(&path("both.pem"), both.concat());
    convoke(&fleet, "ca issue --dir other c@h");
    replace(&path("mixed.pem"), both.concat() + &read(path("c@h.pem")));
    fleet
        .convoke(&["ca", "revoke", "--dir", "ca", "--cert", "mixed.pem"])
        .expect_code(1)
        .expect_complaint(&["another CA issued 1", "nothing was revoked"]);
    let revoked = convoke(&fleet, "ca revoke --dir ca --cert both.pem");
    assert!(revoked.contains("2 certificates"), "{revoked}");
    fleet
        .convoke(&["ca", "init", "--dir", "ca"])
        .expect_code(1)
        .expect_complaint(&["never overwritten"]);
    fleet
        .convoke(&["ca", "issue", "a@h"])
        .expect_code(1)
        .expect_complaint(&["convoke ca init"]);
    let foreign = fleet.convoke(&["ca", "revoke", "--dir", "other", "--cert", "b@h.pem"]);
    foreign
        .expect_code(1)
        .expect_complaint(&["issued no certificate"]);
}

#[test]
fn a_symlink_swap_is_followed_and_a_broken_update_changes_nothing() {
    let fleet = Fleet::new();
    let (name, path) = (fleet.name(1), |file: &str| fleet.folder().join(file));
    convoke(&fleet, "ca init --dir ca");
    for (version, days) in [("v1", 10), ("v2", 20), ("v3", 30)] {
        convoke(
            &fleet,
            &format!("ca issue --dir ca --out {version} --valid-for {days}d {name}"),
        );
    }
    let [cert, key] = ["pem", "key"].map(|extension| format!("{name}.{extension}"));
    fs::copy(path("v1").join(&key), path("v2").join(&key)).unwrap();
    let mount = |version| {
        symlink(version, path("..data_tmp")).unwrap();
        fs::rename(path("..data_tmp"), path("..data")).unwrap();
    };
    mount("v1");
    for file in [cert, key] {
        symlink(format!("..data/{file}"), path(&file)).unwrap();
    }
    let node = in_pki_mode(&fleet, 1, "ca").start();
    let first = credentials(&node)["expires"].take();

    mount("v2");
    node.wait_for_log(&["keeping the current ones", "does not belong"]);
    wait_for_credentials(&node, |found| {
        found["reload_error"].is_string() && found["expires"] == first
    });
    node.wait_for_metric("convoke_credentials_reload_failing", 1..=1);
    mount("v3");
    wait_for_credentials(&node, |found| {
        found["reload_error"].is_null() && found["expires"] != first
    });
}
