//! Registrations that etcd loses or refuses.

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

#[tokio::test(flavor = "multi_thread")]
async fn a_resting_node_reports_a_lost_registration_and_regains_it_each_time() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start_tls(&fleet);
    let options = EtcdOptions {
        node_ttl: Duration::from_secs(3),
        ..secured(&etcd, &etcd.tls().authority, Some(&etcd.tls().client))
    };
    let running = run_every(HOUR, Found::new(&me(1), options));
    running.set_resting(Some(1000));
    eventually("the loop rests", || {
        running.is_resting().ok_or("it does not".into())
    });
    let lookups = running.counters().runs;

    etcd.ctl(&["lease", "revoke", &etcd.leases(0)[0]]);
    until_keys(&etcd, &[key(1)]).await;

    etcd.kill(0);
    let error = eventually("the loss is reported", || {
        registration(&running).err().ok_or("no error".into())
    });
    expect_words(&error, &["not renewed", "cannot connect"]);
    etcd.start_afresh(0);
    until_keys(&etcd, &[key(1)]).await;
    eventually("the report ends", || registration(&running));
    assert_eq!(running.counters().runs, lookups);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_key_or_revoked_lease_is_replaced_before_the_next_interval() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let running = run_every(HOUR, at(&etcd, 1));
    etcd.ctl(&["del", &key(1)]);
    until_keys(&etcd, &[key(1)]).await;
    etcd.ctl(&["lease", "revoke", &etcd.leases(0)[0]]);
    until_keys(&etcd, &[key(1)]).await;
    assert_eq!(running.counters().registration_failures, 0);
}

/// A server without space stands for a learner of etcd 3.6: the client knows neither refusal.
#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_refusal_moves_the_call_to_the_next_server() {
    let fleets = [Fleet::new(), Fleet::new()];
    let [mut full, working] = fleets.each_ref().map(Etcd::start);
    full.restart_with(&[("ETCD_QUOTA_BACKEND_BYTES", "1")]);
    let error = at(&full, 1).register().await.expect_err("etcd is full");
    expect_words(&error.to_string(), &[&full.urls()[0], "space exceeded"]);
    let both = [full.urls(), working.urls()].concat();
    // Each starts at a random server.
    for node in 1..=16 {
        register(&Found::new(&me(node), options(&both))).await;
    }
    assert_eq!(working.keys("").len(), 16);
}
