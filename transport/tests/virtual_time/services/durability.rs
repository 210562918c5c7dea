//! The second copy of a write: it comes quickly, whichever other member restarts or crashes.

use convoke::{QuorumRule, ServiceError};
use tokio::time::sleep;

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_or_one_crash_fails_no_write() {
    for size in [2, 3, 13] {
        let (cluster, nodes) = stored_fleet(size).await;
        let node = nodes[0].clone();
        let writer = cluster[0].spawn(async move {
            for number in 0..u32::MAX {
                within(secs(1), node.kv().put("key", number.to_string()))
                    .await
                    .unwrap();
                sleep(ms(20)).await;
            }
        });
        for host in &cluster.hosts()[1..] {
            host.stop().await;
            sleep(ms(200)).await;
            host.start().await.unwrap();
            voted(secs(10), &cluster.nodes()).await;
        }
        if size > 2 {
            cluster[1].power_off().await;
            sleep(secs(15)).await;
        }
        assert!(!writer.is_finished(), "a write failed among {size}");
        writer.abort();
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn writes_find_the_nearest_member() {
    for far in [1, 2] {
        let (cluster, nodes) = stored_fleet(3).await;
        cluster
            .faults()
            .set_delay_at(nodes[far].rpc_address(), ms(100));
        nodes[0].kv().put("first", "value").await.unwrap();
        sleep(secs(2)).await;
        within(ms(20), nodes[0].kv().put("second", "value"))
            .await
            .unwrap();
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn no_member_denies_a_first_write_that_has_succeeded_without_a_copy() {
    for rule in [QuorumRule::None, QuorumRule::Static(1)] {
        let (cluster, nodes) = fleet(2, |options| options.engine.quorum = rule).await;
        cluster.faults().silence(nodes[0].rpc_address());
        nodes[0].kv().put("first", "value").await.unwrap();
        let read = nodes[1].kv().get("first").await;
        assert_eq!(read.map(drop), Err(ServiceError::Synchronizing), "{rule:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_whose_node_ends_before_it_has_a_copy_says_that_it_may_spread() {
    let (cluster, nodes) = stored_fleet(2).await;
    nodes[0].kv().put("key", "old").await.unwrap();
    cluster[1].power_off().await;
    let end = async {
        sleep(ms(500)).await;
        cluster[0].kill().await;
    };
    let (written, ()) = tokio::join!(nodes[0].kv().put("key", "new"), end);
    assert_eq!(written, Err(ServiceError::Interrupted));
}
