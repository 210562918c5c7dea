//! The graceful stop of the examples that run several nodes in one process.

use convoke::Node;
use futures_util::future::join_all;
use tokio::signal::unix::{SignalKind, signal};

/// Runs `work` until it ends, or until SIGTERM or Ctrl-C. Then shuts down the nodes that it has added
/// to the list. Dropping a node instead would look like a crash to the others.
pub(crate) async fn run<E: From<std::io::Error>>(
    work: impl AsyncFnOnce(&mut Vec<Node>) -> Result<(), E>,
) -> Result<(), E> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut nodes = Vec::new();
    let result = tokio::select! {
        result = work(&mut nodes) => result,
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
    };
    join_all(nodes.iter().map(Node::shutdown)).await;
    result
}
