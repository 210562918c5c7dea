//! The virtual cluster itself: each operation and fault has the effect that it has on real hosts.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;
use std::future::pending;
use std::panic::resume_unwind;
use std::time::{Duration, SystemTime};

use convoke::discovery::WatchOptions;
use convoke::elections::{LEASE_MAX, Leadership};
use convoke::testing::Cluster;
use convoke::{Health, MemberState, Node, Peer, StartError};
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

async fn formed(size: usize) -> Cluster {
    let cluster = Cluster::new(size);
    cluster.start().await.unwrap();
    cluster.converged(5 * SECOND).await.unwrap();
    cluster
}

fn state(cluster: &Cluster, of: usize, at: &Node) -> Option<MemberState> {
    Some(at.view().member(&cluster[of].name())?.state)
}

async fn lead(node: &Node) -> Leadership {
    let name = "job".parse().unwrap();
    node.campaign(&name, LEASE_MAX).await.unwrap()
}

/// New seeds listen for a second, in case they are replacing those of a running cluster.
#[tokio::test(start_paused = true)]
async fn a_first_start_with_all_seeds_is_ready_within_two_seconds() {
    for size in [1, 2, 3, 13] {
        let cluster = Cluster::new(size);
        cluster.start().await.unwrap();
        let is_ready = |node: &Node| node.view().quorum() && node.view().size() == size;
        cluster.wait_for(2 * SECOND, is_ready).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_is_known_first_a_kill_next_and_a_power_failure_last() {
    let cluster = formed(5).await;
    let is = |host, wanted| {
        let cluster = &cluster;
        move |node: &Node| state(cluster, host, node) == Some(wanted)
    };
    cluster[4].stop().await;
    cluster
        .wait_for(SECOND / 10, is(4, MemberState::Left))
        .await
        .unwrap();
    // The leaver's turn to probe stays empty until the others have agreed on new turns.
    sleep(10 * SECOND).await;
    cluster[3].kill().await;
    cluster
        .wait_for(5 * SECOND / 2, is(3, MemberState::Failed))
        .await
        .unwrap();
    cluster[3].start().await.unwrap();
    cluster.converged(5 * SECOND).await.unwrap();
    cluster[3].power_off().await;
    let took = cluster
        .wait_for(8 * SECOND, is(3, MemberState::Failed))
        .await
        .unwrap();
    assert!(took >= 3 * SECOND, "{took:?}");
    cluster.start().await.unwrap();
    cluster.converged(5 * SECOND).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_restart_keeps_the_data_unless_it_was_erased() {
    let cluster = formed(1).await;
    let host = &cluster[0];
    let has_key = async |node: Node| node.kv().get("color").await.unwrap().is_some();
    host.node().kv().put("color", "red").await.unwrap();
    let second = host.start().await.unwrap_err();
    assert_matches!(second, StartError::Store(_), "{second}");
    host.power_off().await;
    assert!(cluster.nodes().is_empty());
    assert!(has_key(host.start().await.unwrap()).await);
    host.kill().await;
    host.erase();
    assert!(!has_key(host.start().await.unwrap()).await);
}

#[tokio::test(start_paused = true)]
async fn a_killed_application_does_not_resign() {
    let cluster = formed(3).await;
    let leadership = lead(&cluster[0].node()).await;
    let promised = Instant::now() + leadership.remaining();
    let task = cluster[0].spawn(async move {
        let _held = leadership;
        pending::<()>().await;
    });
    cluster[0].kill().await;
    assert!(task.await.unwrap_err().is_cancelled());
    let _successor = lead(&cluster[1].node()).await;
    assert!(Instant::now() >= promised);
}

#[tokio::test(start_paused = true)]
async fn a_kill_during_a_start_ends_the_node() {
    let cluster = Cluster::new(1);
    let (node, ()) = tokio::join!(biased; cluster[0].start(), cluster[0].kill());
    assert_eq!(node.unwrap().health(), Health::Stopped);
    assert_eq!(cluster[0].start().await.unwrap().health(), Health::Running);
}

#[tokio::test(start_paused = true)]
async fn a_restart_ends_the_tasks_of_a_node_that_ended_by_itself() {
    let cluster = formed(1).await;
    let task = cluster[0].spawn(pending::<()>());
    cluster[0].node().shutdown().await;
    cluster[0].start().await.unwrap();
    assert!(
        timeout(SECOND, task)
            .await
            .unwrap()
            .unwrap_err()
            .is_cancelled()
    );
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "a task on n0@127.0.0.1 panicked")]
async fn a_panic_in_a_task_fails_the_test() {
    let cluster = Cluster::new(1);
    cluster[0].spawn(async { resume_unwind(Box::new("a deliberate panic")) });
    sleep(SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn an_application_can_start_its_own_nodes_with_any_clock() {
    let cluster = Cluster::new(3);
    cluster[1].set_wall_clock(SystemTime::UNIX_EPOCH);
    cluster[2].set_wall_clock(SystemTime::UNIX_EPOCH + Duration::from_secs(1 << 35));
    for host in cluster.hosts() {
        let node = host.start_with(Node::start).await.unwrap();
        node.discover_with(host.discovery(), WatchOptions::default());
    }
    cluster.converged(5 * SECOND).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_the_majority_of_a_partition_keeps_quorum_and_the_sides_merge() {
    let cluster = formed(5).await;
    cluster.cut_off([0, 1]);
    let is_split = |node: &Node| {
        let is_minority = (0..2).any(|n| cluster[n].name() == *node.name());
        let view = node.view();
        (view.size(), view.quorum()) == if is_minority { (2, false) } else { (3, true) }
    };
    cluster.wait_for(24 * SECOND, is_split).await.unwrap();
    cluster.heal();
    cluster.converged(15 * SECOND).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_not_heard_is_declared_failed() {
    let cluster = formed(3).await;
    for to in [0, 1] {
        cluster
            .faults()
            .cut_one_way(cluster[2].address(), cluster[to].address());
    }
    sleep(15 * SECOND).await;
    assert_eq!(
        state(&cluster, 2, &cluster[0].node()),
        Some(MemberState::Failed)
    );
    cluster.heal();
    cluster.converged(15 * SECOND).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_cluster_forms_over_slow_and_lossy_links_and_measures_them() {
    let cluster = Cluster::new(3);
    cluster.faults().set_loss(0.05);
    cluster.faults().set_delay(SECOND / 20);
    cluster.start().await.unwrap();
    cluster.converged(30 * SECOND).await.unwrap();
    sleep(60 * SECOND).await;
    assert!(cluster.faults().dropped() > 0);
    let rtt = cluster[0].node().rtt(&cluster[1].name()).unwrap();
    assert!((SECOND / 10..SECOND / 2).contains(&rtt), "{rtt:?}");
}

#[tokio::test(start_paused = true)]
async fn a_node_joins_only_when_its_discovery_answers() {
    let cluster = Cluster::new(3);
    cluster.set_seeds([0]);
    cluster[1].set_discovery_delay(3 * SECOND);
    cluster[2].set_discovery_failing(true);
    cluster.start().await.unwrap();
    let (seed, began) = (cluster[0].node(), Instant::now());
    seed.wait_for(|view| view.size() == 2).await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 3);
    sleep(60 * SECOND).await;
    assert_eq!(seed.view().size(), 2);
    assert!(!cluster[2].node().view().quorum());
    cluster[2].set_discovery_failing(false);
    cluster.converged(90 * SECOND).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn without_seeds_nodes_run_alone_until_they_join() {
    let cluster = Cluster::new(2);
    cluster.set_seeds([]);
    cluster[0].start().await.unwrap();
    let own = cluster[1].start_with(Node::start).await.unwrap();
    let timeout = cluster
        .converged(60 * SECOND)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        timeout.contains("n1@127.0.0.2: Ready; 1 running"),
        "{timeout}"
    );
    own.join(&Peer::Name(cluster[0].name())).await.unwrap();
    cluster.converged(5 * SECOND).await.unwrap();
    cluster.stop().await;
    let timeout = cluster.wait_for(SECOND, |_| true).await.unwrap_err();
    assert!(timeout.to_string().ends_with("no node is running"));
}

#[tokio::test(start_paused = true)]
async fn a_node_reads_its_hosts_wall_clock_which_follows_virtual_time() {
    let (cluster, day) = (Cluster::new(1), 86_400 * SECOND);
    let (host, began) = (&cluster[0], cluster[0].wall_clock());
    sleep(day).await;
    assert_eq!(host.wall_clock(), began + day);
    let node = host.start().await.unwrap();
    let own = || node.view().member(node.name()).unwrap().clone();
    let started = SystemTime::UNIX_EPOCH + Duration::from_millis(own().incarnation.0);
    assert!((began + day - SECOND..began + day + SECOND).contains(&started));
    let since = own().since;
    host.set_wall_clock(host.wall_clock() + day);
    sleep(5 * SECOND).await;
    let moved = own().since.duration_since(since).unwrap();
    assert!(moved.abs_diff(day) < SECOND / 1000, "{moved:?}");
}
