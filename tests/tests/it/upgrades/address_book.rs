//! The address book of a large cluster has its own file, which a rollback keeps.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use convoke_tests::{Fleet, Node, eventually};
use serde_json::{Value, json};

use super::old_cluster::edit_state;
use super::rolling::{released_binary, start_joined, wait_until_healthy};

const BOOK: &str = "state.json.members";
const FORMER_MEMBERS: usize = 300;

#[test]
fn a_term_leaves_the_address_book_alone_and_a_rollback_keeps_it() {
    let released = released_binary();
    let fleet = Fleet::new();
    let mut nodes = start_joined((1..=3).map(|n| fleet.launch(n).binary(Some(&released))));
    Node::wait_until_voters(&nodes);
    nodes[0].terminate();
    edit_state(&nodes[0], add_former_members);

    nodes[0].restart_as(|launch| launch.binary(None));
    wait_until_healthy(&nodes);
    let node = &nodes[0];
    let inode = |name| fs::metadata(node.data_dir().join(name)).unwrap();
    let written = |name| inode(name).modified().unwrap();
    // The restart may still cause a routine write.
    eventually("a term replaces only the small file", || {
        let before = ["state.json", BOOK].map(written);
        node.convoke(&["lead", "job", "--", "true"]).expect_code(0);
        let after = ["state.json", BOOK].map(written);
        let is_met = after[0] != before[0] && after[1] == before[1];
        is_met.ok_or(format!("{before:?}, {after:?}"))
    });
    assert!(inode("state.json").size() * 10 < inode(BOOK).size());

    nodes[0].kill();
    nodes[0].restart();
    wait_until_healthy(&nodes);
    assert_eq!(stored(&nodes[0], BOOK), FORMER_MEMBERS + 2);

    for binary in [Some(&*released), None] {
        nodes[0].terminate();
        assert_eq!(stored(&nodes[0], "state.json"), 5);
        nodes[0].restart_as(|launch| launch.binary(binary));
        wait_until_healthy(&nodes);
        assert_eq!(stored(&nodes[0], BOOK), FORMER_MEMBERS + 2);
    }

    // There are no seeds, so the node has only the sample in `state.json`.
    nodes[0].terminate();
    fs::remove_file(nodes[0].data_dir().join(BOOK)).unwrap();
    nodes[0].restart();
    wait_until_healthy(&nodes);
}

/// They have left, so the node does not wait for them.
fn add_former_members(state: &mut Value) {
    let book = state["address_book"].as_array_mut().expect("it is a list");
    let former = |n| {
        let standing = json!({"life": {"admission": 1, "incarnation": 1}, "state": "Left"});
        json!({"name": format!("former{n}@127.0.0.1"), "address": "127.0.0.1:9", "standing": standing})
    };
    book.splice(..0, (0..FORMER_MEMBERS).map(former));
}

/// The size of the address book in this file.
fn stored(node: &Node, name: &str) -> usize {
    let bytes = fs::read(node.data_dir().join(name)).expect("the file exists");
    let file: Value = serde_json::from_slice(&bytes).expect("it is JSON");
    file["state"]["address_book"].as_array().map_or(0, Vec::len)
}
