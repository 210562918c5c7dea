//! Calls that are made while etcd has no leader.

use super::*;

/// The follower forwards the write to the dead leader, and never answers it.
#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_is_lost_with_the_leader_is_repeated() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start_three(&fleet);
    let leader = etcd.leader();
    let mut listed = etcd.urls();
    listed.remove((leader + 1) % 3);
    let [one, two] = [1, 2].map(|n| Found::new(&me(n), options(&listed)));
    register(&two).await;
    etcd.kill(leader);
    let ((), withdrawn) = tokio::join!(register(&one), two.withdraw());
    withdrawn.expect("withdrawal succeeds");
    assert_eq!(found(&one).await, [seed(1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_reads_wait_for_a_leader_and_name_each_fault_within_the_pass() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start_three(&fleet);
    let one = at(&etcd, 1);
    etcd.kill(0);
    etcd.kill(1);
    let later = async {
        sleep(Duration::from_millis(500)).await;
        expect_no_leader(&etcd, &one).await;
    };
    tokio::join!(expect_no_leader(&etcd, &one), later);
}

async fn expect_no_leader(etcd: &Etcd, strategy: &Found) {
    let began = Instant::now();
    let outcome = timeout(WatchOptions::default().timeout, strategy.discover()).await;
    let error = (outcome.expect("the call ends within the pass"))
        .expect_err("etcd has no quorum")
        .to_string();
    assert!(began.elapsed() > Duration::from_secs(7), "{error}");
    let faults = ["cannot connect", "cannot connect", "has a leader"];
    assert_eq!(error.split("; ").count(), faults.len(), "{error}");
    for (url, fault) in etcd.urls().iter().zip(faults) {
        let is_named = |part: &str| part.contains(url) && part.contains(fault);
        assert!(error.split("; ").any(is_named), "{url}: {error}");
    }
}
