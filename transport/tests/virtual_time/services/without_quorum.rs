//! Finding a service never needs quorum: a node lists the servers of its side, or refuses to answer.

use std::collections::BTreeMap;

use convoke::testing::{Cluster, Host};
use convoke::{HeldTags, Node, NotServing, View};
use tokio::time::sleep;

use crate::common::*;

async fn serve(node: &Node) -> HeldTags {
    node.hold_tags([("http_port", "80")]).await.unwrap()
}

/// The number of instances, or `None` if the node refuses to answer.
fn lookup(view: &View) -> Option<usize> {
    let instances = view.instances(Some("http"), &BTreeMap::new());
    (view.lookup_uncertainty().is_none()).then_some(instances.len())
}

async fn finds(node: &Node, count: usize) {
    let found = node.wait_for(|view| lookup(view) == Some(count));
    within(secs(10), found).await.unwrap();
}

async fn start(size: usize, has_keys: bool) -> Cluster {
    let (cluster, nodes) = stored_fleet(size).await;
    if has_keys {
        nodes[0].kv().put("mode", "active").await.unwrap();
    }
    sleep(secs(2)).await;
    cluster
}

/// Crashes all but the first `survivors` hosts, and waits until those have noticed.
async fn lose_quorum(cluster: &Cluster, survivors: usize) {
    for host in &cluster.hosts()[survivors..] {
        host.kill().await;
    }
    sleep(secs(30)).await;
    assert!(!cluster[0].node().view().quorum());
}

/// Restarts the host without its data, so that it cannot fetch the keys.
async fn replace_without_rpc(cluster: &Cluster, host: &Host) -> Node {
    let rpc = host.node().rpc_address();
    host.stop().await;
    host.erase();
    cluster.faults().silence(rpc);
    host.start().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_server_that_restarts_without_quorum_is_found_again() {
    for (size, survivors) in [(4, 2), (5, 2), (7, 3)] {
        for (has_keys, is_graceful) in [(false, false), (false, true), (true, false), (true, true)]
        {
            let cluster = start(size, has_keys).await;
            lose_quorum(&cluster, survivors).await;
            if is_graceful {
                cluster[1].stop().await;
            }
            let (balancer, web) = (cluster[0].node(), restart(&cluster[1]).await);
            let _held = serve(&web).await;
            finds(&balancer, 1).await;
            finds(&web, 1).await;
            // Longer than any wait for keys.
            for _ in 0..60 {
                sleep(secs(1)).await;
                assert_eq!(lookup(&balancer.view()), Some(1), "{size} members");
            }
            assert!(!web.view().quorum());
            cluster.stop().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn survivors_that_restart_together_never_answer_that_nobody_serves() {
    for has_keys in [false, true] {
        let cluster = start(5, has_keys).await;
        lose_quorum(&cluster, 2).await;
        cluster[0].kill().await;
        let web = restart(&cluster[1]).await;
        let _held = serve(&web).await;
        let balancer = restart(&cluster[0]).await;
        let views = [balancer.clone(), web.clone()].map(|node| {
            tokio::spawn(async move { node.wait_for(|view| lookup(view) == Some(0)).await })
        });
        finds(&balancer, 1).await;
        sleep(secs(60)).await;
        assert!(!balancer.view().quorum());

        // The fetch that follows the return of quorum withdraws nothing.
        restart(&cluster[2]).await;
        assert!(within(secs(30), web.ready()).await);
        sleep(secs(60)).await;
        assert!(views.iter().all(|none| !none.is_finished()));
        assert_eq!(lookup(&balancer.view()), Some(1));
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_restarts_alone_holds_its_tags_and_answers_only_if_it_is_the_cluster() {
    for size in [1, 2, 3, 5] {
        let cluster = start(size, true).await;
        for host in cluster.hosts() {
            host.kill().await;
        }
        let node = restart(&cluster[0]).await;
        let _held = serve(&node).await;
        sleep(secs(3)).await;
        for _ in 0..40 {
            assert_eq!(node.tags().len(), 1, "{size} members");
            assert_eq!(lookup(&node.view()), (size == 1).then_some(1));
            sleep(secs(1)).await;
        }
        if size > 1 {
            finds(&restart(&cluster[1]).await, 1).await;
        }
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_restarts_on_a_side_with_quorum_still_waits_for_the_keys() {
    for size in [2, 3, 5] {
        for is_graceful in [false, true] {
            let cluster = start(size, true).await;
            cluster.faults().silence(cluster[1].node().rpc_address());
            if is_graceful {
                cluster[1].stop().await;
            }
            let node = restart(&cluster[1]).await;
            let _held = serve(&node).await;
            sleep(secs(9)).await;
            assert!(node.view().quorum() && !node.lifecycle().is_synchronized);
            assert!(node.tags().is_empty(), "{size} members");
            cluster.stop().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_never_been_a_member_holds_no_tags() {
    let cluster = Cluster::new(3);
    let node = cluster[0].start().await.unwrap();
    let _held = serve(&node).await;
    sleep(secs(60)).await;
    assert!(!node.view().quorum());
    assert!(node.tags().is_empty());
    assert_eq!(lookup(&node.view()), None);
}

#[tokio::test(start_paused = true)]
async fn missing_keys_take_a_member_out_of_service_only_while_its_side_has_quorum() {
    let cluster = Cluster::new(5);
    cluster.start().await.unwrap();
    cluster.converged(secs(10)).await.unwrap();
    let balancer = cluster[0].node();
    balancer.kv().put("mode", "active").await.unwrap();
    sleep(secs(2)).await;
    let web = replace_without_rpc(&cluster, &cluster[1]).await;
    let _held = serve(&web).await;
    let word = || balancer.view().member(web.name()).unwrap().not_serving();
    for _ in 0..2 {
        sleep(secs(40)).await;
        assert!(web.view().quorum());
        assert_eq!(word(), Some(NotServing::Unready));
        assert_eq!(lookup(&balancer.view()), Some(0));

        cluster.cut_off([0, 1]);
        sleep(secs(40)).await;
        assert!(!web.view().quorum());
        assert_eq!(word(), None);
        assert_eq!(lookup(&balancer.view()), Some(1));
        cluster.heal();
        cluster.faults().silence(web.rpc_address());
    }
}
