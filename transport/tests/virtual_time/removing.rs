//! How a removal that did not happen is reported.

use std::collections::BTreeMap;

use convoke::engine::config::Tuning;
use convoke::testing::Cluster;
use convoke::{Node, Removal, RemoveError, Uncertainty};
use tokio::time::sleep;

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn only_another_member_can_be_removed() {
    let (_cluster, nodes) = fleet(3, |_| ()).await;
    let (own, other) = (nodes[0].name(), nodes[2].name());
    assert_eq!(nodes[0].remove_member(own).await, Err(RemoveError::Myself));
    assert_eq!(nodes[0].remove_member(other).await, Ok(Removal::Done));
    let again = nodes[0].remove_member(other).await;
    assert_eq!(again, Err(RemoveError::Unknown(other.clone())));
}

#[tokio::test(start_paused = true)]
async fn an_unconfirmed_removal_is_not_an_unknown_name() {
    let (cluster, nodes) = stored_fleet(3).await;
    sleep(secs(5)).await;
    cluster.cut_off([0]);
    let (node, name) = (&nodes[0], nodes[2].name());
    let removal = node.remove_member(name).await;
    assert_eq!(removal, Err(RemoveError::Unconfirmed(name.clone())));
    assert!(node.view().member(name).is_some());
}

#[tokio::test(start_paused = true)]
async fn the_assertion_does_not_skip_the_vote_of_a_node_with_quorum() {
    let (cluster, nodes) = stored_fleet(3).await;
    sleep(secs(5)).await;
    cluster.cut_off([0]);
    let name = nodes[2].name();
    let removal = nodes[0].remove_member_without_quorum(name).await;
    assert_eq!(removal, Err(RemoveError::Unconfirmed(name.clone())));
}

#[tokio::test(start_paused = true)]
async fn a_minority_names_no_owners_and_removes_nobody_until_the_caller_insists() {
    let (cluster, nodes) = stored_fleet(5).await;
    sleep(secs(5)).await;
    let node = &nodes[0];
    let tags = BTreeMap::new();
    let mut changes = node.watch_owners(&tags);
    cluster.cut_off([0, 1]);
    sleep(secs(30)).await;
    let view = changes.next().await.unwrap();
    assert_eq!(view.try_owners("k", 5, &tags), Err(Uncertainty::Outvoted));
    assert_eq!(view.uncertainty(), None);
    assert_eq!(view.owners("k", 5).len(), 2);
    assert_eq!(nodes[2].view().try_owners("k", 5, &tags).unwrap().len(), 3);

    let name = nodes[4].name();
    let refusal = node.remove_member(name).await.unwrap_err();
    assert_eq!(refusal, RemoveError::Outvoted(name.clone()));
    assert!(
        refusal
            .to_string()
            .contains("Node::remove_member_without_quorum")
    );
    assert!(node.view().member(name).is_some());

    let removal = node.remove_member_without_quorum(name).await;
    assert_eq!(removal, Ok(Removal::Asserted));
    // Half of the voters are still too few.
    sleep(secs(1)).await;
    assert_eq!(
        node.view().try_owners("k", 5, &tags),
        Err(Uncertainty::Outvoted)
    );
    node.remove_member_without_quorum(nodes[3].name())
        .await
        .unwrap();
    // The running members are the same, so only the count of the voters wakes the watcher.
    let view = within(secs(1), changes.next()).await.unwrap();
    assert_eq!(view.try_owners("k", 5, &tags).unwrap().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn half_of_the_voters_remove_several_members_only_if_the_caller_insists() {
    let (cluster, nodes) = stored_fleet(4).await;
    sleep(secs(5)).await;
    cluster.cut_off([0, 1]);
    sleep(secs(30)).await;
    let names: Vec<_> = nodes[1..].iter().map(|it| it.name().clone()).collect();
    let results = nodes[0].remove_members(&names, false).await.unwrap();
    let is_refused = |result| matches!(result, &Err(RemoveError::Outvoted(_)));
    assert!(results.iter().all(is_refused), "{results:?}");
    let results = nodes[0].remove_members(&names, true).await.unwrap();
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}

async fn fleet_with_long_timers(size: usize) -> (Cluster, Vec<Node>) {
    let tuning = Tuning {
        tolerate_pause: Some(secs(30)),
        ..Tuning::default()
    };
    let formed = fleet(size, |options| {
        options.engine = options.engine.clone().tuned(tuning).expect("a valid pause");
    })
    .await;
    sleep(secs(5)).await;
    formed
}

#[tokio::test(start_paused = true)]
async fn with_long_timers_a_removal_fails_before_its_command_and_stays_undone() {
    let (cluster, nodes) = fleet_with_long_timers(3).await;
    cluster.cut_off([0]);
    let name = nodes[2].name();
    let remove = async |delay| {
        sleep(delay).await;
        let result = within(secs(21), nodes[0].remove_member(name)).await;
        assert_eq!(result, Err(RemoveError::Unconfirmed(name.clone())));
    };
    tokio::join!(remove(secs(0)), remove(secs(10)));
    cluster.heal();
    sleep(secs(150)).await;
    converged(secs(1), &nodes).await;
}

#[tokio::test(start_paused = true)]
async fn with_long_timers_a_dead_member_is_removed_at_once() {
    for (size, dead_for) in [(2, 150), (3, 0), (3, 10), (3, 150), (13, 0), (13, 10)] {
        let (cluster, nodes) = fleet_with_long_timers(size).await;
        cluster[0].power_off().await;
        sleep(secs(dead_for)).await;
        within(secs(1), nodes[1].remove_member(nodes[0].name()))
            .await
            .unwrap();
        converged(secs(5), &nodes[1..]).await;
    }
}
