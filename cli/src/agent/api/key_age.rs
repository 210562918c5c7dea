//! Asks a member for how long it has had keys, and answers the same request of others.
//!
//! A node that has never had quorum does not announce its keys, so a join cannot tell whether it has any.
//! After the join, it gets those of the cluster. It was empty if it has had none for longer than that.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use convoke::{Node, NodeName};
use tokio::time::Instant;

/// The answer is JSON: milliseconds since the first key, or 0 without one.
const HANDLER: &str = "convoke:key-age";
const TIMEOUT: Duration = Duration::from_secs(1);

/// Answers until the node stops. A node that starts with keys or deletions does not know their age, and has
/// no handler.
pub(super) async fn serve(node: Node, data_dir: PathBuf) {
    let kv = node.kv().stale();
    if data_dir.join("kv.log").exists() || !kv.list("").await.is_ok_and(|keys| keys.is_empty()) {
        return;
    }
    let Ok(mut changes) = kv.watch("").await else {
        return;
    };
    let first_key = Arc::new(OnceLock::<Instant>::new());
    let seen = first_key.clone();
    let handled = node.handle_calls(HANDLER, move |_| {
        let age = seen.get().map_or(Duration::ZERO, Instant::elapsed);
        async move { serde_json::to_vec(&age.as_millis()) }
    });
    handled.expect("the handler's name is valid");
    drop(node);
    changes.next().await;
    first_key.get_or_init(Instant::now);
}

/// Whether the member confirms that it had no key before `time`.
pub(super) async fn was_empty(node: &Node, member: &NodeName, time: Instant) -> bool {
    let Ok(answer) = node.call(member, HANDLER, "", TIMEOUT).await else {
        return false;
    };
    serde_json::from_slice(&answer).is_ok_and(|age| Duration::from_millis(age) <= time.elapsed())
}
