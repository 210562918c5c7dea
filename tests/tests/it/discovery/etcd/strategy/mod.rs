//! The strategy without a node: registration, listing, watching and errors.

mod certificates;
mod elections;
mod logins;
mod proxies;
mod recovery;
mod watched;

use std::io::Write;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::{Duration, Instant};

use convoke_discovery::etcd::{ClientFiles, Credentials, Etcd as Found, EtcdOptions, TlsFiles};
use convoke_discovery::{Me, Seed, Strategy, Watch, WatchOptions, watch};
use convoke_tests::server::{Authority, Etcd, Issued};
use convoke_tests::{Fleet, TIMEOUT, eventually};
use tokio::time::{sleep, timeout};

/// The TTL in tests of renewal and expiry. A renewal may be late by two thirds of it.
const TTL: Duration = Duration::from_secs(8);
/// A lease of [`TTL`] is gone after this time unless it was renewed.
const EXPIRY: Duration = Duration::from_secs(12);

fn me(node: u8) -> Me {
    me_in("fleet", node)
}

fn me_in(cluster: &str, node: u8) -> Me {
    Me {
        name: format!("n{node}@10.0.0.{node}").parse().expect("a name"),
        address: format!("10.0.0.{node}:4370").parse().expect("an address"),
        cluster: cluster.into(),
    }
}

fn seed(node: u8) -> Seed {
    Seed::Address(me(node).address)
}

fn options(urls: &[String]) -> EtcdOptions {
    EtcdOptions {
        servers: urls.iter().map(|url| url.parse().expect("a URL")).collect(),
        // No lease expires during a test.
        node_ttl: TIMEOUT * 4,
        ..EtcdOptions::default()
    }
}

fn at(etcd: &Etcd, node: u8) -> Found {
    Found::new(&me(node), options(&etcd.urls()))
}

fn short_lived(node: u8, options: EtcdOptions) -> Found {
    let node_ttl = TTL;
    Found::new(
        &me(node),
        EtcdOptions {
            node_ttl,
            ..options
        },
    )
}

fn key(node: u8) -> String {
    format!("convokecl/fleet/nodes/n{node}@10.0.0.{node}")
}

async fn found(strategy: &Found) -> Vec<Seed> {
    strategy.discover().await.expect("etcd answers")
}

async fn register(strategy: &Found) {
    strategy.register().await.expect("registration succeeds");
}

/// Runs the strategy in a discovery loop, and waits for its registration.
fn run_every(interval: Duration, strategy: Found) -> Watch {
    let schedule = WatchOptions {
        interval,
        ..WatchOptions::default()
    };
    let running = watch(Arc::new(strategy), schedule, |_| Box::pin(async {}));
    eventually("the node registers", || registration(&running));
    running
}

fn registration(running: &Watch) -> Result<(), String> {
    let registration = running.status().registration.ok_or("no attempt yet")?;
    registration.outcome.map_err(|error| error.to_string())
}

/// Asserts that both discovery and registration fail. Each error must contain these words, and must not
/// reveal the password.
async fn expect_complaint(options: EtcdOptions, words: &[&str]) {
    let password = options
        .credentials
        .clone()
        .map(|credentials| credentials.password);
    let strategy = Found::new(&me(1), options);
    let asked = strategy.discover().await.expect_err("discovery fails");
    expect_words(&asked.to_string(), words);
    let told = strategy.register().await.expect_err("registration fails");
    expect_words(&told.to_string(), words);
    let shown = format!("{asked} {asked:?} {told} {told:?}");
    assert!(
        !password.is_some_and(|password| shown.contains(&password)),
        "the password is shown: {shown}"
    );
}

#[track_caller]
fn expect_words(text: &str, words: &[&str]) {
    for word in words {
        assert!(text.contains(word), "no {word:?} in {text:?}");
    }
}

/// Waits until etcd has exactly these keys.
async fn until_keys(etcd: &Etcd, expected: &[String]) {
    let began = Instant::now();
    loop {
        let keys = etcd.keys("");
        if keys == expected {
            return;
        }
        assert!(began.elapsed() < TIMEOUT, "{keys:?}, not {expected:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_register_are_found_and_those_that_withdraw_are_not() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let (one, two) = (at(&etcd, 1), at(&etcd, 2));
    assert_eq!(found(&one).await, []);
    register(&one).await;
    register(&two).await;
    assert_eq!(etcd.keys(""), [key(1), key(2)]);
    let value = etcd.ctl(&["get", "--print-value-only", &key(2)]);
    expect_words(
        &value,
        &[r#""address":"10.0.0.2:4370""#, r#""node":"n2@10.0.0.2""#],
    );
    assert_eq!(found(&one).await, [seed(1), seed(2)]);
    one.withdraw().await.expect("withdrawal succeeds");
    assert_eq!(etcd.keys(""), [key(2)]);
    assert_eq!(found(&two).await, [seed(2)]);
    one.withdraw().await.expect("a second withdrawal succeeds");
    let leases = etcd.ctl(&["lease", "list"]);
    assert_eq!(
        leases.lines().count(),
        2,
        "a heading and one lease: {leases}"
    );
    register(&one).await;
    assert_eq!(found(&two).await, [seed(1), seed(2)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registration_outlives_its_time_to_live_while_its_process_lives_and_no_longer() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let [one, two] = [1, 2].map(|n| short_lived(n, options(&etcd.urls())));
    register(&one).await;
    register(&two).await;
    sleep(EXPIRY).await;
    assert_eq!(etcd.keys(""), [key(1), key(2)]);
    etcd.expect_leases_of(TTL);
    // Like a killed process, a dropped strategy neither renews nor revokes its lease.
    let long_lived = at(&etcd, 3);
    register(&long_lived).await;
    drop((long_lived, two));
    until_keys(&etcd, &[key(1), key(3)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clusters_of_other_names_and_prefixes_never_meet_in_one_etcd() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let of = |prefix: &str, cluster: &str, node| {
        let prefix = prefix.into();
        Found::new(
            &me_in(cluster, node),
            EtcdOptions {
                prefix,
                ..options(&etcd.urls())
            },
        )
    };
    let all = [
        of("convokecl", "fleet", 1),
        of("convokecl", "fleet2", 2),
        of("convokecl", "fleet/nodes", 3),
        of("convokecl/fleet/nodes", "x", 4),
        of("convokecl", "zzz", 5),
        of("zzz", "fleet", 6),
        of("convokecl", "fleet%2Fnodes", 7),
    ];
    for strategy in &all {
        register(strategy).await;
    }
    etcd.ctl(&["put", "convokecl/fleet/nodes0", "{}"]);
    etcd.ctl(&["put", "zzzz", "{}"]);
    for (node, strategy) in (1..).zip(&all) {
        assert_eq!(found(strategy).await, [seed(node)]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn manually_written_keys_are_read_and_garbage_is_skipped() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    etcd.ctl(&["put", "convokecl/fleet/nodes/a@10.0.0.9", ""]);
    etcd.ctl(&["put", "convokecl/fleet/nodes/b@10.0.0.9", "garbage"]);
    etcd.ctl(&[
        "put",
        "convokecl/fleet/nodes/garbage",
        r#"{"address":"10.0.0.8:1"}"#,
    ]);
    etcd.ctl(&[
        "put",
        "convokecl/fleet/nodes/c@h.example",
        r#"{"address":"10.0.0.7:1"}"#,
    ]);
    let expected = ["a@10.0.0.9", "10.0.0.7:1"].map(|text| text.parse::<Seed>().expect(text));
    assert_eq!(found(&at(&etcd, 1)).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_watch_reports_another_node_but_not_the_own_registration() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let (one, two) = (at(&etcd, 1), at(&etcd, 2));
    found(&one).await;
    register(&one).await;
    let quiet = timeout(Duration::from_millis(500), one.changed()).await;
    quiet.expect_err("the node's own registration is not reported");
    // A change between two calls of `changed` is reported by the second.
    register(&two).await;
    timeout(TIMEOUT, one.changed())
        .await
        .expect("another node's registration is reported");
    assert_eq!(found(&one).await, [seed(1), seed(2)]);
    let (waited, ()) = tokio::join!(timeout(TIMEOUT, one.changed()), async {
        two.withdraw().await.expect("withdrawal succeeds");
    });
    waited.expect("a withdrawal is reported");
    assert_eq!(found(&one).await, [seed(1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compacted_revision_causes_a_new_list() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let one = at(&etcd, 1);
    register(&one).await;
    found(&one).await;
    for _ in 0..3 {
        etcd.ctl(&["put", "elsewhere", "x"]);
    }
    let status = etcd.ctl(&["get", "elsewhere", "-w", "json"]);
    let status: serde_json::Value = serde_json::from_str(&status).expect("etcdctl prints JSON");
    etcd.ctl(&["compaction", &status["header"]["revision"].to_string()]);
    timeout(TIMEOUT, one.changed())
        .await
        .expect("the compaction is reported as a change");
    found(&one).await;
    timeout(Duration::from_millis(500), one.changed())
        .await
        .expect_err("nothing has changed since the last list");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manually_deleted_key_is_written_again() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let one = at(&etcd, 1);
    register(&one).await;
    found(&one).await;
    etcd.ctl(&["del", &key(1)]);
    timeout(TIMEOUT, one.changed())
        .await
        .expect("the deletion is reported");
    assert_eq!(found(&one).await, []);
    register(&one).await;
    assert_eq!(found(&one).await, [seed(1)]);
    // The rewritten key is still attached to the lease.
    one.withdraw().await.expect("withdrawal succeeds");
    assert_eq!(etcd.keys(""), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_lease_is_reported_and_replaced() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start(&fleet);
    let one = short_lived(1, options(&etcd.urls()));
    register(&one).await;
    let leases = etcd.ctl(&["lease", "list"]);
    let lease = leases.lines().nth(1).expect("there is one");
    etcd.ctl(&["lease", "revoke", lease]);
    timeout(TIMEOUT, one.changed())
        .await
        .expect("the lost lease is reported");
    register(&one).await;
    assert_eq!(etcd.keys(""), [key(1)]);

    etcd.kill(0);
    one.discover().await.expect_err("etcd is down");
    etcd.start_afresh(0);
    timeout(TIMEOUT, one.changed())
        .await
        .expect("the lost lease is reported");
    register(&one).await;
    assert_eq!(found(&one).await, [seed(1)]);
    sleep(EXPIRY).await;
    assert_eq!(etcd.keys(""), [key(1)], "the new lease is kept alive");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_survives_an_etcd_outage_longer_than_its_ttl() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start(&fleet);
    let one = short_lived(1, options(&etcd.urls()));
    register(&one).await;
    etcd.kill(0);
    sleep(EXPIRY).await;
    etcd.start_again(0);
    sleep(EXPIRY).await;
    assert_eq!(etcd.keys(""), [key(1)]);
    assert_eq!(found(&one).await, [seed(1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_of_the_server_between_two_calls_goes_unnoticed() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start(&fleet);
    let one = at(&etcd, 1);
    found(&one).await;
    etcd.kill(0);
    etcd.start_again(0);
    assert_eq!(found(&one).await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_loss_of_any_one_of_three_servers_goes_unnoticed() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start_three(&fleet);
    let [one, two] = [1, 2].map(|n| short_lived(n, options(&etcd.urls())));
    register(&one).await;
    register(&two).await;
    for victim in 0..3 {
        found(&one).await;
        found(&two).await;
        etcd.kill(victim);
        for _ in 0..3 {
            assert_eq!(found(&one).await, [seed(1), seed(2)], "without {victim}");
            assert_eq!(found(&two).await, [seed(1), seed(2)], "without {victim}");
            register(&one).await;
        }
        if victim == 0 {
            found(&one).await;
            listening_for(&one, EXPIRY).await;
        }
        etcd.start_again(victim);
    }
    assert_eq!(etcd.keys(""), [key(1), key(2)]);
}

/// Asserts that the watch reports no change for `span`.
async fn listening_for(strategy: &Found, span: Duration) {
    timeout(span, strategy.changed())
        .await
        .expect_err("nobody came or went");
}

#[tokio::test(flavor = "multi_thread")]
async fn several_pages_are_listed_and_an_oversized_listing_is_an_error() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let one = at(&etcd, 1);
    for batch in 0..6 {
        let puts: Vec<String> = (0..100)
            .map(|n| format!("put convokecl/fleet/nodes/n{n}@10.0.{batch}.1 \"\"\n"))
            .collect();
        etcd.transaction(&puts.concat());
    }
    assert_eq!(found(&one).await.len(), 600);
    let large = "x".repeat(1_400_000);
    for n in 0..4 {
        etcd.put_long(&format!("convokecl/fleet/nodes/long{n}@h"), &large);
    }
    let error = one
        .discover()
        .await
        .expect_err("the listing exceeds the size limit")
        .to_string();
    expect_words(&error, &["convokecl/fleet/nodes/", "EtcdOptions::prefix"]);
    register(&one).await;
}

fn secured(etcd: &Etcd, ca: &Authority, client: Option<&Issued>) -> EtcdOptions {
    let client = client.map(|issued| ClientFiles {
        certificate: issued.certificate.clone(),
        key: issued.key.clone(),
    });
    let tls = Some(TlsFiles {
        ca: ca.certificate(),
        client,
    });
    EtcdOptions {
        tls,
        ..options(&etcd.urls())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn over_tls_both_sides_authenticate() {
    let fleet = Fleet::new();
    let etcd = Etcd::start_tls(&fleet);
    let tls = etcd.tls();
    let right = Found::new(&me(1), secured(&etcd, &tls.authority, Some(&tls.client)));
    register(&right).await;
    assert_eq!(found(&right).await, [seed(1)]);

    let stranger = Authority::new();
    expect_complaint(
        secured(&etcd, &stranger, Some(&tls.client)),
        &["not signed by a CA in TlsFiles::ca", &etcd.urls()[0]],
    )
    .await;
    expect_complaint(
        secured(&etcd, &tls.authority, None),
        &[
            "rejected the client certificate",
            "none is configured",
            "ClientFiles::certificate",
        ],
    )
    .await;
    let strange = stranger.issue("client", None);
    expect_complaint(
        secured(&etcd, &tls.authority, Some(&strange)),
        &["rejected the client certificate", "another CA"],
    )
    .await;
    let plain = etcd
        .urls()
        .iter()
        .map(|url| url.replace("https", "http"))
        .collect::<Vec<_>>();
    expect_complaint(options(&plain), &["https://"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_files_are_read_for_every_connection_and_named_when_invalid() {
    let fleet = Fleet::new();
    let etcd = Etcd::start_tls(&fleet);
    let tls = etcd.tls();
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    let ca = folder.path().join("authority.pem");
    let files = TlsFiles {
        ca: ca.clone(),
        ..secured(&etcd, &tls.authority, Some(&tls.client))
            .tls
            .expect("it has files")
    };
    let strategy = Found::new(
        &me(1),
        EtcdOptions {
            tls: Some(files),
            ..options(&etcd.urls())
        },
    );
    for text in [None, Some("no certificate")] {
        if let Some(text) = text {
            std::fs::write(&ca, text).expect("a fresh folder is writable");
        }
        let error = strategy
            .discover()
            .await
            .expect_err("the CA file is missing or invalid")
            .to_string();
        expect_words(&error, &["cannot read", "authority.pem"]);
    }
    std::fs::copy(tls.authority.certificate(), &ca).expect("a fresh folder is writable");
    assert_eq!(found(&strategy).await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tls_mismatch_with_the_server_is_diagnosed() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let authority = Authority::new();
    let tls = TlsFiles {
        ca: authority.certificate(),
        client: None,
    };
    let urls = etcd
        .urls()
        .iter()
        .map(|url| url.replace("http", "https"))
        .collect::<Vec<_>>();
    expect_complaint(
        EtcdOptions {
            tls: Some(tls),
            ..options(&urls)
        },
        &["did not complete the TLS handshake", "http://"],
    )
    .await;
    expect_complaint(options(&urls), &["TlsFiles::ca"]).await;
}

fn with_user(etcd: &Etcd, user: &str, password: &str) -> EtcdOptions {
    let credentials = Some(Credentials {
        user: user.into(),
        password: password.into(),
    });
    EtcdOptions {
        credentials,
        ..options(&etcd.urls())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn users_authenticate_by_password_and_are_limited_by_their_role() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start(&fleet);
    // While authentication is off, a client with credentials is served like any other.
    let right = Found::new(&me(1), with_user(&etcd, "convoke", "secret"));
    found(&right).await;
    // The client's connection, which has no token, stays open when authentication is enabled.
    etcd.enable_users("convoke", "secret", "convokecl/fleet/nodes/");
    register(&right).await;
    assert_eq!(found(&right).await, [seed(1)]);
    timeout(Duration::from_millis(300), right.changed())
        .await
        .expect_err("nothing is new");

    expect_complaint(
        with_user(&etcd, "convoke", "wrong"),
        &[
            "authentication failed for user \"convoke\"",
            "Credentials::password",
        ],
    )
    .await;
    expect_complaint(
        with_user(&etcd, "nobody", "secret"),
        &["authentication failed for user \"nobody\""],
    )
    .await;
    expect_complaint(
        options(&etcd.urls()),
        &["requires authentication", "Credentials::user"],
    )
    .await;
    let elsewhere = EtcdOptions {
        prefix: "elsewhere".into(),
        ..with_user(&etcd, "convoke", "secret")
    };
    expect_complaint(
        elsewhere,
        &[
            "denied user \"convoke\"",
            "etcdctl role grant-permission",
            "elsewhere/fleet/nodes/",
        ],
    )
    .await;
    right.withdraw().await.expect("withdrawal succeeds");
    assert_eq!(etcd.keys(""), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_token_is_renewed() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start(&fleet);
    etcd.enable_users("convoke", "secret", "convokecl/");
    let one = short_lived(1, with_user(&etcd, "convoke", "secret"));
    register(&one).await;
    found(&one).await;
    // Setting a password invalidates the user's tokens.
    etcd.set_password("convoke", "secret");
    assert_eq!(found(&one).await, [seed(1)]);
    sleep(EXPIRY).await;
    assert_eq!(etcd.keys(""), [key(1)], "the lease is kept alive");
    one.withdraw().await.expect("withdrawal succeeds");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_is_not_etcd_is_diagnosed() {
    let address = Fleet::new().address(1);
    let url = |port: u16| vec![format!("http://{address}:{port}")];
    expect_complaint(options(&url(1)), &["cannot connect", "refused", &url(1)[0]]).await;

    let web = TcpListener::bind((address, 0)).expect("a free port");
    let port = web.local_addr().expect("it is bound").port();
    std::thread::spawn(move || {
        for stream in web.incoming() {
            let answer =
                b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
            // The client may have disconnected.
            let _ = stream.and_then(|mut stream| stream.write_all(answer));
        }
    });
    expect_complaint(options(&url(port)), &["not an etcd"]).await;

    let silent = TcpListener::bind((address, 0)).expect("a free port");
    let port = silent.local_addr().expect("it is bound").port();
    expect_complaint(options(&url(port)), &["no response within"]).await;

    expect_complaint(
        options(&["http://etcd.invalid:2379".into()]),
        &["cannot connect"],
    )
    .await;
}
