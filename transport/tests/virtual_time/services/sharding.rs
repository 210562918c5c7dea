//! The guide's recipes for dividing work, and the events that an application follows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use convoke::testing::Cluster;
use convoke::{Call, CallError, Event, Node, NodeName, Received, Subscription, View};
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::common::*;

async fn three() -> Cluster {
    let cluster = Cluster::new(3);
    cluster.start().await.unwrap();
    cluster.converged(secs(10)).await.unwrap();
    cluster
}

pub(super) fn workers() -> BTreeMap<String, String> {
    [("role".into(), "worker".into())].into()
}

/// The owner of each of 64 shards. `None` if the view cannot tell.
fn owners(view: &View, tags: &BTreeMap<String, String>) -> Option<Vec<NodeName>> {
    let owner = |shard: u8| Some(view.try_owners([shard], 1, tags).ok()?.pop()?.name.clone());
    (0..64).map(owner).collect()
}

/// Follows the node's owners on its host.
fn follow(cluster: &Cluster, host: usize) -> Arc<Mutex<Option<Vec<NodeName>>>> {
    let (known, tags) = (Arc::new(Mutex::new(None)), workers());
    let (mut changes, latest) = (cluster[host].node().watch_owners(&tags), known.clone());
    cluster[host].spawn(async move {
        while let Some(view) = changes.next().await {
            *latest.lock().unwrap() = owners(&view, &tags);
        }
    });
    known
}

/// The last member may arrive while the view is still uncertain.
#[tokio::test(start_paused = true)]
async fn a_restarted_node_takes_its_shards() {
    let cluster = Cluster::new(3);
    cluster.configure(|options| options.tags = workers());
    cluster.start().await.unwrap();
    cluster.converged(secs(10)).await.unwrap();
    for host in [0, 1, 2].repeat(3) {
        cluster[host].stop().await;
        let node = cluster[host].start().await.unwrap();
        let known = follow(&cluster, host);
        cluster.converged(secs(10)).await.unwrap();
        sleep(secs(1)).await;
        assert!(
            known
                .lock()
                .unwrap()
                .as_ref()
                .unwrap()
                .contains(node.name())
        );
    }
}

/// A list of the running members that follows the events, as the guide describes.
struct Peers {
    events: Subscription,
    running: BTreeSet<NodeName>,
    resets: usize,
}

impl Peers {
    fn of(node: &Node) -> Self {
        Self {
            events: node.subscribe(),
            running: node.view().running().cloned().collect(),
            resets: 0,
        }
    }

    fn catch_up(&mut self, node: &Node) -> &BTreeSet<NodeName> {
        while let Some(Some(received)) =
            tokio::task::unconstrained(self.events.next()).now_or_never()
        {
            let Received::Notice(notice) = received else {
                self.running = node.view().running().cloned().collect();
                self.resets += 1;
                continue;
            };
            match &notice.event {
                Event::MemberJoined(member) => self.running.insert(member.name.clone()),
                Event::MemberFailed { member, .. }
                | Event::MemberLeft(member)
                | Event::MemberRemoved(member)
                | Event::MemberForgotten(member) => self.running.remove(&member.name),
                _ => false,
            };
        }
        &self.running
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_tells_its_subscribers_to_read_the_view_and_reports_no_peer_as_gone() {
    let cluster = three().await;
    let (stays, removed) = (cluster[0].node(), cluster[2].node());
    let (mut peers, mut others) = (Peers::of(&removed), Peers::of(&stays));
    let mut events = removed.subscribe();
    stays.remove_member(removed.name()).await.unwrap();
    while let Ok(Some(received)) = timeout(secs(30), events.next()).await {
        let text = format!("{received:?}");
        assert!(!text.contains(stays.name().as_str()), "{text}");
    }
    assert!(peers.catch_up(&removed).iter().eq([removed.name()]));
    assert!(others.catch_up(&stays).iter().eq(stays.view().running()));
    assert_eq!((peers.resets, others.resets), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn the_keys_of_a_stopping_node_are_served() {
    let cluster = three().await;
    let (a, b) = (cluster[0].node(), cluster[1].node());
    let _stays = a.hold_tags(workers()).await.unwrap();
    let held = b.hold_tags(workers()).await.unwrap();
    b.confirm_tags(secs(1)).await.unwrap();
    let job = async |_| Ok::<_, &str>(format!("{:?}", sleep(secs(8)).await));
    b.handle_calls("job", job).unwrap();
    let owner = |key: usize| owners(&a.view(), &workers()).unwrap().remove(key);
    let key = (0..64).find(|&key| owner(key) == *b.name()).unwrap();
    let stop = async {
        sleep(secs(1)).await;
        drop(held);
        b.confirm_tags(secs(1)).await.unwrap();
        assert_eq!(owner(key), *a.name());
        cluster[1].stop().await;
    };
    let client = async {
        for _ in 0..200 {
            a.call(&owner(key), "ping", "", secs(2)).await.unwrap();
            sleep(ms(50)).await;
        }
    };
    let (job, (), ()) = tokio::join!(a.call(b.name(), "job", "", secs(20)), stop, client);
    job.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_confirmation_names_a_silent_member_and_outlasts_a_crashed_one() {
    let cluster = three().await;
    let (node, silent) = (cluster[0].node(), cluster[1].node());
    cluster.faults().silence(silent.rpc_address());
    let unconfirmed = node.confirm_tags(secs(3)).await.unwrap_err();
    assert_eq!(unconfirmed.members, [silent.name().clone()]);
    cluster[1].power_off().await;
    node.confirm_tags(secs(15)).await.unwrap();
    cluster[0].kill().await;
    assert!(within(ms(1), node.confirm_tags(secs(15))).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_call_in_progress_writes_and_calls_during_a_graceful_stop() {
    for caller in [0, 1] {
        let cluster = three().await;
        let (peer, stops) = (cluster[0].node(), cluster[1].node());
        let (node, next) = (stops.clone(), peer.name().clone());
        let job = move |_: Call| {
            let (node, next) = (node.clone(), next.clone());
            async move {
                sleep(secs(2)).await;
                node.kv().put("job/1", "done").await.unwrap();
                node.call(&next, "ping", "", secs(1)).await
            }
        };
        stops.handle_calls("job", job).unwrap();
        let stop = async {
            sleep(secs(1)).await;
            within(ms(1200), cluster[1].stop()).await;
        };
        let caller = cluster[caller].node();
        let (result, ()) = tokio::join!(caller.call(stops.name(), "job", "", secs(20)), stop);
        result.unwrap();
        assert!(peer.kv().get("job/1").await.unwrap().is_some());
    }
}

/// A second round of these jobs would outlast the drain.
#[tokio::test(start_paused = true)]
async fn a_stop_finishes_the_running_calls_and_refuses_those_that_wait() {
    let cluster = three().await;
    let stops = cluster[2].node();
    let job = async |_| Ok::<_, &str>(format!("{:?}", sleep(secs(10)).await));
    stops.handle_calls("job", job).unwrap();
    let callers = [cluster[0].node(), cluster[1].node()];
    let calls = (0..200).map(|n| callers[n % 2].call(stops.name(), "job", "", secs(120)));
    let stop = async {
        sleep(secs(1)).await;
        within(secs(10), cluster[2].stop()).await;
    };
    let (results, ()) = tokio::join!(join_all(calls), stop);
    assert_eq!(results.iter().flatten().count(), 64);
    for error in results.into_iter().filter_map(Result::err) {
        assert!(!error.may_have_run(), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_calls_do_not_block_other_handlers() {
    let cluster = three().await;
    let (a, b) = (cluster[0].node(), cluster[1].node());
    b.handle_calls("status", async |_| Ok::<_, &str>("busy"))
        .unwrap();
    for handler in ["job", "export", "import"] {
        let job = async |_| Ok::<_, &str>(format!("{:?}", sleep(secs(20)).await));
        b.handle_calls(handler, job).unwrap();
        for _ in 0..70 {
            let (a, to) = (a.clone(), b.name().clone());
            cluster[0].spawn(async move { a.call(&to, handler, "", secs(60)).await });
        }
    }
    sleep(secs(1)).await;
    assert_eq!(b.stats().services.calls, 3 * 64);
    let began = Instant::now();
    for handler in ["status", "ping"] {
        a.call(b.name(), handler, "", secs(5)).await.unwrap();
    }
    assert!(began.elapsed() < ms(20));
    let waited = a.call(b.name(), "job", "", secs(1)).await.unwrap_err();
    assert_eq!(waited, CallError::NotSent(secs(1)));
    assert!(!waited.may_have_run() && CallError::Timeout(secs(1)).may_have_run());
}
