//! The leadership guard, over real connections and data directories.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::pin::pin;
use std::time::Duration;

use convoke::elections::{
    CandidacyState, ElectionError, ElectionName, LEASE_MAX, LEASE_MIN, Leadership, Loss,
    TOKEN_FLOOR_MAX, WaitReason,
};
use convoke::{Bootstrap, Node, Options, Secret, StreamExt};
use futures_util::FutureExt;
use tempfile::TempDir;
use tokio::task::JoinHandle;

use crate::common::{address, options, until};
use crate::voting::{restart, stored_fleet};

/// Shorter than [`LEASE_MAX`]. If a successor leads within this time, the previous leader's lease of
/// that length was released and did not just expire.
const TIMEOUT: Duration = Duration::from_secs(40);

fn job() -> ElectionName {
    "job".parse().unwrap()
}

async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.unwrap()
}

async fn cluster() -> (TempDir, Secret, Vec<Node>) {
    let (dir, secret) = (tempfile::tempdir().unwrap(), Secret::generate());
    let nodes = stored_fleet(3, dir.path(), &secret).await;
    (dir, secret, nodes)
}

async fn single(change: impl FnOnce(&mut Options)) -> (TempDir, Node) {
    let dir = tempfile::tempdir().unwrap();
    let mut options = Options {
        data_dir: Some(dir.path().into()),
        bootstrap: Bootstrap::Expect(1),
        ..options("a@127.0.0.1", &Secret::generate())
    };
    change(&mut options);
    (dir, Node::start(options).await.unwrap())
}

async fn lead(node: &Node, lease: Duration) -> Leadership {
    soon(node.campaign(&job(), lease)).await.unwrap()
}

/// Starts a campaign, and waits until the node knows that `holder` leads.
async fn follow(node: &Node, holder: &Node) -> JoinHandle<Result<Leadership, ElectionError>> {
    let candidate = node.clone();
    let campaign = tokio::spawn(async move { candidate.campaign(&job(), LEASE_MAX).await });
    let waiting = CandidacyState::Waiting(WaitReason::HeldBy(holder.name().clone()));
    until("the candidate waits", || {
        let elections = node.elections();
        (elections.campaign(&job()) != Some(&waiting)).then(|| format!("{elections:?}"))
    })
    .await;
    campaign
}

#[tokio::test]
async fn dropping_the_guard_hands_over_with_a_higher_token() {
    let (_dir, _, nodes) = cluster().await;
    assert_eq!(nodes[2].leader(&job()).await, Ok(None));
    let first = lead(&nodes[0], LEASE_MAX).await;
    let (token, second) = (first.token(), follow(&nodes[1], &nodes[0]).await);
    assert!(first.is_valid());
    drop(first);
    let second = soon(second).await.unwrap().unwrap();
    assert!(second.token() > token);
    let mut changes = pin!(nodes[2].observe_elections());
    while soon(changes.next())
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
    while soon(changes.next()).await.is_some() {}
    assert_eq!(nodes[2].leaders().await, Err(ElectionError::Stopped));
}

#[tokio::test]
async fn a_node_that_stops_or_leaves_hands_over_first() {
    for loss in [Loss::Draining, Loss::Leaving] {
        let (_dir, _, nodes) = cluster().await;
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
        soon(async { tokio::join!(depart, work) }).await;
        assert!(soon(second).await.unwrap().unwrap().is_valid());
    }
}

#[tokio::test]
async fn the_guard_of_a_crashed_node_expires_before_its_successor_leads() {
    let (_dir, _, nodes) = cluster().await;
    let first = lead(&nodes[0], LEASE_MIN * 5).await;
    let second = follow(&nodes[1], &nodes[0]).await;
    nodes[0].abort();
    assert_eq!(soon(first.lost()).await, Loss::Stopped);
    let second = soon(second).await.unwrap().unwrap();
    assert!(first.remaining().is_zero() && second.token() > first.token());
}

#[tokio::test]
async fn a_leader_without_quorum_steps_down_and_tokens_survive_a_restart_of_all() {
    let (dir, secret, nodes) = cluster().await;
    let first = lead(&nodes[0], LEASE_MIN * 3).await;
    nodes[1..].iter().for_each(Node::abort);
    assert_eq!(soon(first.lost()).await, Loss::Expired);
    nodes[0].abort();
    let alone = restart(&nodes[1], dir.path(), &secret).await;
    assert_eq!(alone.leaders().await, Err(ElectionError::NoAnswer));
    let _other = restart(&nodes[2], dir.path(), &secret).await;
    assert!(lead(&alone, LEASE_MAX).await.token() > first.token());
}

#[tokio::test]
async fn a_restarted_node_releases_the_grant_of_its_earlier_run() {
    let (dir, secret, nodes) = cluster().await;
    let first = lead(&nodes[0], LEASE_MAX).await;
    let second = follow(&nodes[1], &nodes[0]).await;
    nodes[0].abort();
    let restarted = restart(&nodes[0], dir.path(), &secret).await;
    let released = restarted.release(first.name(), first.token(), first.key());
    assert_eq!(released.await, Ok(()));
    assert!(soon(second).await.unwrap().unwrap().token() > first.token());
}

#[tokio::test]
async fn a_raised_floor_applies_from_the_next_grant() {
    let (_dir, _, nodes) = cluster().await;
    let (first, floor) = (lead(&nodes[0], LEASE_MAX).await, TOKEN_FLOOR_MAX - 1);
    let refusal = nodes[1].raise_token_floor(u64::MAX).await;
    assert_eq!(refusal, Err(ElectionError::Floor(u64::MAX)));
    let raised = soon(nodes[1].raise_token_floor(floor)).await.unwrap();
    assert!(raised >= floor && first.is_valid());
    assert!(soon(nodes[1].raise_token_floor(1)).await.unwrap() >= raised);
    drop(first);
    assert!(lead(&nodes[2], LEASE_MAX).await.token() > raised);
}

#[tokio::test]
async fn a_join_asks_the_leader_to_hand_over_and_keeps_the_candidates() {
    let ((_dir, secret, nodes), dir) = (cluster().await, tempfile::tempdir().unwrap());
    let options = Options {
        data_dir: Some(dir.path().into()),
        bootstrap: Bootstrap::Expect(1),
        ..options("single@127.0.0.1", &secret)
    };
    let node = Node::start(options).await.unwrap();
    let first = lead(&node, LEASE_MAX).await;
    let (token, peer) = (first.token(), address(&nodes[0]));
    let work = async {
        assert_eq!(first.lost().await, Loss::Leaving);
        assert_eq!(node.view().size(), 1);
        first.resign().await;
    };
    let (joined, (), second) =
        soon(async { tokio::join!(node.join(&peer), work, lead(&node, LEASE_MAX)) }).await;
    joined.unwrap();
    assert!(second.is_valid() && second.token() > token);
}

#[tokio::test]
async fn a_guard_expires_while_the_runtime_is_blocked() {
    let (_dir, node) = single(|_| {}).await;
    let leadership = lead(&node, LEASE_MIN).await;
    std::thread::sleep(leadership.remaining());
    assert!(!leadership.is_valid());
    assert_eq!(leadership.lost().now_or_never(), Some(Loss::Expired));
    assert!(lead(&node, LEASE_MIN).await.token() > leadership.token());
    assert!(!leadership.is_valid());
}

#[tokio::test]
async fn campaigns_of_one_node_take_turns_and_may_be_cancelled() {
    let (_dir, node) = single(|_| {}).await;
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
    assert!(lead(&node, LEASE_MAX).await.token() > token);
    assert!(tokio::time::Instant::now() >= promised);
}

#[tokio::test]
async fn a_drain_does_not_wait_for_a_guard_forever() {
    let (_dir, node) =
        single(|options| options.services.drain_timeout = Duration::from_millis(50)).await;
    let leadership = lead(&node, LEASE_MAX).await;
    soon(node.drain()).await;
    assert_eq!(leadership.lost().await, Loss::Draining);
    let leader = node.leader(&job()).await.unwrap();
    assert_eq!(leader.map(|it| it.token), Some(leadership.token()));
}

#[tokio::test]
async fn a_refused_leave_ends_no_lease() {
    let (_dir, node) = single(|_| {}).await;
    let leadership = lead(&node, LEASE_MAX).await;
    soon(node.leave()).await.unwrap_err();
    assert!(leadership.is_valid());
}

#[tokio::test]
async fn a_node_without_a_data_directory_is_refused() {
    let (_dir, node) = single(|options| options.data_dir = None).await;
    let refusal = node.campaign(&job(), LEASE_MAX).await.unwrap_err();
    assert_eq!(refusal, ElectionError::NoDataDirectory);
}
