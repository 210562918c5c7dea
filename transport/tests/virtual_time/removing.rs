//! How a removal that did not happen is reported.

use convoke::{Removal, RemoveError};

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
    let ((cluster, nodes), log) = (stored_fleet(3).await, Log::capture());
    tokio::time::sleep(secs(5)).await;
    cluster.cut_off([0]);
    let (node, name) = (&nodes[0], nodes[2].name());
    let (new, old) = tokio::join!(node.remove_member(name), node.force_leave(name));
    assert_eq!(new, Err(RemoveError::Unconfirmed(name.clone())));
    assert!(old.unwrap_err().to_string().contains("did not confirm"));
    log.says(&["WARN", name.as_str(), "did not confirm"]).await;
    assert!(node.view().member(name).is_some());
}
