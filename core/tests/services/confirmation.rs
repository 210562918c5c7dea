//! A write is confirmed only once a second member has it on its disk.

use std::collections::BTreeMap;
use std::time::Duration;

use convoke_core::NodeId;
use convoke_core::config::QuorumRule;
use convoke_core::services::{Key, Need, Payload, Record, Services, WriteId};

use crate::cluster::{Cluster, secs};

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Writes these keys on the first node.
fn write(cluster: &mut Cluster, keys: impl Iterator<Item = String>, bytes: usize) -> WriteId {
    let entry = |key: String| (Key::from(key), Payload::from(vec![0; bytes]));
    let writes: BTreeMap<_, _> = keys.map(entry).collect();
    cluster.act(0, |services, now| {
        services.write_all(now, writes).unwrap();
        services.await_copy(Need::KeysAndQuorum).unwrap()
    })
}

fn put(cluster: &mut Cluster, key: &str) -> WriteId {
    write(cluster, [key.to_owned()].into_iter(), 1)
}

#[track_caller]
fn outcome(cluster: &mut Cluster, write: WriteId, limit: Duration) -> Result<(), Vec<NodeId>> {
    let has_ended = |cluster: &Cluster| cluster.nodes[0].copies.contains_key(&write);
    assert!(cluster.run_until(limit, has_ended), "no outcome");
    cluster.nodes[0].copies[&write].clone()
}

fn is_on_a_second_disk(cluster: &Cluster, key: &str) -> bool {
    cluster.nodes[1..].iter().any(|node| {
        let state = Record::compact(node.disk.iter().map(|bytes| Record::decode(bytes).unwrap()));
        state.values().any(|entry| &*entry.key().name == key)
    })
}

#[test]
fn a_confirmed_write_is_on_a_second_disk_despite_lost_messages() {
    for (size, seed) in [2, 3, 13, 40]
        .into_iter()
        .flat_map(|size| (0..5).map(move |seed| (size, seed)))
    {
        let mut cluster = Cluster::new(size, seed, |_| ());
        cluster.loss = 0.05;
        for number in 0..20 {
            let key = format!("key{number}");
            let write = put(&mut cluster, &key);
            assert_eq!(
                outcome(&mut cluster, write, secs(5)),
                Ok(()),
                "{size}, seed {seed}"
            );
            assert!(is_on_a_second_disk(&cluster, &key), "{size}, seed {seed}");
        }
    }
}

#[test]
fn one_working_peer_is_enough() {
    for working in 1..5 {
        let mut cluster = Cluster::new(5, 1, |_| ());
        cluster
            .paused
            .extend((1..5).filter(|node| *node != working));
        let write = put(&mut cluster, "key");
        assert_eq!(outcome(&mut cluster, write, ms(150)), Ok(()));
    }
}

#[test]
fn any_member_with_a_working_disk_holds_the_second_copy_and_is_then_asked_first() {
    for working in 1..10 {
        let mut cluster = Cluster::new(10, 1, |_| ());
        for node in (1..10).filter(|node| *node != working) {
            cluster.nodes[node].is_disk_hung = true;
        }
        let first = put(&mut cluster, "first");
        assert_eq!(outcome(&mut cluster, first, secs(5)), Ok(()), "{working}");
        let second = put(&mut cluster, "second");
        assert_eq!(outcome(&mut cluster, second, ms(300)), Ok(()), "{working}");
        assert!(is_on_a_second_disk(&cluster, "second"));
    }
}

#[test]
fn a_write_that_no_peer_stores_fails_after_five_seconds_and_names_them() {
    let mut cluster = Cluster::new(3, 1, |_| ());
    cluster.nodes[1].is_disk_hung = true;
    cluster.paused.insert(2);
    let write = put(&mut cluster, "key");
    cluster.run(ms(4990));
    assert!(cluster.nodes[0].copies.is_empty());
    let mut peers = [1, 2].map(|node| cluster.nodes[node].name.id());
    peers.sort_unstable();
    assert_eq!(outcome(&mut cluster, write, ms(20)), Err(peers.into()));

    cluster.nodes[1].is_disk_hung = false;
    cluster.paused.clear();
    cluster.run(secs(10));
    assert!(is_on_a_second_disk(&cluster, "key"));
    cluster.assert_idle();
}

#[test]
fn the_first_key_is_announced_only_once_a_write_has_succeeded() {
    let unconfirmed = || {
        let mut cluster = Cluster::new(3, 1, |_| ());
        cluster.broken = vec![[0, 1], [0, 2]];
        let write = put(&mut cluster, "first");
        assert!(outcome(&mut cluster, write, secs(6)).is_err());
        cluster.run(secs(20));
        assert!(!cluster.services(0).holds_keys());
        cluster
    };

    let mut cluster = unconfirmed();
    cluster.put(0, "without a second copy", "");
    assert!(cluster.services(0).holds_keys());

    let mut cluster = unconfirmed();
    cluster.broken.clear();
    cluster.run(secs(20));
    assert!((0..3).all(|node| cluster.services(node).holds_keys()));

    let mut cluster = Cluster::new(3, 1, |_| ());
    let write = put(&mut cluster, "first");
    assert_eq!(outcome(&mut cluster, write, ms(100)), Ok(()));
    assert!(cluster.services(0).holds_keys());
}

#[test]
fn a_node_confirms_alone_only_with_quorum() {
    let mut single = Cluster::new(1, 1, |_| ());
    let write = put(&mut single, "key");
    assert_eq!(outcome(&mut single, write, Duration::ZERO), Ok(()));

    let mut cluster = Cluster::new(3, 1, |_| ());
    cluster.cut(&[0]);
    let write = put(&mut cluster, "key");
    assert!(outcome(&mut cluster, write, secs(6)).is_err());
}

#[test]
fn under_a_rule_that_one_node_meets_a_write_succeeds_after_its_wait() {
    use QuorumRule::{Majority, Static};
    for (rule, succeeds) in [
        (QuorumRule::None, true),
        (Static(1), true),
        (Static(2), false),
        (Majority, false),
    ] {
        for moves in [false, true] {
            let mut cluster = Cluster::new(3, 1, |_| ());
            cluster.act(0, |services, _| services.set_quorum_rule(rule));
            cluster.broken = vec![[0, 1], [0, 2]];
            let write = put(&mut cluster, "key");
            cluster.run(ms(4990));
            assert!(cluster.nodes[0].copies.is_empty(), "{rule:?}");
            assert_eq!(cluster.services(0).holds_keys(), succeeds, "{rule:?}");
            if moves {
                cluster.act(0, Services::change_cluster);
            }
            let limit = if moves { ms(0) } else { ms(20) };
            assert_eq!(
                outcome(&mut cluster, write, limit).is_ok(),
                succeeds,
                "{rule:?}"
            );
        }
    }
}

#[test]
fn owned_keys_and_writes_without_quorum_wait_for_no_copy() {
    let mut cluster = Cluster::new(3, 1, |_| ());
    cluster.put(0, "key", "");
    for (is_cluster_wide, needs_quorum) in [(true, false), (false, true), (false, false)] {
        let need = Need::of_write(is_cluster_wide, needs_quorum);
        assert_eq!(
            cluster.act(0, |services, _| services.await_copy(need)),
            None
        );
    }
}

#[test]
fn a_write_waits_while_data_flows_but_at_most_twenty_seconds() {
    for (rate, is_confirmed) in [(32_000, true), (8_000, false)] {
        let mut cluster = Cluster::new(3, 1, |_| ());
        for peer in &mut cluster.nodes[1..] {
            peer.rate = Some(rate);
        }
        let write = write(&mut cluster, (0..8).map(|n| format!("key{n}")), 60_000);
        for _ in 0..10 {
            cluster.run(secs(1));
            cluster.act(0, Services::note_transfer);
        }
        assert!(cluster.nodes[0].copies.is_empty());
        for _ in 0..10 {
            cluster.run(secs(1));
            cluster.act(0, Services::note_transfer);
        }
        assert_eq!(outcome(&mut cluster, write, ms(10)).is_ok(), is_confirmed);
        assert_eq!(is_on_a_second_disk(&cluster, "key7"), is_confirmed);
    }
}
