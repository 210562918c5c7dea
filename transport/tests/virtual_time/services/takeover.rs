//! What a node learns when others take over its shards, and the last calls before it gives them up.

use std::collections::BTreeSet;
use std::time::Duration;

use convoke::testing::Cluster;
use convoke::{Call, CallError, HeldTags, Node, Uncertainty, View};
use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};

use super::sharding::workers;
use crate::common::{fleet, ms, secs};

/// The shards that this view gives to its own node.
fn mine(view: &View) -> BTreeSet<u8> {
    let is_mine = |shard: &u8| {
        let owners = view.try_owners([*shard], 1, &workers());
        owners.is_ok_and(|owners| owners.first().is_some_and(|it| it.name == *view.local()))
    };
    (0..64).filter(is_mine).collect()
}

async fn serving(size: usize) -> (Cluster, Vec<HeldTags>) {
    let (cluster, mut held) = (Cluster::new(size), Vec::new());
    cluster.start().await.unwrap();
    cluster.converged(secs(10)).await.unwrap();
    for node in cluster.nodes() {
        held.push(node.hold_tags(workers()).await.unwrap());
        node.confirm_tags(secs(15)).await.unwrap();
    }
    sleep(secs(5)).await;
    (cluster, held)
}

/// A member is in maintenance for a moment while the follower is busy with an earlier change. Meanwhile
/// the follower's node owned more shards, and took their data.
#[tokio::test(start_paused = true)]
async fn a_change_that_is_undone_between_two_calls_is_reported() {
    let (cluster, _held) = serving(5).await;
    let (a, b) = (cluster[0].node(), cluster[1].node());
    let mut changes = a.watch_owners(&workers());
    let before = mine(&changes.next().await.unwrap());

    b.enable_maintenance("brief").await.unwrap();
    sleep(secs(2)).await;
    assert!(mine(&a.view()).len() > before.len());
    b.disable_maintenance().await.unwrap();
    sleep(secs(2)).await;

    let reported = timeout(secs(60), changes.next()).await;
    assert!(
        reported.is_ok(),
        "the node gained shards and lost them again, and the watch said nothing"
    );
}

/// A node is cut off just long enough for the others to take its shards. Their state may have changed
/// elsewhere, so its watch must tell it to load them again.
#[tokio::test(start_paused = true)]
async fn a_node_learns_that_others_have_owned_its_shards() {
    let ((cluster, _held), mut silent) = (serving(5).await, 0);
    for (n, host) in cluster.hosts().iter().enumerate() {
        let mut changes = host.node().watch_owners(&workers());
        let shards = mine(&changes.next().await.unwrap());
        let reported = tokio::spawn(async move { changes.next().await });

        cluster.cut_off([n]);
        let has_taken = |other: &Node| {
            *other.name() != host.name() && !mine(&other.view()).is_disjoint(&shards)
        };
        let taken = async {
            while !cluster.nodes().iter().any(has_taken) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(secs(10), taken).await.unwrap();
        sleep(Duration::from_millis(100)).await;
        cluster.heal();
        cluster.converged(secs(60)).await.unwrap();

        sleep(secs(30)).await;
        silent += usize::from(!reported.is_finished());
        reported.abort();
    }
    assert_eq!(
        silent, 0,
        "of 5 nodes lost their shards to others, and their watch said nothing"
    );
}

/// The rack takes back its verdicts, so the other workers never hear that it has listed them as failed.
#[tokio::test(start_paused = true)]
#[ignore = "takes a minute; tests/run --long runs it"]
async fn a_returning_rack_is_reported_to_the_owners_and_its_data_merges() {
    let (cluster, nodes) = fleet(68, |_| ()).await;
    let mut held = Vec::new();
    for node in &nodes[..10] {
        held.push(node.hold_tags(workers()).await.unwrap());
    }
    let (rack, rest) = cluster.hosts().split_at(4);
    for (cut, is_mute, is_deaf) in [
        ("both", true, true),
        ("mute", true, false),
        ("deaf", false, true),
    ] {
        sleep(secs(30)).await;
        for (inside, outside) in rack
            .iter()
            .flat_map(|host| rest.iter().map(|other| (host.address(), other.address())))
        {
            if is_mute {
                cluster.faults().cut_one_way(inside, outside);
            }
            if is_deaf {
                cluster.faults().cut_one_way(outside, inside);
            }
        }
        sleep(secs(60)).await;
        for view in nodes[..4].iter().map(Node::view) {
            assert_eq!(view.size(), 4, "{cut}: the rack lists only itself");
            let owners = view.try_owners([0], 1, &workers());
            assert_eq!(owners.err(), Some(Uncertainty::Outvoted), "{cut}");
        }
        let mut watches: Vec<_> = nodes[..10]
            .iter()
            .map(|node| node.watch_owners(&workers()))
            .collect();
        for watch in &mut watches {
            watch.next().await.unwrap();
        }
        let ends = [&nodes[0], &nodes[20]];
        for (side, node) in ends.iter().enumerate() {
            node.kv()
                .without_quorum()
                .put(format!("{cut}/{side}"), "")
                .await
                .unwrap();
        }
        let mut events = nodes[1].user_events();
        nodes[20].send_event("cut", cut).await.unwrap();
        sleep(secs(1)).await;
        let incarnations = || {
            nodes[4..]
                .iter()
                .map(|node| node.view().member(node.name()).unwrap().incarnation)
        };
        let before: Vec<_> = incarnations().collect();

        cluster.heal();
        cluster.converged(secs(10)).await.unwrap();
        for watch in &mut watches {
            assert!(timeout(secs(1), watch.next()).await.is_ok(), "{cut}");
        }
        sleep(secs(10)).await;
        for node in &nodes {
            assert_eq!(node.kv().list(cut).await.unwrap().len(), 2, "{cut}");
        }
        let event = timeout(secs(10), events.next()).await.unwrap();
        assert_eq!(event.unwrap().unwrap().payload[0], cut.as_bytes()[0]);
        let refuted = incarnations()
            .zip(before)
            .filter(|(now, before)| now != before)
            .count();
        assert!(refuted <= rack.len(), "{cut}: {refuted} refutations");
    }
}

/// The guide's `submit`.
async fn submit(node: &Node, shard: u8) -> Result<(), CallError> {
    loop {
        let owner = node.view().try_owners([shard], 1, &workers()).unwrap()[0]
            .name
            .clone();
        match node.call(&owner, "job", "", secs(10)).await {
            Err(error) if !error.may_have_run() => sleep(Duration::from_millis(100)).await,
            outcome => return outcome.map(drop),
        }
    }
}

/// Three workers whose jobs take this long, and a shard of the last. The first has a connection to it.
async fn working(job: Duration) -> (Cluster, Vec<HeldTags>, u8) {
    let (cluster, held) = serving(3).await;
    for node in cluster.nodes() {
        let work = move |call: Call| async move {
            sleep(job).await;
            Ok::<_, &str>(call.payload)
        };
        node.handle_calls("job", work).unwrap();
    }
    let shard = *mine(&cluster[2].node().view()).first().unwrap();
    submit(&cluster[0].node(), shard).await.unwrap();
    sleep(secs(1)).await;
    (cluster, held, shard)
}

/// Stops the last worker by the guide's recipe. Returns how long the confirmation took.
async fn stop_last(cluster: &Cluster, held: &mut Vec<HeldTags>) -> Duration {
    let (owner, began) = (cluster[2].node(), Instant::now());
    drop(held.pop());
    owner.confirm_tags(secs(15)).await.unwrap();
    let confirmed = began.elapsed();
    owner.shutdown().await;
    confirmed
}

/// The packets with a job are lost until just before its owner stops. The longer that lasts, the later
/// QUIC sends the next one.
#[tokio::test(start_paused = true)]
async fn a_job_on_its_way_to_a_stopping_owner_does_not_fail() {
    for lost_for in [2, 480, 900] {
        let (cluster, mut held, shard) = working(Duration::ZERO).await;
        let client = cluster[0].node();
        cluster
            .faults()
            .cut_one_way(cluster[0].address(), cluster[2].address());
        let stop = async {
            sleep(ms(lost_for)).await;
            cluster.heal();
            stop_last(&cluster, &mut held).await
        };
        let (outcome, _) = tokio::join!(submit(&client, shard), stop);
        assert!(outcome.is_ok(), "{lost_for} ms: {outcome:?}");
    }
}

/// Most of the jobs still wait at the caller when their owner stops.
#[tokio::test(start_paused = true)]
async fn a_backlog_of_jobs_neither_fails_nor_delays_a_stop() {
    let (cluster, mut held, shard) = working(ms(100)).await;
    cluster.faults().set_delay(ms(10));
    let client = cluster[0].node();
    let stop = async {
        sleep(ms(150)).await;
        stop_last(&cluster, &mut held).await
    };
    let jobs = try_join_all((0..1000).map(|_| submit(&client, shard)));
    let (outcome, confirmed) = tokio::join!(jobs, stop);
    outcome.unwrap();
    assert!(confirmed < ms(150), "{confirmed:?}");
}

#[tokio::test(start_paused = true)]
async fn a_refuted_suspicion_and_other_tags_change_no_owner() {
    let (cluster, _held) = serving(5).await;
    let mut watches = Vec::from_iter(cluster.nodes().iter().map(|it| it.watch_owners(&workers())));
    for watch in &mut watches {
        watch.next().await.unwrap();
    }
    let _other = cluster[1]
        .node()
        .hold_tags([("disk", "ssd")])
        .await
        .unwrap();
    cluster.cut_off([0]);
    let name = cluster[0].name();
    let is_suspect =
        |node: &Node| node.view().member(&name).unwrap().state == convoke::MemberState::Suspect;
    while !cluster.nodes().iter().any(is_suspect) {
        sleep(Duration::from_millis(10)).await;
    }
    cluster.heal();
    for watch in &mut watches {
        assert!(timeout(secs(10), watch.next()).await.is_err());
    }
}
