//! Writes through a host whose link is narrow.

use convoke_tests::{Network, Node};
use serde_json::json;

use crate::services::output;

/// The batch is one message, which takes over 7 s to reach the peer.
#[test]
fn a_batch_is_confirmed_although_it_outlasts_the_timeout_of_a_write() {
    let network = Network::new(2);
    let nodes = network.start_cluster();
    Node::wait_until_voters(&nodes);
    output(&nodes[0], &["kv", "put", "small", "1"]);
    network.narrow(1, Some(128));
    let value = "v".repeat(60_000);
    let batch = json!([{"key": "a", "value": value}, {"key": "b", "value": value}]);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, batch.to_string()).unwrap();
    let path = file.path().to_str().unwrap();
    output(&nodes[0], &["kv", "import", "--format", "convoke", path]);
    assert_eq!(output(&nodes[1], &["kv", "get", "b"]), value);
}
