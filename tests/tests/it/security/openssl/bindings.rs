//! SPIFFE IDs and DNS names in place of the `convoke://` URI.

use convoke_tests::{Fleet, Launch, Node};

use super::{named, shell};
use crate::security::check;

/// A node whose certificate has these subject alternative names.
fn bound(fleet: &Fleet, n: u8, name: &str, names: &str, bindings: &str) -> Launch {
    let script = format!(
        r#"[ -d ca ] || root ca/ca root
        issue n{n} ca/ca "$ec" 'subjectAltName={names}'"#
    );
    shell(fleet, &script);
    named(fleet, n, name)
        .env("CONVOKE_SECURITY_MODE", "pki")
        .env("CONVOKE_SECURITY_CA", "ca/ca.pem")
        .env("CONVOKE_SECURITY_CERT", format!("n{n}.pem"))
        .env("CONVOKE_SECURITY_KEY", format!("n{n}.key"))
        .env("CONVOKE_SECURITY_NAME_BINDINGS", bindings)
}

#[test]
fn bound_and_certified_names_form_one_cluster() {
    let (fleet, bindings) = (Fleet::new(), "dns:{host},spiffe://td/sa/shared");
    let nodes = [
        (1, "a@one.test", "DNS:www.test,DNS:ONE.test"),
        (2, "a@two.test", "URI:spiffe://td/sa/shared"),
        (3, "a@three.test", "URI:spiffe://td/sa/shared"),
        (4, "a@four.test", "URI:convoke://a@four.test"),
    ]
    .map(|(n, name, names)| bound(&fleet, n, name, names, bindings).start());
    let seed = format!("{}:4370", fleet.address(1));
    nodes[1..].iter().for_each(|node| drop(node.join(&seed)));
    Node::wait_until_one(&nodes.each_ref());
    let call = nodes[1].convoke(&["call", "a@three.test", "ping"]);
    call.expect_code(0);
}

#[test]
fn a_peer_applies_its_own_bindings_in_both_directions() {
    let (fleet, own) = (Fleet::new(), "spiffe://td/{host}");
    let member = bound(&fleet, 1, "a@one.test", "URI:spiffe://td/one.test", own).start();
    // The second node has the SPIFFE ID of a third node. Its own bindings let that ID claim any name,
    // but the member's bindings do not.
    let lax = format!("{own},spiffe://td/three.test");
    let other = bound(&fleet, 2, "a@two.test", "URI:spiffe://td/three.test", &lax).start();
    for (from, to) in [(&other, 1), (&member, 2)] {
        from.convoke(&["cluster", "join", &format!("{}:4370", fleet.address(to))])
            .expect_code(1)
            .expect_complaint(&["does not name the node that presented it"]);
    }
    member.expect_alone();
}

#[test]
fn a_certificate_that_does_not_match_is_refused_with_the_name_that_it_needs() {
    let fleet = Fleet::new();
    for (names, bindings, cause) in [
        ("DNS:one.x.test", "", "or set security.name_bindings"),
        ("DNS:*.x.test", "dns:{host}", "or DNS:one.x.test"),
        (
            "URI:spiffe://other/a",
            "spiffe://td/{name}",
            "or URI:spiffe://td/a",
        ),
        (
            "DNS:one.x.test,URI:convoke://b@h",
            "dns:{host}",
            "issued for b@h",
        ),
        ("DNS:one.x.test", "dns:*.x.test", "may contain only"),
    ] {
        let launch = bound(&fleet, 1, "a@one.x.test", names, bindings);
        check(&launch).expect_code(78).expect_complaint(&[cause]);
        launch
            .run_to_end()
            .expect_code(78)
            .expect_complaint(&[cause]);
    }
}
