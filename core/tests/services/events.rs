//! User events, one rule at a time.

use std::assert_matches;
use std::time::Duration;

use convoke_core::services::{PAYLOAD_BYTES_MAX, Rejected};

use crate::cluster::{Cluster, secs};

fn received(cluster: &Cluster, node: usize) -> Vec<u64> {
    let events = cluster.nodes[node].events.iter();
    events.map(|event| event.sequence).collect()
}

#[test]
fn events_arrive_once_and_in_order_under_loss() {
    let mut cluster = Cluster::new(32, 1, |_| ());
    cluster.loss = 0.3;
    for _ in 0..50 {
        cluster.send_event(0, vec![1; 20_000]);
        cluster.run(Duration::from_millis(5));
    }
    cluster.run(secs(50));
    for node in 0..32 {
        assert_eq!(received(&cluster, node), Vec::from_iter(1..=50));
    }
}

#[test]
fn a_short_partition_is_repaired_and_a_long_one_is_a_gap() {
    let mut cluster = Cluster::new(3, 2, |_| ());
    for seconds in [30, 600] {
        cluster.cut(&[2]);
        cluster.send_event(0, "");
        cluster.send_event(0, "");
        cluster.run(secs(seconds));
        cluster.cut(&[]);
        cluster.run(secs(10));
    }
    let gaps = cluster.nodes[2].gaps.iter();
    assert_eq!(
        Vec::from_iter(gaps.map(|gap| (gap.first, gap.last))),
        [(3, 4)]
    );
    cluster.send_event(0, "");
    cluster.run(secs(1));
    assert_eq!(received(&cluster, 2), [1, 2, 5]);
}

#[test]
fn an_event_that_nobody_has_stops_blocking_its_successor() {
    let mut cluster = Cluster::new(2, 3, |_| ());
    cluster.loss = 1.0;
    cluster.send_event(0, "lost");
    cluster.loss = 0.0;
    cluster.send_event(0, "waits");
    cluster.kill(0);
    cluster.run(secs(70));
    assert_eq!(
        (received(&cluster, 1), cluster.nodes[1].gaps.len()),
        (vec![2], 1)
    );
}

#[test]
fn a_restarted_node_neither_repeats_nor_reports_earlier_events() {
    let mut cluster = Cluster::new(3, 4, |_| ());
    for wait in [1, 100] {
        cluster.send_event(0, "");
        cluster.run(secs(wait));
        cluster.kill(1);
        cluster.start(1);
        cluster.run(secs(10));
    }
    assert_eq!(
        (received(&cluster, 1), cluster.nodes[1].gaps.len()),
        (vec![1, 2], 0)
    );
}

#[test]
fn a_sender_is_held_to_its_size_limit_and_budget() {
    let mut cluster = Cluster::new(1, 5, |_| ());
    let send = |cluster: &mut Cluster, bytes| {
        cluster.act(0, |it, now| {
            it.send_event(now, "big", vec![0; bytes].into())
        })
    };
    let too_large = send(&mut cluster, PAYLOAD_BYTES_MAX + 1);
    assert_matches!(too_large, Err(Rejected::TooLarge { .. }));
    let refused = (0..100).find_map(|_| send(&mut cluster, PAYLOAD_BYTES_MAX).err());
    let Some(Rejected::Busy { retry_after }) = refused else {
        panic!("{refused:?}");
    };
    cluster.run(retry_after);
    assert_eq!(send(&mut cluster, PAYLOAD_BYTES_MAX), Ok(31));
}
