//! `convoke ca`, and the reasons that both sides give when a certificate is refused.

use convoke_tests::{Fleet, Host, Node};

use super::{convoke, in_pki_mode, metric, read, replace, wait_for_credentials};

fn fleet_with_certificates(nodes: u8) -> Fleet {
    let fleet = Fleet::new();
    convoke(&fleet, "ca init --dir ca");
    let names: Vec<_> = (1..=nodes).map(|n| fleet.name(n)).collect();
    convoke(&fleet, &format!("ca issue --dir ca {}", names.join(" ")));
    fleet
}

#[test]
fn a_revoked_member_loses_its_connections_and_returns_with_a_new_certificate() {
    let fleet = fleet_with_certificates(3);
    let nodes = [1, 2, 3].map(|n| in_pki_mode(&fleet, n, "ca").start());
    nodes[1..]
        .iter()
        .for_each(|node| drop(node.join(&nodes[0].name)));
    Node::wait_until_one(&nodes.each_ref());
    assert!(!fleet.folder().join("config/convoke/secret").exists());

    let [member, _, revoked] = &nodes;
    let call = ["call", &revoked.name, "ping"];
    member.convoke(&call).expect_code(0);
    let revoke = format!("ca revoke --dir ca {}", revoked.name);
    assert!(convoke(&fleet, &revoke).contains("Revoked 1 certificate"));
    assert!(convoke(&fleet, &revoke).contains("Already revoked"));
    member.wait_for_log(&[&revoked.name, "its certificate is revoked"]);
    revoked.wait_for_log(&["refused this node's certificate, which is revoked"]);
    member.convoke(&call).expect_code(1);
    member.wait_for_state(&revoked.name, "failed");
    member.wait_for_metric("convoke_connections_revoked_total", 1..);
    for (from, to) in [(member, revoked), (revoked, member)] {
        let diagnosis = from.convoke(&["diagnose", &to.name]);
        assert!(
            diagnosis.expect_code(1).stdout.contains("is revoked"),
            "{diagnosis:?}"
        );
    }

    let issue = ["ca", "issue", "--dir", "ca", &revoked.name];
    fleet
        .convoke(&issue)
        .expect_code(1)
        .expect_complaint(&["already exists", "--force"]);
    convoke(&fleet, &format!("{} --force", issue.join(" ")));
    Node::wait_until_one(&nodes.each_ref());
}

#[test]
fn an_expiring_certificate_is_announced_and_then_cut_off() {
    let fleet = fleet_with_certificates(2);
    let [member, expiring] = [1, 2].map(|n| in_pki_mode(&fleet, n, "ca").start());
    expiring.join(&member.name);
    assert_eq!(metric(&expiring, "certificate_expiring"), 0.0);
    let before = metric(&expiring, "certificate_expiry_timestamp_seconds");

    convoke(
        &fleet,
        &format!(
            "ca issue --dir ca --force --valid-for 15s {}",
            expiring.name
        ),
    );
    expiring.wait_for_log(&["expires in", "renew it"]);
    expiring.wait_for_metric("convoke_certificate_expiring", 1..=1);
    assert!(metric(&expiring, "certificate_expiry_timestamp_seconds") < before);
    member.wait_for_log(&[&expiring.name, "its certificate has expired"]);
    expiring.wait_for_log(&["refused this node's certificate, which has expired"]);
    expiring.wait_for_log(&["this node's certificate has expired"]);
    member.wait_for_state(&expiring.name, "failed");
}

#[test]
fn another_ca_another_mode_and_another_name_are_refused_with_the_reason_on_both_sides() {
    let fleet = fleet_with_certificates(1);
    convoke(&fleet, "ca init --dir other");
    convoke(&fleet, &format!("ca issue --dir other {}", fleet.name(2)));
    // The stranger trusts both CAs, so the refusal comes from the member.
    let bundle = ["ca", "other"].map(|ca| read(fleet.folder().join(ca).join("ca.pem")));
    replace(&fleet.folder().join("other/ca.pem"), bundle.concat());
    let member = in_pki_mode(&fleet, 1, "ca").start();
    for (stranger, reason) in [
        (
            in_pki_mode(&fleet, 2, "other"),
            "is not signed by a trusted CA",
        ),
        (fleet.launch(3), "only a shared secret is accepted"),
    ] {
        let stranger = stranger.start();
        let join = stranger.convoke(&["cluster", "join", &member.name]);
        join.expect_code(1).expect_complaint(&[reason]);
        member.wait_for_log(&[reason]);
    }
    member.expect_alone();

    let borrowed = in_pki_mode(&fleet, 4, "ca")
        .env("CONVOKE_SECURITY_CERT", format!("{}.pem", member.name))
        .env("CONVOKE_SECURITY_KEY", format!("{}.key", member.name));
    let expected = format!(
        "issued for {}, but this node is {}",
        member.name,
        fleet.name(4)
    );
    borrowed
        .run_to_end()
        .expect_code(78)
        .expect_complaint(&[&expected]);
}

#[test]
fn multicast_discovery_works_across_two_cas() {
    let (fleet, host) = (fleet_with_certificates(1), Host::new());
    convoke(&fleet, "ca init --dir next");
    convoke(&fleet, &format!("ca issue --dir next {}", fleet.name(2)));
    let nodes = [(1, "ca"), (2, "next")].map(|(n, ca)| {
        let launch = in_pki_mode(&fleet, n, ca).on(&host);
        let keys = [
            "--set",
            "cluster.mcast.iface=lo",
            "--set",
            "cluster.discovery_interval=500ms",
        ];
        launch.args(&["--discovery", "mcast"]).args(&keys).start()
    });
    let files = ["ca", "next"].map(|ca| fleet.folder().join(ca).join("ca.pem"));
    let bundle = files.each_ref().map(read).concat();
    files.iter().for_each(|file| replace(file, &bundle));
    Node::wait_until_one(&nodes.each_ref());
}

#[test]
fn force_leave_is_refused_on_a_node_that_is_not_listed() {
    let fleet = fleet_with_certificates(2);
    let [admin, other] = [1, 2].map(|n| {
        let launch = in_pki_mode(&fleet, n, "ca");
        launch
            .env("CONVOKE_SECURITY_FORCE_LEAVE_BY", "convoke1@*")
            .start()
    });
    other.join(&admin.name);
    wait_for_credentials(&other, |found| found["mode"] == "pki");
    let refused = other.convoke(&["cluster", "force-leave", &admin.name]);
    refused
        .expect_code(1)
        .expect_complaint(&["may not force-leave", "convoke1@*"]);
    admin.wait_for_state(&other.name, "alive");
    admin
        .convoke(&["cluster", "force-leave", &other.name])
        .expect_code(0);
    other.wait_for_log(&["was removed from its cluster"]);
}
