//! The key-value state: replication, storage and changes of cluster.

use std::assert_matches;

use convoke::ServiceError;

use super::keys::keys;
use crate::common::*;

#[tokio::test(start_paused = true)]
async fn unused_services_send_nothing_and_write_no_file() {
    let cluster = hosts(1);
    let (node, dir) = (cluster[0].start().await.unwrap(), data_dir(&cluster[0]));
    assert_eq!(node.kv().get("key").await, Ok(None));
    node.shutdown().await;
    assert_eq!(node.stats().services, Default::default());
    assert!(!dir.join("kv.log").exists());
    assert_eq!(node.kv().put("key", "").await, Err(ServiceError::Stopped));
}

#[tokio::test(start_paused = true)]
async fn a_joiner_fetches_a_state_of_many_pages() {
    let (_cluster, nodes) = fleet(2, |_| ()).await;
    nodes[1].leave().await.unwrap();
    for n in 0..100 {
        nodes[0]
            .kv()
            .put(format!("k{n}"), vec![n; 64 << 10])
            .await
            .unwrap();
    }
    nodes[1].join(&address(&nodes[0])).await.unwrap();
    until(ms(100), "the state has arrived", || {
        let keys = nodes[1].stats().services.kv_keys;
        (keys != 100).then(|| keys.to_string())
    })
    .await;
    let entry = nodes[1].kv().get("k99").await.unwrap().unwrap();
    assert_eq!(entry.value(), vec![99; 64 << 10]);
}

#[tokio::test(start_paused = true)]
async fn a_leave_keeps_the_data_and_a_foreign_log_is_only_backed_up() {
    let (cluster, nodes) = stored_fleet(2).await;
    let (node, dir) = (&nodes[1], data_dir(&cluster[1]));
    node.kv().put("shared", "1").await.unwrap();
    let log_of_the_cluster = std::fs::read(dir.join("kv.log")).unwrap();
    node.leave().await.unwrap();

    let node = restart(&cluster[1]).await;
    assert_eq!(keys(&node).await, ["shared"]);
    node.shutdown().await;

    std::fs::write(dir.join("kv.log"), log_of_the_cluster).unwrap();
    let node = restart(&cluster[1]).await;
    assert!(keys(&node).await.is_empty());
    node.shutdown().await;
    let backup = std::fs::read_to_string(dir.join("kv-backup-1.json"));
    assert!(backup.unwrap().contains("shared"));
}

#[tokio::test(start_paused = true)]
async fn a_manual_join_replaces_the_data_even_if_the_cluster_id_stays() {
    let (_cluster, nodes) = apart(2, |options| options.discovery = true).await;
    for (node, key) in nodes.iter().zip(["seed", "joiner"]) {
        node.kv().put(key, "1").await.unwrap();
    }
    assert_eq!(nodes[0].view().cluster_id(), nodes[1].view().cluster_id());
    nodes[1].join(&address(&nodes[0])).await.unwrap();
    let mut watch = nodes[1].kv().watch("seed").await.unwrap();
    within(ms(100), watch.next()).await.unwrap().unwrap();
    for node in &nodes {
        assert_eq!(keys(node).await, ["seed"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failing_disk_is_reported_and_the_write_is_stored_later() {
    let cluster = hosts(1);
    let (node, dir) = (cluster[0].start().await.unwrap(), data_dir(&cluster[0]));
    let obstacle = dir.join("kv.log.new");
    std::fs::create_dir(&obstacle).unwrap();
    let written = node.kv().put("key", "value").await;
    assert_matches!(written, Err(ServiceError::NotDurable(_)));
    let is_failing = |wanted| (node.stats().storage_failing != wanted).then(String::new);
    until(ms(100), "the failure is counted", || is_failing(true)).await;
    std::fs::remove_dir(&obstacle).unwrap();
    until(secs(2), "the retry succeeds", || is_failing(false)).await;

    assert_eq!(keys(&restart(&cluster[0]).await).await, ["key"]);
}

#[tokio::test(start_paused = true)]
async fn no_write_is_acknowledged_while_the_files_are_gone() {
    for gone in [
        &["kv.log"][..],
        &["state.json", "lock"],
        &["kv.log", "state.json", "lock"],
    ] {
        let cluster = hosts(1);
        let node = cluster[0].start().await.unwrap();
        let dir = data_dir(&cluster[0]);
        node.kv().put("before", "1").await.unwrap();
        for file in gone {
            std::fs::rename(dir.join(file), dir.with_file_name(file)).unwrap();
        }
        let error = node.kv().put("during", "1").await.unwrap_err();
        assert_matches!(error, ServiceError::NotDurable(_), "{error}");
        assert_eq!(node.flush().await.is_err(), gone.contains(&"lock"));
        tokio::time::sleep(secs(20)).await;
        assert!(node.storage_problem().unwrap().contains("save the keys"));
        for file in gone {
            assert!(!dir.join(file).exists(), "{file} was recreated");
            std::fs::rename(dir.with_file_name(file), dir.join(file)).unwrap();
        }
        until(secs(6), "the retry succeeds", || node.storage_problem()).await;
        assert_eq!(
            keys(&restart(&cluster[0]).await).await,
            ["before", "during"]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_log_that_a_copy_has_replaced_is_written_anew() {
    let cluster = hosts(1);
    let node = cluster[0].start().await.unwrap();
    let dir = data_dir(&cluster[0]);
    node.kv().put("before", "1").await.unwrap();
    std::fs::copy(dir.join("kv.log"), dir.join("copy")).unwrap();
    std::fs::rename(dir.join("copy"), dir.join("kv.log")).unwrap();
    node.kv().put("during", "1").await.unwrap_err();
    until(secs(2), "the retry succeeds", || node.storage_problem()).await;
    assert_eq!(
        keys(&restart(&cluster[0]).await).await,
        ["before", "during"]
    );
}
