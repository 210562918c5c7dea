//! Peers with another secret, cluster name or protocol version are refused. Both sides report the
//! reason, and neither lists the other.

use std::net::SocketAddr;

use convoke::{NodeName, Secret, TlsIdentity};
use convoke_tests::{Fleet, Node};

/// Asserts that `nodes` and `stranger` do not list each other, and have no event about each other.
#[track_caller]
fn expect_strangers(nodes: &[&Node], stranger: &Node) {
    for (one, other) in nodes
        .iter()
        .flat_map(|node| [(*node, stranger), (stranger, *node)])
    {
        assert_eq!(
            one.view().state_of(&other.name),
            "unknown",
            "{:#?}",
            one.view()
        );
        let heard = one
            .events()
            .into_iter()
            .find(|event| event.node.as_ref() == Some(&other.name));
        assert!(
            heard.is_none(),
            "{} heard of {}: {heard:?}",
            one.name,
            other.name
        );
    }
}

#[test]
fn another_secret_gets_no_further_than_the_handshake() {
    let fleet = Fleet::new();
    let members = fleet.start_cluster(2);
    let stranger = fleet.launch(3).at_home("stranger").start();
    let (inside, outside) = (members[0].view(), stranger.view());

    let joined = stranger.convoke(&["cluster", "join", &members[0].name]);
    joined.expect_code(1).expect_complaint(&["secret"]);
    stranger.wait_for_log(&["secret", &format!("{}:4371", fleet.address(1))]);
    members[0].wait_for_log(&["secret", &fleet.address(3).to_string()]);

    expect_strangers(&[&members[0], &members[1]], &stranger);
    assert_eq!(
        members[0].view().cluster.fingerprint,
        inside.cluster.fingerprint
    );
    assert_eq!(stranger.view().cluster.id, outside.cluster.id);
}

#[test]
fn a_wrong_secret_is_explained_once() {
    let fleet = Fleet::new();
    let members = fleet.start_cluster(2);
    let seeds = ["--seed", &members[0].name, "--seed", &members[1].name];
    let stranger = fleet.launch(3).at_home("stranger").args(&seeds).start();
    stranger.wait_for_status_line(&["has another secret too"]);
    let log = stranger.log();
    assert!(
        log.contains("different secret") && !log.contains("cannot reach seed"),
        "{log}"
    );
    for command in [
        &["cluster", "status"][..],
        &["health"],
        &["diagnose", &members[0].name],
        &["cluster", "join", &members[0].name],
    ] {
        let result = stranger.convoke(command);
        let text = result.stdout + &result.stderr;
        let counts = ["different secret", "copy the"].map(|it| text.matches(it).count());
        assert_eq!(counts, [1, 1], "{text}");
    }
}

#[test]
fn another_cluster_name_is_refused_on_both_sides() {
    let fleet = Fleet::new();
    let members = fleet.start_cluster(2);
    let stranger = fleet
        .launch(3)
        .env("CONVOKE_CLUSTER_NAME", "orchestra")
        .start();
    let (inside, outside) = (members[0].view(), stranger.view());
    assert_eq!(outside.cluster.name, "orchestra");

    let joined = stranger.convoke(&["cluster", "join", &members[0].name]);
    joined
        .expect_code(1)
        .expect_complaint(&["convoke", "orchestra", "cluster.name"]);
    members[0].wait_for_log(&["orchestra", &stranger.name]);
    stranger.wait_for_log(&["orchestra", "\"convoke\""]);

    expect_strangers(&[&members[0], &members[1]], &stranger);
    assert_eq!(
        members[0].view().cluster.fingerprint,
        inside.cluster.fingerprint
    );
    assert_eq!(stranger.view().cluster.id, outside.cluster.id);
}

/// Valid credentials for a test peer that speaks a future protocol version.
fn identity_of_the_future(fleet: &Fleet, n: u8) -> TlsIdentity {
    let secret =
        Secret::load(&fleet.folder().join("config/convoke/secret")).expect("a node made it");
    let name: NodeName = fleet.name(n).parse().expect("a valid name");
    TlsIdentity::new(&name, &secret).expect("a certificate")
}

const FUTURE: &[u8] = b"convoke/99";

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_of_another_version_is_refused_and_logged() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let target: NodeName = node.name.parse().expect("a valid name");
    let identity = identity_of_the_future(&fleet, 9);
    let local = SocketAddr::from((fleet.address(9), 0));
    let endpoint = quinn::Endpoint::client(local).expect("the fleet's own address");
    let connecting = endpoint.connect_with(
        identity.client_config(FUTURE),
        SocketAddr::from((fleet.address(1), 4371)),
        &convoke::identity::server_name(target.id()),
    );
    let refused = connecting.expect("the configuration is complete").await;
    let error = refused.expect_err("no protocol in common").to_string();
    assert!(
        error.contains("120") || error.to_lowercase().contains("protocol"),
        "{error}"
    );
    node.wait_for_log(&["version", &fleet.address(9).to_string()]);
    node.expect_alone();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_of_another_version_gives_a_clear_error() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let before = node.view();
    let identity = identity_of_the_future(&fleet, 9);
    let listen = SocketAddr::from((fleet.address(9), 4379));
    let endpoint = quinn::Endpoint::server(identity.server_config(FUTURE), listen);
    let endpoint = endpoint.expect("the fleet's own address");
    let accepting = tokio::spawn(async move {
        while let Some(incoming) = endpoint.accept().await {
            // The handshake fails. The test checks how the dialing node reports that.
            let _ = incoming.await;
        }
    });
    let joined = node.convoke(&["cluster", "join", &fleet.name(9)]);
    joined
        .expect_code(1)
        .expect_complaint(&["version", &listen.to_string()]);
    node.wait_for_log(&["version", &listen.to_string()]);
    assert_eq!(node.view().cluster.id, before.cluster.id);
    node.expect_alone();
    accepting.abort();
}
