//! Fetching a large state: narrow links, interruptions and steps.

use convoke_core::services::Key;

use crate::cluster::{Cluster, secs};
use crate::lifecycle::with_keys;

fn replace_behind(cluster: &mut Cluster, node: usize, rate: u64) {
    cluster.kill(node);
    cluster.run(secs(4));
    (cluster.nodes[node].rate, cluster.nodes[node].bytes_received) = (Some(rate), 0);
    cluster.replace(node);
}

#[test]
fn a_narrow_link_carries_the_state_about_once() {
    for rate in [2_000, 10_000, 50_000, 500_000] {
        let mut cluster = with_keys(3, rate, 300);
        replace_behind(&mut cluster, 2, rate);
        assert!(cluster.await_ready(2, secs(10 + 450_000 / rate)), "{rate}");
        assert_eq!(cluster.converged().len(), 300);
        let received = cluster.nodes[2].bytes_received;
        assert!(received < 400_000, "{received} bytes at {rate} B/s");
    }
}

#[test]
fn values_that_outlast_the_timeout_arrive() {
    let mut cluster = Cluster::new(3, 1, |config| config.value_bytes_max = 1 << 20);
    (0..5).for_each(|n| cluster.put(0, format!("k{n}"), vec![7; 500_000]));
    replace_behind(&mut cluster, 2, 50_000);
    assert!(cluster.await_ready(2, secs(200)));
}

#[test]
fn a_fetch_outlives_each_of_its_sources() {
    for seed in 0..10 {
        let mut cluster = with_keys(4, seed, 1000);
        replace_behind(&mut cluster, 3, 20_000);
        let mut rounds = 0;
        while !cluster.await_ready(3, secs(8)) {
            let (source, writer) = (rounds % 3, (rounds + 1) % 3);
            cluster.delete(writer, format!("k{rounds}"));
            cluster.put(writer, format!("k1{rounds}"), "changed");
            cluster.kill(source);
            cluster.run(secs(4));
            cluster.start(source);
            rounds += 1;
            assert!(rounds < 12, "seed {seed}");
        }
        cluster.run(secs(10));
        cluster.converged();
        let received = cluster.nodes[3].bytes_received;
        assert!(
            rounds >= 3 && received < 1_400_000,
            "seed {seed}: {received}"
        );
    }
}

#[test]
fn pages_of_a_source_whose_writes_are_lost_are_not_applied() {
    let mut cluster = with_keys(3, 2, 300);
    cluster.broken = vec![[0, 1], [1, 2]];
    cluster.put(0, "k0", "only on the source");
    replace_behind(&mut cluster, 2, 20_000);
    cluster.run(secs(8));
    assert!(cluster.services(2).lifecycle().keys_received > 0);
    cluster.kill(0);
    cluster.broken.clear();
    assert!(cluster.await_ready(2, secs(60)));
    cluster.run(secs(10));
    assert_eq!(cluster.converged()[&Key::from("k0")], vec![7; 1000]);
}

#[test]
fn a_large_state_is_applied_in_steps_between_which_the_node_works() {
    let mut cluster = Cluster::new(2, 3, |_| ());
    (0..10_000).for_each(|n| cluster.put(0, format!("k{n}"), ""));
    cluster.kill(1);
    cluster.pauses_merges = true;
    cluster.replace(1);
    assert!(cluster.run_until(secs(30), |it| it.services(1).is_merging()));
    assert!((1..5000).contains(&cluster.services(1).usage().keys));
    cluster.put(1, "k9999", "meanwhile");
    cluster.put(0, "k0", "meanwhile");
    cluster.run(secs(1));
    assert!(
        cluster.nodes[1].disk.is_empty(),
        "a partial state was stored"
    );
    cluster.pauses_merges = false;
    cluster.run(secs(10));
    let map = cluster.converged();
    assert_eq!(map.len(), 10_000);
    assert_eq!(
        [&map[&"k0".into()], &map[&"k9999".into()]],
        [b"meanwhile"; 2]
    );
}

#[test]
fn missed_events_cross_a_narrow_link_about_once() {
    let mut cluster = Cluster::new(3, 4, |_| ());
    cluster.cut(&[2]);
    (0..100).for_each(|_| cluster.send_event(0, vec![7; 15_000]));
    cluster.run(secs(4));
    cluster.nodes[2].rate = Some(50_000);
    cluster.cut(&[]);
    cluster.run(secs(55));
    assert_eq!(cluster.nodes[2].events.len(), 100);
}
