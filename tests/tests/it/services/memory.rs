//! The private memory of agents, when idle and when they hold the largest default state.

use convoke_tests::{Fleet, Node, eventually};

use crate::lifecycle::store;

const VALUE_BYTES: usize = 60_000;
/// They fill 99% of the default 16 MiB.
const KEYS: usize = 276;
/// One copy of the state and an idle agent take 21 MiB. A second copy would exceed this.
const PRIVATE_BYTES_MAX: u64 = 32 << 20;

#[track_caller]
fn expect_one_copy(node: &Node, step: &str) {
    let bytes = node.private_memory();
    assert!(bytes < PRIVATE_BYTES_MAX, "{step}: {} MiB", bytes >> 20);
}

#[test]
fn a_full_state_is_held_once_while_it_is_rewritten_restored_and_fetched() {
    let fleet = Fleet::new();
    let mut node = fleet.start(1);
    // Rewriting makes the node compact its log.
    for round in ["a", "b", "c"] {
        for key in 0..KEYS {
            store(&node.api(), &key.to_string(), &round.repeat(VALUE_BYTES));
            expect_one_copy(&node, "writing");
        }
    }
    node.kill();
    node.restart();
    let joiner = fleet.start(2);
    joiner.join(&node.name);
    for (node, step) in [(&node, "restoring"), (&joiner, "fetching")] {
        eventually("the keys are on the disk", || {
            expect_one_copy(node, step);
            let stored = node
                .data_dir()
                .join("kv.log")
                .metadata()
                .map_or(0, |it| it.len());
            (stored as usize > KEYS * VALUE_BYTES).ok_or(format!("{stored} bytes"))
        });
        let listed = node.api().get("/v1/kv").unwrap();
        assert!(listed.len() > KEYS * VALUE_BYTES && !listed.contains("bbb"));
        expect_one_copy(node, step);
    }
}

#[test]
fn the_first_request_with_a_parameter_adds_little_memory() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    eventually("the node is ready", || node.ready());
    node.api().get("/v1/kv").unwrap();
    let before = node.private_memory();
    node.api().get("/v1/kv?prefix=a").unwrap();
    let added = node.private_memory().saturating_sub(before);
    assert!(added < 1 << 20, "{added} bytes");
}
