//! Credentials that change under a running node: sessions, probes, rotation and force-leave.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;
use std::path::Path;
use std::time::Duration;

use convoke::ca::Authority;
use convoke::identity::{GOSSIP_ALPN, RPC_ALPN, server_name};
use convoke::secret::Keyring;
use convoke::security::{PkiFiles, RotationError, Secrets, Security, Stage};
use convoke::testing::Cluster;
use convoke::{CallError, MemberState, Node, Options, Payload, RemoveError, Secret, TlsIdentity};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::common::*;

const DAY: Duration = Duration::from_secs(86_400);

fn with_secrets(secrets: Secrets) -> Security {
    Security {
        secrets,
        ..Security::default()
    }
}

fn certified(directory: &Path, node: &str) -> Security {
    let ca = directory.join("ca");
    let authority = Authority::open(&ca)
        .or_else(|_| Authority::create(&ca, DAY))
        .unwrap();
    let [cert, key] = ["pem", "key"].map(|extension| directory.join(format!("{node}.{extension}")));
    authority
        .issue(&name(node), DAY)
        .unwrap()
        .write(&cert, &key)
        .unwrap();
    Security::pki(PkiFiles::new(ca.join("ca.pem"), cert, key))
}

/// Nodes that each have their own secret file.
async fn fleet_with_files(size: usize, directory: &Path) -> (Cluster, Vec<Node>) {
    let original = directory.join("original");
    Secret::load_or_create(&original).unwrap();
    let (cluster, nodes) = fleet(size, |options| {
        let file = directory.join(options.name.as_str());
        std::fs::copy(&original, &file).unwrap();
        options.security = with_secrets(Secrets::File(file));
    })
    .await;
    voted(ms(100), &nodes).await;
    (cluster, nodes)
}

#[tokio::test(start_paused = true)]
async fn a_retired_secret_loses_its_connections_and_cannot_resume_them() {
    let [old, new] = [(); 2].map(|()| Secret::generate());
    let both = Keyring::new(old.clone(), [new.clone()]).unwrap();
    let security = with_secrets(Secrets::Fixed(both));
    let (cluster, nodes) = fleet(1, |options| options.security = security.clone()).await;
    let node = &nodes[0];
    let peer = TlsIdentity::new(&name("b@127.0.0.1"), &old).unwrap();
    let endpoint = client(&cluster[0]);
    let ports = [
        (GOSSIP_ALPN, node.gossip_address()),
        (RPC_ALPN, node.rpc_address()),
    ];
    let ports = ports.map(|(alpn, to)| (peer.client_config(alpn), to));
    let dial = |(config, to): &(quinn::ClientConfig, _)| {
        endpoint
            .connect_with(config.clone(), *to, &server_name(node.name().id()))
            .unwrap()
    };
    let open = [
        dial(&ports[0]).await.unwrap(),
        dial(&ports[1]).await.unwrap(),
    ];
    // Make sure that the session tickets have arrived, by waiting for a response that is sent after them.
    let (mut send, mut receive) = open[1].open_bi().await.unwrap();
    send.write_all(&[0]).await.unwrap();
    send.finish().unwrap();
    receive.read_to_end(100).await.unwrap();

    node.set_security(with_secrets(Secrets::Fixed(new.into())))
        .await
        .unwrap();
    for connection in open {
        let reason = within(ms(100), connection.closed()).await.to_string();
        assert!(reason.contains("retired secret"), "{reason}");
    }
    // A resumed session would succeed without looking at any certificate.
    for port in &ports {
        assert!(dial(port).await.is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn a_retired_secret_also_loses_its_connections_to_the_services() {
    let [old, new] = [(); 2].map(|()| Secret::generate());
    let both = Keyring::new(old.clone(), [new.clone()]).unwrap();
    let (cluster, nodes) = fleet(2, |options| {
        options.security = with_secrets(Secrets::Fixed(both.clone()));
    })
    .await;
    // The name is a running member's, so only the certificate can end this connection.
    let peer = TlsIdentity::new(nodes[1].name(), &old).unwrap();
    let config = peer.client_config(b"convoke-services/1");
    let endpoint = client(&cluster[0]);
    let server = server_name(nodes[0].name().id());
    let connecting = endpoint.connect_with(config, nodes[0].rpc_address(), &server);
    let connection = connecting.unwrap().await.unwrap();
    until(ms(100), "the connection is served", || {
        (nodes[0].stats().services.connections == 0).then(String::new)
    })
    .await;

    let only_new = with_secrets(Secrets::Fixed(new.into()));
    nodes[0].set_security(only_new).await.unwrap();
    let reason = within(ms(100), connection.closed()).await;
    assert!(reason.to_string().contains("retired secret"), "{reason}");
}

/// Calls in both directions between two nodes, whose handlers wait to be released.
struct HeldCalls {
    release: watch::Sender<bool>,
    calls: Vec<JoinHandle<Result<Payload, CallError>>>,
}

impl HeldCalls {
    async fn start(nodes: &[Node]) -> Self {
        let (release, mut calls) = (watch::Sender::new(false), Vec::new());
        for (from, to) in [(0, 1), (1, 0)] {
            let (caller, server, gate) = (nodes[from].clone(), &nodes[to], release.clone());
            let handler = move |_| {
                let mut gate = gate.subscribe();
                async move { gate.wait_for(|it| *it).await.map(|_| Self::response()) }
            };
            server.handle_calls("held", handler).unwrap();
            let name = server.name().clone();
            calls.push(tokio::spawn(async move {
                caller.call(&name, "held", "", NEVER).await
            }));
            until(ms(100), "the handler runs", || {
                (release.receiver_count() < calls.len()).then(String::new)
            })
            .await;
        }
        Self { release, calls }
    }

    /// Large enough to be in transit for several round trips.
    fn response() -> Payload {
        vec![7; 1 << 20].into()
    }

    async fn finish(self) {
        self.release.send_replace(true);
        for call in self.calls {
            let response = within(ms(100), call).await.unwrap();
            assert!(response.unwrap() == Self::response());
        }
    }
}

async fn until_connections(node: &Node, wanted: impl Fn(u64) -> bool) {
    until(
        secs(3),
        "the service connection count is as expected",
        || {
            let open = node.stats().services.connections;
            (!wanted(open)).then(|| open.to_string())
        },
    )
    .await;
}

/// Makes calls and RPC requests in both directions, for longer than an idle connection takes to drain.
async fn keep_busy(nodes: &[Node]) {
    let began = tokio::time::Instant::now();
    while began.elapsed() < Duration::from_secs(5) {
        for (from, to) in [(0, 1), (1, 0)] {
            let call = nodes[from].call(nodes[to].name(), "ping", "", TIMEOUT);
            call.await.unwrap();
            for (_, answer) in nodes[from].fingerprints(TIMEOUT).await {
                answer.unwrap();
            }
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_renewal_lets_calls_finish_and_then_closes_their_connection() {
    let directory = tempfile::tempdir().unwrap();
    let (_cluster, nodes) = fleet(2, |options| {
        options.security = certified(directory.path(), options.name.as_str());
    })
    .await;
    let held = HeldCalls::start(&nodes).await;
    let renewed = certified(directory.path(), nodes[0].name().as_str());
    nodes[0].set_security(renewed).await.unwrap();
    keep_busy(&nodes).await;
    until_connections(&nodes[1], |open| open >= 2).await;
    held.finish().await;
    // The old connection must close despite constant traffic, which shows that new work uses the new one.
    tokio::select! {
        () = until_connections(&nodes[1], |open| open == 1) => {}
        () = async { loop { keep_busy(&nodes).await; } } => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_rotation_waits_for_calls_in_progress() {
    let directory = tempfile::tempdir().unwrap();
    let (_cluster, nodes) = fleet_with_files(3, directory.path()).await;
    let held = HeldCalls::start(&nodes).await;
    let former = nodes[0].credentials().secrets;
    let work = async {
        until(ms(100), "the secret is switched", || {
            (nodes[0].credentials().secrets[0] == former[0]).then(String::new)
        })
        .await;
        keep_busy(&nodes).await;
        assert!(nodes[0].credentials().secrets.contains(&former[0]));
        held.finish().await;
    };
    let (rotated, ()) = tokio::join!(nodes[2].rotate_secret(false, drop), work);
    assert_eq!(
        nodes[0].credentials().secrets,
        [rotated.unwrap().fingerprint]
    );
    keep_busy(&nodes).await;
    for node in &nodes {
        assert_eq!(node.stats().connections_revoked, 0, "{node:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn retiring_a_secret_cuts_a_connection_that_is_draining() {
    let [old, new] = [(); 2].map(|()| Secret::generate());
    let keyring = |first: &Secret, second: &Secret| {
        with_secrets(Secrets::Fixed(
            Keyring::new(first.clone(), [second.clone()]).unwrap(),
        ))
    };
    let (_cluster, nodes) = fleet(2, |options| {
        options.security = keyring(&old, &new);
    })
    .await;
    let held = HeldCalls::start(&nodes).await;
    nodes[0].set_security(keyring(&new, &old)).await.unwrap();
    until_connections(&nodes[1], |open| open >= 2).await;
    nodes[1]
        .set_security(with_secrets(Secrets::Fixed(new.into())))
        .await
        .unwrap();
    for call in held.calls {
        let ended = within(ms(100), call).await.unwrap();
        assert_matches!(ended, Err(CallError::Disconnected(_)));
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_and_abandoned_rotations_never_split_the_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let (_cluster, nodes) = fleet_with_files(3, directory.path()).await;
    let _ = tokio::join!(
        nodes[0].rotate_secret(false, drop),
        nodes[1].rotate_secret(false, drop)
    );
    let (reached, mut stages) = tokio::sync::mpsc::unbounded_channel();
    tokio::select! {
        ended = nodes[1].rotate_secret(false, |progress| reached.send(progress).unwrap()) => panic!("{ended:?}"),
        () = async { while stages.recv().await.unwrap().stage != Stage::Switch {} } => {}
    }
    let rotated = nodes[2].rotate_secret(false, drop).await.unwrap();
    assert!(rotated.resumed && rotated.members == 3, "{rotated:?}");
    for (_, status) in nodes[0].member_credentials(TIMEOUT).await {
        assert_eq!(status.unwrap().secrets, [rotated.fingerprint.as_str()]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_forced_rotation_warns_of_a_member_that_leaves_in_the_last_stage() {
    let directory = tempfile::tempdir().unwrap();
    let (cluster, nodes) = fleet_with_files(3, directory.path()).await;
    let (reached, mut stages) = tokio::sync::mpsc::unbounded_channel();
    let mut rotation = Box::pin(nodes[0].rotate_secret(true, |it| reached.send(it).unwrap()));
    tokio::select! {
        ended = &mut rotation => panic!("{ended:?}"),
        () = async { while stages.recv().await.unwrap().stage != Stage::Retire {} } => {}
    }
    cluster[2].stop().await;
    let rotated = rotation.await.unwrap();
    assert_eq!((rotated.members, rotated.skipped.len()), (2, 0));
    let warning = "n2@127.0.0.3 left during the last stage, and may still accept the old secret";
    assert!(rotated.warnings.concat().contains(warning), "{rotated:?}");
}

#[tokio::test(start_paused = true)]
async fn a_member_without_a_writable_file_is_named_before_anything_changes() {
    let directory = tempfile::tempdir().unwrap();
    let (_cluster, nodes) = fleet_with_files(2, directory.path()).await;
    let fixed = Keyring::load(&directory.path().join("original")).unwrap();
    nodes[1]
        .set_security(with_secrets(Secrets::Fixed(fixed)))
        .await
        .unwrap();
    let before = nodes[0].credentials();
    let error = nodes[0].rotate_secret(false, drop).await.unwrap_err();
    assert_matches!(
        error,
        RotationError::Blocked {
            stage: Stage::Check,
            ..
        },
        "{error}"
    );
    assert!(
        error
            .to_string()
            .contains("n1@127.0.0.2 has no writable secret file"),
        "{error}"
    );
    assert_eq!(nodes[0].credentials(), before);
}

#[tokio::test(start_paused = true)]
async fn only_permitted_nodes_can_force_leave_even_if_another_ignores_the_list() {
    let directory = tempfile::tempdir().unwrap();
    let (_cluster, nodes) = fleet(5, |options| {
        options.security = certified(directory.path(), options.name.as_str());
        if options.name.as_str() != "n4@127.0.0.5" {
            options.security.force_leave_by = vec!["n0@*".into()];
        }
    })
    .await;
    let refusal = nodes[1].check_force_leave().unwrap_err().to_string();
    assert!(refusal.contains("n0@*"), "{refusal}");
    let forbidden = nodes[1].remove_member(nodes[2].name()).await;
    assert_matches!(forbidden, Err(RemoveError::NotPermitted(_)));
    let myself = nodes[1].remove_member(nodes[1].name()).await;
    assert_eq!(myself, Err(RemoveError::Myself));

    nodes[4].remove_member(nodes[2].name()).await.unwrap();
    until(ms(100), "the victim has ignored the removal", || {
        (nodes[2].stats().removals_unconfirmed == 0).then(String::new)
    })
    .await;
    assert!(
        nodes[..4]
            .iter()
            .all(|at| state(nodes[2].name(), at).is_some_and(MemberState::is_running))
    );

    nodes[4].abort();
    for removed in [4, 3] {
        nodes[0].remove_member(nodes[removed].name()).await.unwrap();
        all_hold(ms(100), &nodes[..3], nodes[removed].name(), None).await;
    }
    converged(ms(100), &nodes[..3]).await;
}

#[tokio::test(start_paused = true)]
async fn in_pki_mode_reset_probes_are_answered_and_a_clone_is_not_the_node_itself() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = hosts(2);
    cluster.configure(|options| {
        options.security = certified(directory.path(), options.name.as_str());
        (options.secret, options.data_dir) = (Secret::generate(), None);
    });
    cluster.start().await.unwrap();
    let (node, peer) = (cluster[0].node(), cluster[1].node());
    let clone = Options {
        listen: Some(cluster[0].address()),
        ..cluster[0].options()
    };
    let clone = Node::start(clone).await.unwrap();
    // The last check of a diagnosis is a reset probe from the peer.
    let diagnosis = node.diagnose(&address(&peer)).await;
    let last = diagnosis.steps.last().unwrap();
    assert_matches!(
        last.1,
        convoke::diagnose::Outcome::Good(_),
        "{diagnosis:#?}"
    );
    let diagnosis = format!("{:?}", node.diagnose(&address(&clone)).await);
    assert!(
        diagnosis.contains("conflict") && !diagnosis.contains("routes back"),
        "{diagnosis}"
    );
}
