//! How often a node logs in, and what it does with its token.

use super::*;

fn with_users(mut etcd: Etcd) -> Etcd {
    etcd.enable_users("convoke", "secret", "convokecl/");
    etcd
}

fn user(etcd: &Etcd) -> EtcdOptions {
    with_user(etcd, "convoke", "secret")
}

fn issue_jwts(etcd: &mut Etcd, fleet: &Fleet, ttl: &str) {
    let key = fleet.folder().join("jwt.key");
    std::fs::write(&key, "a signing key").expect("a writable folder");
    let kind = format!("jwt,sign-method=HS256,priv-key={},ttl={ttl}", key.display());
    etcd.restart_with(&[("ETCD_AUTH_TOKEN", &kind)]);
}

async fn logins_during(etcd: &Etcd, work: impl Future) -> usize {
    let before = etcd.calls(0, "Authenticate");
    work.await;
    etcd.calls(0, "Authenticate") - before
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_calls_share_one_login_and_its_token_outlives_the_connection() {
    let fleet = Fleet::new();
    let mut etcd = with_users(Etcd::start(&fleet));
    issue_jwts(&mut etcd, &fleet, "1h");
    let one = Found::new(&me(1), user(&etcd));
    let calls = async || tokio::join!(register(&one), found(&one), found(&one));
    assert_eq!(logins_during(&etcd, calls()).await, 1);
    etcd.restart_with(&[]);
    assert_eq!(logins_during(&etcd, calls()).await, 0);
    // Any change of a user or role invalidates all JWTs.
    etcd.ctl(&["role", "add", "another"]);
    assert_eq!(logins_during(&etcd, calls()).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_calls_do_not_each_log_in() {
    let fleet = Fleet::new();
    let etcd = with_users(Etcd::start(&fleet));
    let insist = async |strategy: &Found| {
        for _ in 0..30 {
            strategy.discover().await.expect_err("etcd refuses");
        }
        listening_for(strategy, Duration::from_secs(1)).await;
    };
    let prefix = "elsewhere".into();
    let denied = Found::new(
        &me(1),
        EtcdOptions {
            prefix,
            ..user(&etcd)
        },
    );
    assert_eq!(logins_during(&etcd, insist(&denied)).await, 1);

    let wrong = Found::new(&me(1), with_user(&etcd, "convoke", "another"));
    let logins = logins_during(&etcd, insist(&wrong)).await;
    assert!(logins <= 6, "{logins} logins");
    // A requested pass does not wait for the backoff.
    etcd.set_password("convoke", "another");
    wrong.invalidate_cache();
    found(&wrong).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_from_an_etcd_with_a_longer_history_is_replaced() {
    let fleet = Fleet::new();
    let mut etcd = with_users(Etcd::start(&fleet));
    for node in 2..30 {
        register(&Found::new(&me(node), user(&etcd))).await;
    }
    let one = Found::new(&me(1), user(&etcd));
    found(&one).await;
    etcd.kill(0);
    etcd.start_afresh(0);
    let _etcd = with_users(etcd);
    assert_eq!(found(&one).await, []);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs slow password checks; tests/run --long runs it"]
async fn a_call_fails_over_if_its_server_or_the_leader_freezes_during_the_login() {
    freeze_during_login(|server, _| server).await;
    freeze_during_login(|_, leader| leader).await;
}

/// The node lists the two followers. `choose` gets the one that has its login, and the leader.
async fn freeze_during_login(choose: fn(usize, usize) -> usize) {
    let fleet = Fleet::new();
    let mut etcd = with_users(Etcd::start_three(&fleet));
    // All three members hash the new password, which must fit in the 7 s that etcd allows a request.
    etcd.restart_with(&[("ETCD_BCRYPT_COST", "11")]);
    etcd.set_password("convoke", "secret");
    let leader = etcd.leader();
    let mut options = user(&etcd);
    options.servers.remove(leader);
    let before = [0, 1, 2].map(|n| etcd.calls(n, "Authenticate"));
    let has_login = |n: usize| etcd.calls(n, "Authenticate") > before[n];
    let one = Found::new(&me(1), options);
    let call = tokio::spawn(async move { (one.discover().await, one) });
    let first = eventually("a login begins", || {
        (0..3).find(|&n| has_login(n)).ok_or("no login".to_owned())
    });
    etcd.freeze(choose(first, leader));
    let (outcome, one) = call.await.expect("the call does not panic");
    // On a busy machine, the second login can outlast the call.
    let has_failed_over =
        outcome.is_ok() || (0..3).any(|n| n != first && n != leader && has_login(n));
    assert!(has_failed_over, "{outcome:?}");
    found(&one).await;
}

/// etcd checks the token of a renewal since 3.4.42, 3.5.28 and 3.6.9, and that of a new watch in all versions.
#[tokio::test(flavor = "multi_thread")]
async fn streams_over_tls_outlive_their_tokens() {
    let fleet = Fleet::new();
    let mut etcd = with_users(Etcd::start_tls(&fleet));
    issue_jwts(&mut etcd, &fleet, "4s");
    let options = EtcdOptions {
        credentials: user(&etcd).credentials,
        ..secured(&etcd, &etcd.tls().authority, Some(&etcd.tls().client))
    };
    let [renewing, watching] = [1, 2].map(|node| short_lived(node, options.clone()));
    found(&watching).await;
    register(&renewing).await;
    sleep(EXPIRY + TTL / 3).await;
    assert_eq!(etcd.keys(""), [key(1)], "the lease is kept alive");
    timeout(TIMEOUT, watching.changed())
        .await
        .expect("a watch that begins with an expired token reports the key");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "keeps a core busy with password checks; tests/run --long runs it"]
async fn a_slow_etcd_serves_twelve_nodes_again_after_its_restart() {
    let fleet = Fleet::new();
    let mut etcd = with_users(Etcd::start(&fleet));
    // A login takes about half a second, so twelve at once exceed the time limit of a call.
    etcd.restart_with(&[("GOMAXPROCS", "1"), ("ETCD_BCRYPT_COST", "13")]);
    etcd.set_password("convoke", "secret");
    let start = |node| run_every(TIMEOUT, Found::new(&me(node), user(&etcd)));
    let nodes: Vec<Watch> = (1..=12).map(start).collect();
    for node in &nodes {
        node.set_resting(Some(1000));
    }
    etcd.restart_with(&[]);
    let mut lookups = tokio::task::JoinSet::new();
    let served = async {
        for node in nodes {
            lookups.spawn(async move {
                while node.run_once().await.is_err() {
                    sleep(Duration::from_millis(100)).await;
                }
            });
        }
        timeout(TIMEOUT, lookups.join_all())
            .await
            .expect("etcd serves all nodes");
    };
    let logins = logins_during(&etcd, served).await;
    assert!(logins <= 12, "{logins} logins");
    assert_eq!(etcd.keys("").len(), 12);
}
