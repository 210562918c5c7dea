//! How a removal that did not happen is reported.

use convoke::engine::config::Tuning;
use convoke::testing::Cluster;
use convoke::{Node, Removal, RemoveError};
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
