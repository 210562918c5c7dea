//! A wrong clock or a damaged file on one node has no lasting effect on a key.

use std::fs;
use std::thread;
use std::time::Duration;

use convoke_tests::{Cut, Network, Node, throughout};

use super::{Keys, Stop, form, holds, list, send, wait_for_keys, wait_until_settled};

#[test]
fn a_write_from_the_future_does_not_decide_later_conflicts() {
    let network = Network::new(3);
    let mut nodes = form(&network, 3, |n, launch| match n {
        3 => launch.with_clock(365 * 86_400),
        _ => launch,
    });
    let put = |node: &Node, value: &str| {
        send(&node.api(), "PUT /v1/kv/key?without_quorum=true", value);
        Keys::from([("key".into(), value.into())])
    };
    wait_for_keys(&nodes, &put(&nodes[2], "future"));
    Stop::Sigterm.apply(&mut nodes[2]);
    let nodes = &nodes[..2];
    wait_for_keys(nodes, &put(&nodes[0], "rewritten"));

    network.cut(&Cut::sides(&[1..=1, 2..=2]));
    // With two writes, a logical counter alone would favor this side.
    put(&nodes[0], "early");
    put(&nodes[0], "early");
    // This sleep is part of the scenario: the next write must be later by the wall clock.
    thread::sleep(Duration::from_secs(2));
    let late = put(&nodes[1], "late");
    network.mend();
    wait_for_keys(nodes, &late);
}

#[test]
fn a_node_with_a_damaged_log_recovers_its_own_keys_from_its_peers() {
    let network = Network::new(3);
    let mut nodes = form(&network, 3, |_, launch| launch);
    let (api, log) = (nodes[0].api(), nodes[0].data_dir().join("kv.log"));
    let in_both_scopes = |method: &str, key: &str, value: &str| {
        for scope in ["", "?owned=true"] {
            send(&api, &format!("{method} /v1/kv/{key}{scope}"), value);
        }
    };
    in_both_scopes("PUT", "changed", "old");
    in_both_scopes("PUT", "deleted", "old");
    let intact_bytes = fs::read(&log).unwrap().len();
    in_both_scopes("PUT", "changed", "new");
    in_both_scopes("DELETE", "deleted", "");
    in_both_scopes("PUT", "added", "new");
    let keys = list(&nodes[0], "").unwrap();
    assert_eq!(Vec::from_iter(keys.values()), ["new"; 4]);
    wait_for_keys(&nodes, &keys);

    Stop::Sigterm.apply(&mut nodes[0]);
    let mut bytes = fs::read(&log).unwrap();
    bytes[intact_bytes + 20] ^= 1;
    fs::write(&log, bytes).unwrap();
    nodes[0].restart();
    nodes[0].wait_for_log(&["WARN", "kv.log"]);
    wait_until_settled(&nodes);
    wait_for_keys(&nodes, &keys);
    throughout("no key reverts", Duration::from_secs(5), || {
        nodes.iter().try_for_each(|node| holds(node, "", &keys))
    });
}
