//! The example `sharded_cache`, with clients that use it all the time.
//!
//! Invariant: a read returns the last acknowledged write of its key, or a later one.

#[path = "../../../examples/sharded_cache/cache.rs"]
mod cache;

use std::cell::RefCell;
use std::time::Duration;

use convoke::HeldTags;
use convoke::testing::{Cluster, Host};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use self::cache::{Cache, Entry};
use crate::common::*;

const KEYS: usize = 24;
/// How long after a host has lost power requests for its keys may fail. The guide states it.
const CRASH_OUTAGE_MAX: Duration = secs(8);

async fn serve(host: &Host) -> (Cache, HeldTags) {
    let (cache, held) = Cache::serve(host.start().await.unwrap()).await.unwrap();
    host.spawn(cache.clone().rebalance());
    (cache, held)
}

async fn stop(host: &Host, (cache, held): (Cache, HeldTags)) {
    cache.stop(held).await.unwrap();
    assert_eq!(cache.len(), 0, "it has handed everything over");
    host.kill().await;
}

/// Four of five hosts, with a round trip of 4 ms. The first is the client's, and stays.
async fn four_caches() -> (Cluster, Vec<(Cache, HeldTags)>) {
    let cluster = Cluster::new(5);
    cluster.set_seeds(0..3);
    cluster.faults().set_delay(ms(2));
    let caches = join_all(cluster.hosts()[..4].iter().map(serve)).await;
    cluster.converged(secs(10)).await.unwrap();
    (cluster, caches)
}

/// Runs `operations` while the client reads and rewrites every key in turn, and then reads all keys once
/// more. Returns the time and the error of each request that failed.
async fn under_load(
    client: &Cache,
    operations: impl Future<Output = ()>,
) -> Vec<(Instant, String)> {
    let (acknowledged, failures) = (RefCell::new([0; KEYS]), RefCell::new(Vec::new()));
    let read = async |key: usize| {
        let version = client
            .get(&key.to_string())
            .await?
            .map_or(0, |it| it.version);
        assert!(version >= acknowledged.borrow()[key], "key {key} was lost");
        Ok::<_, cache::Error>(())
    };
    let write = async |key: usize, version| {
        let value = String::new();
        client
            .put(&key.to_string(), &Entry { version, value })
            .await?;
        acknowledged.borrow_mut()[key] = version;
        Ok::<_, cache::Error>(())
    };
    for key in 0..KEYS {
        write(key, 1).await.unwrap();
    }
    let load = async {
        for (version, key) in (2..).zip((0..KEYS).cycle()) {
            // Half of the keys are never written again, so only the handovers keep them.
            let outcomes = [read(key).await, write(key / 2 * 2, version).await];
            let errors = outcomes.into_iter().filter_map(Result::err);
            (failures.borrow_mut()).extend(errors.map(|it| (Instant::now(), it.to_string())));
            sleep(ms(5)).await;
        }
    };
    tokio::select! {
        () = load => {}
        () = operations => {}
    }
    for key in 0..KEYS {
        read(key).await.unwrap();
    }
    failures.into_inner()
}

#[tokio::test(start_paused = true)]
async fn no_call_fails_through_a_rolling_restart_a_scale_out_and_a_scale_in() {
    let (cluster, mut caches) = four_caches().await;
    let (client, _held) = caches.remove(0);
    let operations = async {
        for host in &cluster.hosts()[1..4] {
            stop(host, caches.remove(0)).await;
            caches.push(serve(host).await);
            cluster.converged(secs(10)).await.unwrap();
        }
        caches.push(serve(&cluster[4]).await);
        cluster.converged(secs(10)).await.unwrap();
        sleep(secs(1)).await;
        assert!(caches[3].0.len() > 0, "the new member has its share");
        for host in &cluster.hosts()[1..4] {
            stop(host, caches.remove(0)).await;
        }
    };
    assert_eq!(under_load(&client, operations).await, []);
}

#[tokio::test(start_paused = true)]
async fn a_crash_loses_no_entry_and_fails_calls_only_until_it_is_detected() {
    let (cluster, caches) = four_caches().await;
    let mut crashes = Vec::new();
    let operations = async {
        // The second crash would lose entries if the first had left them with one copy.
        for host in &cluster.hosts()[2..4] {
            crashes.push(Instant::now());
            host.power_off().await;
            sleep(CRASH_OUTAGE_MAX + secs(2)).await;
            cluster[0].node().remove_member(&host.name()).await.unwrap();
        }
    };
    let failures = under_load(&caches[0].0, operations).await;
    assert!(!failures.is_empty());
    for (at, error) in failures {
        let crash = crashes.iter().rfind(|it| **it <= at).expect(&error);
        assert!(
            at - *crash <= CRASH_OUTAGE_MAX,
            "{:?}: {error}",
            at - *crash
        );
    }
}

const MANY: usize = 400;

/// Five hosts, of which the first `running` hold all keys. A round trip then takes 12 ms.
async fn filled(running: usize) -> (Cluster, Vec<(Cache, HeldTags)>) {
    let cluster = Cluster::new(5);
    let caches = join_all(cluster.hosts()[..running].iter().map(serve)).await;
    cluster.converged(ms(10_000)).await.unwrap();
    sleep(ms(1000)).await;
    let entry = Entry {
        version: 1,
        value: String::new(),
    };
    for key in 0..MANY {
        caches[0].0.put(&key.to_string(), &entry).await.unwrap();
    }
    cluster.faults().set_delay(ms(5));
    (cluster, caches)
}

async fn missing(cache: &Cache) -> usize {
    let get = async |key: usize| cache.get(&key.to_string()).await.unwrap();
    join_all((0..MANY).map(get))
        .await
        .iter()
        .filter(|it| it.is_none())
        .count()
}

/// A member is in maintenance for a second while the others move entries to a new member. A minute
/// later, each entry must be on its two owners and nowhere else.
#[tokio::test(start_paused = true)]
async fn entries_return_to_a_member_after_a_brief_maintenance() {
    let (cluster, mut caches) = filled(4).await;
    caches.push(serve(&cluster[4]).await);
    sleep(ms(200)).await;
    cluster[1].node().enable_maintenance("brief").await.unwrap();
    sleep(ms(1000)).await;
    cluster[1].node().disable_maintenance().await.unwrap();
    sleep(ms(60_000)).await;

    let (view, tags) = (
        cluster[0].node().view(),
        [("role".into(), "cache".into())].into(),
    );
    let owned = |host: &Host| {
        let owners = (0..MANY).flat_map(|key| view.try_owners(key.to_string(), 2, &tags).unwrap());
        owners.filter(|it| it.name == host.name()).count()
    };
    let held = Vec::from_iter(caches.iter().map(|it| it.0.len()));
    assert_eq!(
        held,
        Vec::from_iter(cluster.hosts().iter().map(owned)),
        "entries held and owned"
    );
}

/// Two members are added together, so some keys get two new owners.
#[tokio::test(start_paused = true)]
async fn reads_find_their_entries_while_two_members_join() {
    let (cluster, caches) = filled(3).await;
    let _new = join_all(cluster.hosts()[3..].iter().map(serve)).await;
    sleep(ms(100)).await;
    assert_eq!(
        missing(&caches[0].0).await,
        0,
        "of {MANY} acknowledged entries read as absent"
    );
}

#[tokio::test(start_paused = true)]
async fn a_handover_takes_few_round_trips() {
    let (cluster, mut caches) = filled(3).await;
    let began = Instant::now();
    assert!(caches[2].0.len() > MANY / 2);
    stop(&cluster[2], caches.remove(2)).await;
    assert!(began.elapsed() < secs(1), "{:?}", began.elapsed());
    assert_eq!(missing(&caches[0].0).await, 0);
}
