//! Either a revocation list takes effect, or its problem is reported by `config check`, the log and
//! a metric.

use convoke_tests::{Fleet, Launch, Node};

use super::shell;
use crate::security::{check, credentials, expect_clean, in_pki_mode, metric};

/// Issues node 1's certificate from the intermediate CA `middle`, and node 2's from `issuer`. The
/// returned function runs a script in which `$peer` is node 2's name.
fn prepare(issuer: &str) -> (Fleet, impl Fn(&Fleet, &str)) {
    let fleet = Fleet::new();
    let [own, peer] = [1, 2].map(|n| fleet.name(n));
    let script = format!(
        r#"root ca/ca root; root other other
        cat other.pem >> ca/ca.pem
        for ca in middle sibling; do issue $ca ca/ca "$ec" basicConstraints=CA:TRUE; done
        node {own} middle "$ec"
        node {peer} {issuer} "$ec" crlDistributionPoints=URI:http://ca.example.org/crl
        revoke '' middle"#
    );
    shell(&fleet, &script);
    let change = move |fleet: &Fleet, script: &str| shell(fleet, &format!("peer={peer}\n{script}"));
    (fleet, change)
}

fn without_crl(fleet: &Fleet, n: u8) -> Launch {
    in_pki_mode(fleet, n, "ca").env("CONVOKE_SECURITY_CRL", "")
}

/// Runs a script that revokes node 2 while it is a member, and returns node 1.
#[track_caller]
fn expect_cut_off(issuer: &str, script: &str) -> (Fleet, Node) {
    let (fleet, change) = prepare(issuer);
    let (member, peer) = (
        in_pki_mode(&fleet, 1, "ca").start(),
        without_crl(&fleet, 2).start(),
    );
    peer.join(&member.name);
    change(&fleet, script);
    member.wait_for_log(&[&peer.name, "its certificate is revoked"]);
    member.wait_for_state(&peer.name, "failed");
    assert_eq!(credentials(&member)["revoked"], 1);
    assert_eq!(metric(&member, "crls_ineffective"), 0.0);
    check(&in_pki_mode(&fleet, 1, "ca")).expect_code(0);
    (fleet, member)
}

#[test]
fn a_list_appended_to_a_file_without_a_final_newline_applies() {
    let script = r#"{ printf %s "$(list '' other)"; list $peer middle; } > new; mv new ca/crl.pem"#;
    expect_cut_off("middle", script);
}

#[test]
fn a_list_after_a_byte_order_mark_applies() {
    let script =
        r"{ printf '\357\273\277'; list $peer middle; list '' other; } > new; mv new ca/crl.pem";
    expect_cut_off("middle", script);
}

#[test]
fn a_list_with_another_distribution_point_applies() {
    let point = r"issuingDistributionPoint=critical,@p\n[p]\nfullname=URI:https://ca.example.org/crl\nonlyuser=TRUE";
    expect_cut_off("middle", &format!("revoke $peer middle '{point}'"));
}

#[test]
fn a_list_that_spells_its_issuer_differently_applies() {
    let script = "cp middle.key twin.key
        openssl req -x509 -key twin.key -subj /CN=MIDDLE -out twin.pem
        revoke $peer twin";
    expect_cut_off("middle", script);
}

#[test]
fn a_list_with_an_unsupported_signature_algorithm_applies() {
    expect_cut_off("middle", "revoke $peer middle '' '-md sha512'");
}

#[test]
fn the_list_of_another_intermediate_applies_and_is_checked_against_its_certificate() {
    let script = "{ list $peer sibling; cat sibling.pem; } > new; mv new ca/crl.pem";
    expect_cut_off("sibling", script);
}

#[test]
fn an_outdated_list_applies_with_a_warning() {
    let dates = "-crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z";
    let (fleet, member) = expect_cut_off("middle", &format!("revoke $peer middle '' '{dates}'"));
    member.wait_for_log(&["WARN", "past its next update"]);
    member.wait_for_metric("convoke_crls_outdated", 1..=1);
    check(&in_pki_mode(&fleet, 1, "ca")).expect_complaint(&["warning", "past its next update"]);
}

#[test]
fn a_list_that_cannot_take_effect_is_reported_until_it_is_corrected() {
    let (fleet, change) = prepare("middle");
    let launch = in_pki_mode(&fleet, 1, "ca");
    let (member, peer) = (launch.clone().start(), without_crl(&fleet, 2).start());
    peer.join(&member.name);
    change(&fleet, "cp ca/ca.pem roots");
    for (script, cause) in [
        (
            "root twin middle; revoke $peer twin",
            r#"does not match the key of the CA "middle""#,
        ),
        ("root far far; revoke $peer far", r#"unknown issuer "far""#),
        (
            "list $peer middle >> ca/ca.pem",
            "move it to the file that security.crl names",
        ),
        (
            "cat sibling.pem >> ca/ca.pem; revoke sibling ca/ca",
            r#"cannot revoke the CA "sibling""#,
        ),
    ] {
        change(&fleet, script);
        check(&launch).expect_code(78).expect_complaint(&[cause]);
        member.wait_for_log(&["WARN", cause]);
        member.wait_for_metric("convoke_crls_ineffective", 1..=1);
        change(&fleet, "cp roots new; mv new ca/ca.pem; revoke '' middle");
        member.wait_for_metric("convoke_crls_ineffective", 0..=0);
        expect_clean(&launch);
    }
    assert_eq!(metric(&member, "connections_revoked_total"), 0.0);
}

#[test]
fn a_list_from_the_new_key_of_a_ca_applies_to_its_earlier_certificates() {
    let script = r#"mkdir next; issue next/sibling ca/ca "$ec" basicConstraints=CA:TRUE
        { list $peer next/sibling; cat next/sibling.pem; } > new; mv new ca/crl.pem"#;
    expect_cut_off("sibling", script);
}

#[test]
fn a_node_certificate_in_the_ca_file_issues_no_names() {
    let (fleet, change) = prepare("middle");
    let own = fleet.name(1);
    change(
        &fleet,
        &format!(r#"cat {own}.pem >> ca/ca.pem; node $peer {own} "$ec""#),
    );
    check(&in_pki_mode(&fleet, 1, "ca")).expect_code(0);
    let forged = without_crl(&fleet, 2).run_to_end();
    forged.expect_code(78).expect_complaint(&["security.cert"]);
}
