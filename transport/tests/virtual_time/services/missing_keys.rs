//! A node with evidence of keys that it has never received says that it cannot tell.

use std::assert_matches;
use std::fs;
use std::path::Path;

use convoke::testing::{Cluster, Host};
use convoke::{Node, Phase, StartError, StoreError};
use tokio::time::sleep;

use super::keys::*;
use crate::common::*;

fn cause(node: &Node) -> String {
    node.missing_keys()
        .expect("the node waits for a holder")
        .cause()
}

fn move_away(path: &Path) {
    fs::rename(path, format!("{}.old", path.display())).unwrap();
}

/// Three members and a spare host. The first has written `key`, which the others could not fetch
/// before it ended.
async fn without_the_only_holder(is_graceful: bool) -> Cluster {
    let cluster = hosts(4);
    cluster.configure(|options| options.engine.autoclean = Some(secs(60)));
    for host in &cluster.hosts()[..3] {
        host.start().await.unwrap();
    }
    let nodes = cluster.nodes();
    join_to_first(&nodes).await;
    voted(ms(100), &nodes).await;
    cluster.faults().silence(nodes[0].rpc_address());
    nodes[0].kv().without_quorum().put("key", "").await.unwrap();
    sleep(secs(1)).await;
    if is_graceful {
        cluster[0].stop().await;
    } else {
        cluster[0].kill().await;
    }
    cluster.heal();
    cluster
}

/// The evidence holds across a restart, ends when its file is moved, and stays ended.
async fn assert_waits_until_moved(cluster: &Cluster, host: &Host, file: &Path, left: &[&str]) {
    for _ in 0..2 {
        let node = restart(host).await;
        assert_cannot_tell(&node).await;
        assert!(cause(&node).contains(file.to_str().unwrap()), "{file:?}");
    }
    move_away(file);
    all_list(secs(1), cluster, left).await;
    restart(host).await;
    all_list(secs(1), cluster, left).await;
}

/// The host's node is the last to stop and the only one to start, so it cannot fetch again.
async fn assert_restarts_alone(cluster: &Cluster, host: &Host, expected: &[&str]) {
    cluster.converged(secs(10)).await.unwrap();
    for other in cluster.hosts().iter().filter(|it| it.name() != host.name()) {
        other.stop().await;
        sleep(secs(2)).await;
    }
    restart(host).await;
    all_list(secs(5), cluster, expected).await;
}

#[tokio::test(start_paused = true)]
async fn the_first_key_of_a_cluster_makes_no_member_unready() {
    for size in [2, 3, 13] {
        let (cluster, nodes) = stored_fleet(size).await;
        nodes[0].kv().put("key", "").await.unwrap();
        let is_unready = |_: &Node| nodes.iter().any(|it| it.lifecycle().phase != Phase::Ready);
        let (unready, ()) = tokio::join!(
            cluster.wait_for(secs(12), is_unready),
            all_list(ms(100), &cluster, &["key"])
        );
        assert!(unready.is_err(), "{size} members");
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_without_keys_needs_no_rpc_port() {
    let (cluster, nodes) = stored_fleet(3).await;
    for node in &nodes {
        cluster.faults().silence(node.rpc_address());
    }
    restart(&cluster[0]).await;
    all_list(secs(1), &cluster, &[]).await;
    assert!(!nodes[1].drain().await.has_only_copy);
    nodes[2].leave().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_node_that_cannot_fetch_announced_keys_waits_at_once_and_becomes_unready_later() {
    let (cluster, nodes) = stored_fleet(2).await;
    cluster.faults().silence(nodes[1].rpc_address());
    nodes[0].kv().without_quorum().put("key", "").await.unwrap();
    sleep(secs(1)).await;
    let stays_ready = async {
        sleep(secs(8)).await;
        assert_eq!(nodes[1].lifecycle().phase, Phase::Ready);
    };
    tokio::join!(assert_cannot_tell(&nodes[1]), stays_ready);
    cluster.heal();
    all_list(secs(10), &cluster, &["key"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_holder_is_awaited_across_reaping_and_restarts_until_it_returns_or_is_removed() {
    for (is_graceful, returns) in [(true, true), (true, false), (false, true), (false, false)] {
        let log = Log::capture();
        let cluster = without_the_only_holder(is_graceful).await;
        let holder = cluster[0].name();
        assert_cannot_tell(&cluster[1].node()).await;
        log.says(&["WARN", "cannot tell", holder.as_str()]).await;
        all_hold(secs(120), &cluster.nodes(), &holder, None).await;
        for n in [1, 2] {
            restart(&cluster[n]).await;
        }
        for node in cluster.nodes() {
            assert_cannot_tell(&node).await;
            assert!(cause(&node).contains(holder.as_str()));
        }
        let expected: &[_] = if returns {
            cluster[0].start().await.unwrap();
            &["key"]
        } else {
            cluster[1].node().remove_member(&holder).await.unwrap();
            &[]
        };
        all_list(secs(10), &cluster, expected).await;
        assert_restarts_alone(&cluster, &cluster[2], expected).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_returns_without_keys_is_no_longer_awaited() {
    let cluster = without_the_only_holder(false).await;
    assert_cannot_tell(&cluster[1].node()).await;
    cluster[0].erase();
    let erased = cluster[0].start().await.unwrap();
    erased.join(&address(&cluster[1].node())).await.unwrap();
    all_list(secs(2), &cluster, &[]).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_joins_while_the_only_holder_is_down_waits_too() {
    for (is_graceful, down_s, returns) in [
        (true, 0, true),
        (false, 0, false),
        (false, 15, true),
        (true, 120, false),
    ] {
        let cluster = without_the_only_holder(is_graceful).await;
        sleep(secs(down_s)).await;
        let member = cluster[1].node();
        let new = cluster[3].start().await.unwrap();
        new.join(&address(&member)).await.unwrap();
        assert_cannot_tell(&new).await;
        assert!(cause(&new).contains('@'), "it names a member");
        assert_cannot_tell(&restart(&cluster[3]).await).await;
        assert_cannot_tell(&member).await;
        let expected: &[_] = if returns {
            cluster[0].start().await.unwrap();
            &["key"]
        } else {
            member.remove_member(&cluster[0].name()).await.unwrap();
            &[]
        };
        all_list(secs(10), &cluster, expected).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_owned_keys_of_a_waiting_node_do_not_pass_for_those_of_the_cluster() {
    let cluster = without_the_only_holder(false).await;
    let node = cluster[1].node();
    node.kv().put(owned(&node, "load"), "").await.unwrap();
    for _ in 0..2 {
        for node in cluster.nodes() {
            assert_cannot_tell(&node).await;
        }
        restart(&cluster[1]).await;
    }
    cluster[0].start().await.unwrap();
    all_list(secs(10), &cluster, &["key", "load"]).await;
}

/// Writes `kept` and `key`, deletes `key`, stops the first host, and damages the record of the deletion.
async fn lose_a_deletion(cluster: &Cluster) {
    let node = cluster[0].node();
    node.kv().put("kept", "").await.unwrap();
    node.kv().put("key", "").await.unwrap();
    replicate(cluster).await;
    let intact = fs::read(data_dir(&cluster[0]).join("kv.log")).unwrap();
    node.kv().delete("key").await.unwrap();
    node.kv().put("later", "").await.unwrap();
    replicate(cluster).await;
    cluster[0].kill().await;
    damage_log(&cluster[0], |_| intact.len() + 20);
}

#[tokio::test(start_paused = true)]
async fn a_single_node_with_a_damaged_log_waits_until_the_copy_is_moved() {
    let (cluster, _) = apart(1, |_| ()).await;
    lose_a_deletion(&cluster).await;
    let copy = data_dir(&cluster[0]).join("kv.log.damaged");
    assert_waits_until_moved(&cluster, &cluster[0], &copy, &["kept", "key"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_single_node_without_an_intact_record_waits_until_the_copy_is_moved() {
    let (cluster, nodes) = apart(1, |_| ()).await;
    nodes[0].kv().put("key", "").await.unwrap();
    cluster[0].stop().await;
    let dir = data_dir(&cluster[0]);
    fs::write(dir.join("kv.log"), "").unwrap();
    assert_waits_until_moved(&cluster, &cluster[0], &dir.join("kv.log.damaged"), &[]).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_with_a_damaged_log_serves_nothing_until_it_has_fetched_the_keys() {
    let (cluster, nodes) = stored_fleet(3).await;
    lose_a_deletion(&cluster).await;
    cluster.faults().silence(nodes[0].rpc_address());
    assert_cannot_tell(&cluster[0].start().await.unwrap()).await;
    cluster.heal();
    all_list(secs(10), &cluster, &["kept", "later"]).await;
    assert!(data_dir(&cluster[0]).join("kv.log.damaged").exists());
    assert_restarts_alone(&cluster, &cluster[0], &["kept", "later"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_torn_append_is_no_evidence() {
    let (cluster, nodes) = apart(1, |_| ()).await;
    nodes[0].kv().put("key", "").await.unwrap();
    let path = data_dir(&cluster[0]).join("kv.log");
    for tail in [&[0; 4096][..], &[7; 3]] {
        cluster[0].power_off().await;
        fs::write(&path, [&fs::read(&path).unwrap(), tail].concat()).unwrap();
        let node = cluster[0].start().await.unwrap();
        all_list(ms(100), &cluster, &["key"]).await;
        node.kv().put("key", "again").await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_single_node_that_has_lost_its_state_waits_until_the_backup_is_moved() {
    for is_deleted in [false, true] {
        let (cluster, nodes) = apart(1, |_| ()).await;
        nodes[0].kv().put("key", "").await.unwrap();
        cluster[0].stop().await;
        let dir = data_dir(&cluster[0]);
        fs::write(dir.join("state.json"), "{").unwrap();
        if is_deleted {
            fs::remove_file(dir.join("state.json")).unwrap();
        }
        assert_waits_until_moved(&cluster, &cluster[0], &dir.join("kv-backup-1.json"), &[]).await;
        let backup = fs::read_to_string(dir.join("kv-backup-1.json.old")).unwrap();
        assert!(backup.contains("\"key\""), "{backup}");
        assert!(!dir.join("kv-backup-2.json").exists());
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_has_lost_its_state_recovers_by_a_join() {
    let (cluster, nodes) = stored_fleet(3).await;
    nodes[0].kv().put("key", "").await.unwrap();
    cluster[0].stop().await;
    fs::write(data_dir(&cluster[0]).join("state.json"), "{").unwrap();
    cluster.cut_off([0]);
    let node = cluster[0].start().await.unwrap();
    assert_cannot_tell(&node).await;
    cluster.heal();
    node.join(&address(&nodes[1])).await.unwrap();
    all_list(secs(1), &cluster, &["key"]).await;
    assert_restarts_alone(&cluster, &cluster[0], &["key"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_renamed_single_node_waits_until_its_former_directory_is_moved() {
    let cluster = hosts(2);
    let volume = tempfile::tempdir().unwrap();
    let former = mount(&cluster[0], "app", volume.path());
    let node = cluster[0].start().await.unwrap();
    node.kv().put("key", "").await.unwrap();
    cluster[0].stop().await;
    mount(&cluster[1], "app", volume.path());
    assert_waits_until_moved(&cluster, &cluster[1], &former, &[]).await;
}

#[tokio::test(start_paused = true)]
async fn a_directory_is_no_evidence_unless_this_node_has_left_cluster_wide_keys_in_it() {
    for difference in ["node", "cluster", "owned", "running"] {
        let cluster = hosts(2);
        let volume = tempfile::tempdir().unwrap();
        let local = if difference == "node" { "db" } else { "app" };
        mount(&cluster[0], local, volume.path());
        if difference == "cluster" {
            cluster[0].configure(|options| options.cluster_name = "other".into());
        }
        let node = cluster[0].start().await.unwrap();
        let mut key = owned(&node, "key");
        key.owner.take_if(|_| difference != "owned");
        node.kv().put(key, "").await.unwrap();
        if difference != "running" {
            cluster[0].stop().await;
        }
        mount(&cluster[1], "app", volume.path());
        let listed = cluster[1].start().await.unwrap().kv().list("").await;
        assert_eq!(listed, Ok(Vec::new()), "{difference}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_renamed_member_recovers_from_its_cluster_unaided() {
    let cluster = Cluster::new(4);
    let volume = tempfile::tempdir().unwrap();
    let former = mount(&cluster[2], "app", volume.path());
    cluster.set_seeds(0..3);
    for host in &cluster.hosts()[..3] {
        host.start().await.unwrap();
    }
    cluster[2].node().kv().put("key", "").await.unwrap();
    cluster.converged(secs(5)).await.unwrap();
    cluster[2].stop().await;
    mount(&cluster[3], "app", volume.path());
    cluster[3].start().await.unwrap();
    all_list(secs(1), &cluster, &["key"]).await;
    assert!(former.exists());
    assert_restarts_alone(&cluster, &cluster[3], &["key"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_single_node_changes_its_cluster_name_only_without_cluster_wide_keys() {
    let (cluster, nodes) = apart(1, |_| ()).await;
    let host = &cluster[0];
    let load = owned(&nodes[0], "load");
    nodes[0].kv().put(load, "").await.unwrap();
    host.configure(|options| options.cluster_name = "second".into());
    restart(host).await.kv().put("key", "").await.unwrap();
    host.stop().await;
    host.configure(|options| options.cluster_name = "third".into());
    let error = host.start().await.unwrap_err();
    assert_matches!(
        error,
        StartError::Store(StoreError::OtherCluster { .. }),
        "{error}"
    );
    host.configure(|options| options.cluster_name = "second".into());
    assert_eq!(keys(&restart(host).await).await, ["key", "load"]);
}
