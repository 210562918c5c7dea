//! The leadership guard.
//!
//! All limits are shorter than [`LEASE_MAX`], so a successor shows that a lease of that length was
//! released and did not just expire.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::pin::pin;
use std::time::Duration;

use convoke::elections::{
    CandidacyState, ElectionError, ElectionName, LEASE_MAX, LEASE_MIN, Leadership, Loss,
    TOKEN_FLOOR_MAX, WaitReason,
};
use convoke::testing::Cluster;
use convoke::{Bootstrap, Node, Options, StreamExt};
use futures_util::FutureExt;
use tokio::task::JoinHandle;

use crate::common::*;

fn job() -> ElectionName {
    "job".parse().unwrap()
}

async fn single(change: impl FnOnce(&mut Options)) -> (Cluster, Node) {
    let cluster = hosts(1);
    cluster.configure(|options| options.bootstrap = Bootstrap::Expect(1));
    cluster[0].configure(change);
    let node = cluster[0].start().await.unwrap();
    (cluster, node)
}

async fn lead(node: &Node, lease: Duration) -> Leadership {
    within(ms(200), node.campaign(&job(), lease)).await.unwrap()
}

/// Starts a campaign, and waits until the node knows that `holder` leads.
async fn follow(node: &Node, holder: &Node) -> JoinHandle<Result<Leadership, ElectionError>> {
    let candidate = node.clone();
    let campaign = tokio::spawn(async move { candidate.campaign(&job(), LEASE_MAX).await });
    let waiting = CandidacyState::Waiting(WaitReason::HeldBy(holder.name().clone()));
    until(ms(100), "the candidate waits", || {
        let elections = node.elections();
        (elections.campaign(&job()) != Some(&waiting)).then(|| format!("{elections:?}"))
    })
    .await;
    campaign
}

#[tokio::test(start_paused = true)]
async fn dropping_the_guard_hands_over_with_a_higher_token() {
    let (_cluster, nodes) = stored_fleet(3).await;
    assert_eq!(nodes[2].leader(&job()).await, Ok(None));
    let first = lead(&nodes[0], LEASE_MAX).await;
    let (token, second) = (first.token(), follow(&nodes[1], &nodes[0]).await);
    assert!(first.is_valid());
    drop(first);
    let second = within(ms(100), second).await.unwrap().unwrap();
    assert!(second.token() > token);
    let mut changes = pin!(nodes[2].observe_elections());
    while within(ms(100), changes.next())
        .await
        .unwrap()
        .leader(&job())
        .is_none_or(|it| it.token == token)
    {}
    let leader = nodes[2].leader(&job()).await.unwrap().unwrap();
    assert_eq!(
        (&leader.holder, leader.token),
        (nodes[1].name(), second.token())
    );
    nodes[2].abort();
    while within(ms(100), changes.next()).await.is_some() {}
    assert_eq!(nodes[2].leaders().await, Err(ElectionError::Stopped));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stops_or_leaves_hands_over_first() {
    for loss in [Loss::Draining, Loss::Leaving] {
        let (_cluster, nodes) = stored_fleet(3).await;
        let first = lead(&nodes[0], LEASE_MAX).await;
        let second = follow(&nodes[1], &nodes[0]).await;
        let depart = async {
            match loss {
                Loss::Draining => nodes[0].shutdown().await,
                _ => nodes[0].leave().await.unwrap(),
            }
        };
        let work = async {
            assert_eq!(first.lost().await, loss);
            assert!(!first.is_valid() && !first.remaining().is_zero() && !second.is_finished());
            let refusal = nodes[0].campaign(&job(), LEASE_MAX).await.unwrap_err();
            assert_eq!(refusal.to_string(), loss.to_string());
            first.resign().await;
        };
        within(ms(200), async { tokio::join!(depart, work) }).await;
        assert!(within(ms(100), second).await.unwrap().unwrap().is_valid());
    }
}

#[tokio::test(start_paused = true)]
async fn the_guard_of_a_crashed_node_expires_before_its_successor_leads() {
    let (_cluster, nodes) = stored_fleet(3).await;
    let first = lead(&nodes[0], LEASE_MIN * 5).await;
    let second = follow(&nodes[1], &nodes[0]).await;
    nodes[0].abort();
    assert_eq!(within(ms(100), first.lost()).await, Loss::Stopped);
    let second = within(secs(10), second).await.unwrap().unwrap();
    assert!(first.remaining().is_zero() && second.token() > first.token());
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_quorum_steps_down_and_tokens_survive_a_restart_of_all() {
    let (cluster, nodes) = stored_fleet(3).await;
    let first = lead(&nodes[0], LEASE_MIN * 3).await;
    nodes[1..].iter().for_each(Node::abort);
    assert_eq!(within(secs(10), first.lost()).await, Loss::Expired);
    nodes[0].abort();
    let alone = restart(&cluster[1]).await;
    assert_eq!(alone.leaders().await, Err(ElectionError::NoAnswer));
    let _other = restart(&cluster[2]).await;
    let second = within(secs(40), alone.campaign(&job(), LEASE_MAX))
        .await
        .unwrap();
    assert!(second.token() > first.token());
}

#[tokio::test(start_paused = true)]
async fn a_restarted_node_releases_the_grant_of_its_earlier_run() {
    let (cluster, nodes) = stored_fleet(3).await;
    let first = lead(&nodes[0], LEASE_MAX).await;
    let second = follow(&nodes[1], &nodes[0]).await;
    nodes[0].abort();
    let restarted = restart(&cluster[0]).await;
    let released = restarted.release(first.name(), first.token(), first.key());
    assert_eq!(released.await, Ok(()));
    assert!(within(ms(100), second).await.unwrap().unwrap().token() > first.token());
}

#[tokio::test(start_paused = true)]
async fn a_raised_floor_applies_from_the_next_grant() {
    let (_cluster, nodes) = stored_fleet(3).await;
    let (first, floor) = (lead(&nodes[0], LEASE_MAX).await, TOKEN_FLOOR_MAX - 1);
    let refusal = nodes[1].raise_token_floor(u64::MAX).await;
    assert_eq!(refusal, Err(ElectionError::Floor(u64::MAX)));
    let raised = within(ms(100), nodes[1].raise_token_floor(floor))
        .await
        .unwrap();
    assert!(raised >= floor && first.is_valid());
    assert!(
        within(ms(100), nodes[1].raise_token_floor(1))
            .await
            .unwrap()
            >= raised
    );
    drop(first);
    assert!(lead(&nodes[2], LEASE_MAX).await.token() > raised);
}

#[tokio::test(start_paused = true)]
async fn a_join_asks_the_leader_to_hand_over_and_keeps_the_candidates() {
    let cluster = hosts(4);
    cluster[3].configure(|options| options.bootstrap = Bootstrap::Expect(1));
    cluster.start().await.unwrap();
    let (nodes, node) = (cluster.nodes(), cluster[3].node());
    join_to_first(&nodes[..3]).await;
    voted(ms(100), &nodes[..3]).await;
    let first = lead(&node, LEASE_MAX).await;
    let (token, peer) = (first.token(), address(&nodes[0]));
    let work = async {
        assert_eq!(first.lost().await, Loss::Leaving);
        assert_eq!(node.view().size(), 1);
        first.resign().await;
    };
    let (joined, (), second) = within(ms(200), async {
        tokio::join!(node.join(&peer), work, lead(&node, LEASE_MAX))
    })
    .await;
    joined.unwrap();
    assert!(second.is_valid() && second.token() > token);
}

#[tokio::test(start_paused = true)]
async fn campaigns_of_one_node_take_turns_and_may_be_cancelled() {
    let (_cluster, node) = single(|_| {}).await;
    for yields in 0..20 {
        let name = job();
        let mut cancelled = pin!(node.campaign(&name, LEASE_MAX));
        for _ in 0..yields {
            if cancelled.as_mut().now_or_never().is_some() {
                break;
            }
            tokio::task::yield_now().await;
        }
    }
    let first = lead(&node, LEASE_MIN * 2).await;
    let (token, promised) = (
        first.token(),
        tokio::time::Instant::now() + first.remaining(),
    );
    first.abandon();
    let second = within(secs(4), node.campaign(&job(), LEASE_MAX))
        .await
        .unwrap();
    assert!(second.token() > token);
    assert!(tokio::time::Instant::now() >= promised);
}

#[tokio::test(start_paused = true)]
async fn a_drain_does_not_wait_for_a_guard_forever() {
    let (_cluster, node) =
        single(|options| options.services.drain_timeout = Duration::from_millis(50)).await;
    let leadership = lead(&node, LEASE_MAX).await;
    within(ms(100), node.drain()).await;
    assert_eq!(leadership.lost().await, Loss::Draining);
    let leader = node.leader(&job()).await.unwrap();
    assert_eq!(leader.map(|it| it.token), Some(leadership.token()));
}

#[tokio::test(start_paused = true)]
async fn a_refused_leave_ends_no_lease() {
    let (_cluster, node) = single(|_| {}).await;
    let leadership = lead(&node, LEASE_MAX).await;
    within(ms(100), node.leave()).await.unwrap_err();
    assert!(leadership.is_valid());
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_data_directory_is_refused() {
    let (_cluster, node) = single(|options| options.data_dir = None).await;
    let refusal = node.campaign(&job(), LEASE_MAX).await.unwrap_err();
    assert_eq!(refusal, ElectionError::NoDataDirectory);
}
