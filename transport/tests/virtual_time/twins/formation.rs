//! New nodes form one cluster, join the one that exists, or report that they could not.

use std::collections::BTreeMap;
use std::time::Duration;

use convoke::{Bootstrap, Hazard, NoQuorum, Phase, Secret, Uncertainty, View};
use tokio::time::sleep;

use super::settings::{DEFAULT_INTERVAL, SHORT_INTERVAL, short_timers};
use super::testbed::{Hosts, MERGE, Testbed};
use crate::common::{name, secs};

/// Longer than a new node waits for a silent seed.
const OBSERVATION: Duration = secs(9);

/// Starts the first three nodes as each other's seeds, and writes the key `k`.
async fn form(testbed: &Testbed) {
    testbed
        .start_seeded(0..3, &testbed.names(0..3), SHORT_INTERVAL)
        .await;
    testbed.wait_until_settled(secs(2), 0..3).await;
    testbed.node(0).kv().put("k", "v").await.unwrap();
    wait_for_entries(testbed, 0..3, &[("k", "v")]).await;
}

/// Waits until these nodes are ready and have exactly these keys and values.
async fn wait_for_entries(
    testbed: &Testbed,
    hosts: impl IntoIterator<Item = usize>,
    entries: &[(&str, &str)],
) {
    let hosts = Vec::from_iter(hosts);
    let has_all = |n, _: &View| {
        let node = testbed.node(n);
        node.lifecycle().phase == Phase::Ready
            && node.stats().services.kv_keys == entries.len() as u64
    };
    testbed.wait(secs(2), hosts.clone(), has_all).await;
    for node in hosts.into_iter().map(|n| testbed.node(n)) {
        for (key, value) in entries {
            let entry = node.kv().get(*key).await.unwrap().unwrap();
            assert_eq!(entry.value(), value.as_bytes(), "{key} on {node:?}");
        }
    }
}

/// Asserts that these nodes stay unready, and name no owner and no leader.
async fn expect_unreached(testbed: &Testbed, hosts: Hosts) {
    let is_unreached = |n, view: &View| {
        let lifecycle = testbed.node(n).lifecycle();
        lifecycle.phase == Phase::Starting
            && lifecycle.uncertainty == Some(Uncertainty::NotReached)
            && view.try_owners("k", 1, &BTreeMap::new()).is_err()
            && !view.quorum()
    };
    let name_no_leader = async {
        for n in hosts.clone() {
            assert!(testbed.node(n).leaders().await.is_err());
        }
    };
    tokio::join!(
        testbed.keep(OBSERVATION, hosts.clone(), is_unreached),
        name_no_leader
    );
}

/// Whether the view has a hazard of this kind, whose description contains these words.
fn has_hazard(view: &View, kind: &str, words: &str) -> bool {
    let is_it = |hazard: &Hazard| hazard.kind() == kind && hazard.to_string().contains(words);
    view.hazards().iter().any(is_it)
}

/// Starts nodes 3 and 4, partitioned from the first three, and waits until the two have found each other.
async fn scale_out_cut_off(testbed: &Testbed) {
    testbed.cut_off(3..5);
    testbed
        .start_seeded(3..5, &testbed.names(0..5), SHORT_INTERVAL)
        .await;
    testbed.wait_until_one(secs(2), 3..5).await;
}

async fn expect_one_cluster(testbed: &Testbed) {
    testbed.heal();
    testbed.wait_until_settled(MERGE, 0..5).await;
    wait_for_entries(testbed, 0..5, &[("k", "v")]).await;
}

#[tokio::test(start_paused = true)]
async fn ten_nodes_that_start_at_once_are_one_cluster_every_time() {
    for _ in 0..3 {
        let testbed = Testbed::new(10, |_| ());
        testbed
            .start_seeded(0..10, &testbed.names(0..3), DEFAULT_INTERVAL)
            .await;
        testbed.wait_until_settled(secs(6), 0..10).await;
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_that_may_only_join_wait_through_a_complete_partition() {
    let testbed = Testbed::new(5, short_timers);
    // Node 1 is the founder.
    for n in [0, 2, 3, 4] {
        testbed[n].configure(|options| options.bootstrap = Bootstrap::JoinOnly);
    }
    form(&testbed).await;
    scale_out_cut_off(&testbed).await;
    let explains = |_, view: &View| {
        let reason = view.quorum_status().reason();
        reason.is_some_and(|it| {
            *it == NoQuorum::JoinOnly && it.to_string().contains("Options::bootstrap")
        })
    };
    testbed.wait(secs(1), 3..5, explains).await;
    expect_unreached(&testbed, 3..5).await;
    expect_one_cluster(&testbed).await;
    testbed
        .keep(Duration::ZERO, 0..5, |_, view| view.hazards().is_empty())
        .await;
}

#[tokio::test(start_paused = true)]
async fn new_nodes_behind_a_partition_wait_for_their_seeds_and_name_them() {
    let testbed = Testbed::new(5, short_timers);
    for n in 3..5 {
        testbed[n].configure(|options| options.bootstrap = Bootstrap::Expect(3));
    }
    form(&testbed).await;
    scale_out_cut_off(&testbed).await;
    sleep(secs(120)).await;
    expect_unreached(&testbed, 3..5).await;
    let names_seeds = |_, view: &View| matches!(view.quorum_status().reason(), Some(NoQuorum::Seeds(seeds)) if seeds.len() == 3);
    testbed.keep(Duration::ZERO, 3..5, names_seeds).await;
    expect_one_cluster(&testbed).await;
}

#[tokio::test(start_paused = true)]
async fn new_nodes_with_another_secret_or_wrong_seed_names_form_no_second_cluster() {
    let testbed = Testbed::new(12, short_timers);
    form(&testbed).await;
    // These seeds never answer. The seeds that refuse a node must still count as refusing.
    for n in 7..12 {
        testbed[n].power_off().await;
    }
    let other = Secret::generate();
    for n in 3..7 {
        testbed[n].configure(|options| options.bootstrap = Bootstrap::Expect(3));
    }
    for n in 3..5 {
        testbed[n].configure(|options| options.secret = other.clone());
    }
    for (hosts, prefix) in [(3..5, ""), (5..7, "wrong-")] {
        let mut seeds = testbed.names(hosts.clone().chain(7..12));
        seeds.extend((0..3).map(|n| name(&format!("{prefix}{}", testbed[n].name()))));
        testbed.start_seeded(hosts, &seeds, SHORT_INTERVAL).await;
    }
    expect_unreached(&testbed, 3..7).await;
    for (n, cause) in [(3, "secret"), (5, "is another node")] {
        let failures = testbed.node(n).seed_failures();
        let named = failures.iter().filter(|(_, reason)| reason.contains(cause));
        assert_eq!(named.count(), 3, "{failures:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_with_seeds_in_two_clusters_stays_in_one_and_mixes_no_keys() {
    for by_discovery in [false, true] {
        let testbed = Testbed::new(5, |_| ());
        let mut clusters = [(vec![0, 1], "a"), (vec![2, 3], "b")];
        for (hosts, value) in &clusters {
            form_pair(&testbed, hosts[0], by_discovery).await;
            testbed.node(hosts[0]).kv().put("k", *value).await.unwrap();
        }
        let (seeds, with_new) = (testbed.names([0, 2]), |hosts: &[usize]| {
            [hosts, &[4]].concat()
        });
        let warns = |_, view: &View| has_hazard(view, "foreign_seed", "from this node's seeds");
        testbed[4].configure(short_timers);
        testbed.start_seeded(4..5, &seeds, SHORT_INTERVAL).await;
        testbed.wait(secs(8), [4], warns).await;
        let is_in = |hosts: &[usize], view: &View| testbed.is_one(with_new(hosts), view);
        let is_in_one = |_, view: &View| clusters.iter().any(|(hosts, _)| is_in(hosts, view));
        testbed.wait(secs(2), [4], is_in_one).await;
        let view = testbed.node(4).view();
        let (own, _) = clusters
            .iter_mut()
            .find(|(hosts, _)| is_in(hosts, &view))
            .unwrap();
        own.push(4);

        testbed[4].kill().await;
        testbed.start_seeded(4..5, &seeds, SHORT_INTERVAL).await;
        testbed.wait(secs(8), [4], warns).await;
        let are_apart = |n, view: &View| {
            let (own, _) = clusters
                .iter()
                .find(|(hosts, _)| hosts.contains(&n))
                .unwrap();
            testbed.is_one(own.clone(), view) && view.members().count() == own.len()
        };
        testbed.wait(secs(2), 0..5, are_apart).await;
        // A write now would reach the other cluster at once if the node connected them.
        for (hosts, value) in &clusters {
            testbed
                .node(hosts[0])
                .kv()
                .put(*value, *value)
                .await
                .unwrap();
        }
        testbed.keep(secs(3), 0..5, are_apart).await;
        for (hosts, value) in clusters {
            wait_for_entries(&testbed, hosts, &[("k", value), (value, value)]).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_remedy_for_seeds_in_two_clusters_makes_them_one() {
    let testbed = Testbed::new(4, short_timers);
    for (first, key) in [(0, "kept"), (2, "dropped")] {
        form_pair(&testbed, first, false).await;
        testbed.node(first).kv().put(key, "v").await.unwrap();
    }
    let seeds = testbed.names(0..4);
    for n in 0..4 {
        testbed[n].stop().await;
        testbed.start_seeded(n..n + 1, &seeds, SHORT_INTERVAL).await;
        sleep(secs(2)).await;
    }
    let remedy = "call Node::join on this node";
    let advises = |_, view: &View| has_hazard(view, "foreign_seed", remedy);
    testbed.wait(secs(8), 0..4, advises).await;
    testbed.join(2..4, 0).await;
    testbed.wait_until_settled(secs(8), 0..4).await;
    wait_for_entries(&testbed, 0..4, &[("kept", "v")]).await;
    let is_calm = |_, view: &View| view.hazards().is_empty();
    testbed.wait(secs(4), 0..4, is_calm).await;
}

/// Forms a cluster of host `first` and the next.
async fn form_pair(testbed: &Testbed, first: usize, by_discovery: bool) {
    let hosts = first..first + 2;
    if by_discovery {
        let seeds = testbed.names(hosts.clone());
        testbed
            .start_seeded(hosts.clone(), &seeds, DEFAULT_INTERVAL)
            .await;
        testbed.wait_until_settled(secs(2), hosts).await;
    } else {
        testbed.form(hosts).await;
    }
}
