//! Background tasks that read the node, so that a slow node never blocks the keyboard.

use std::time::Duration;

use convoke_core::NodeName;
use tokio::sync::mpsc::Sender;
use tokio::time::sleep;

use crate::client::Client;
use crate::commands::monitor::Events;
use crate::commands::why;
use crate::model::{EventObject, Status};

/// Delay between status requests, and before reconnecting the event stream.
const INTERVAL: Duration = Duration::from_secs(1);

pub(super) enum Update {
    Status(Box<Status>),
    /// The status request failed for this reason.
    Disconnected(String),
    /// A new event stream is about to replay the node's history.
    Replay,
    Event(Box<EventObject>),
    /// The output of `convoke why` for a member.
    Explanation(NodeName, String),
}

pub(super) async fn poll_status(client: Client, updates: Sender<Update>) {
    loop {
        sleep(INTERVAL).await;
        let update = match client.get("/v1/status").await {
            Ok(status) => Update::Status(status),
            Err(error) => Update::Disconnected(format!("{error:#}")),
        };
        if updates.send(update).await.is_err() {
            return;
        }
    }
}

pub(super) async fn follow_events(client: Client, updates: Sender<Update>) {
    while !updates.is_closed() {
        // The error is ignored, because `poll_status` already reports an unreachable node.
        let _ = stream_events(&client, &updates).await;
        sleep(INTERVAL).await;
    }
}

/// Forwards the node's events. Each connection replays them from the start, because sequence
/// numbers begin again when the node restarts.
async fn stream_events(client: &Client, updates: &Sender<Update>) -> anyhow::Result<()> {
    let mut events = Events::new(client.events_after(Some(0)).await?);
    updates.send(Update::Replay).await?;
    while let Some((event, _)) = events.next().await? {
        updates.send(Update::Event(Box::new(event))).await?;
    }
    Ok(())
}

pub(super) async fn explain(client: Client, name: NodeName, updates: Sender<Update>) {
    let mut output = Vec::new();
    let account = client.get(&format!("/v1/members/{name}/why")).await;
    let text = match account.and_then(|account| why::print(&mut output, &account)) {
        Ok(()) => String::from_utf8_lossy(&output).into_owned(),
        Err(error) => format!("{error:#}"),
    };
    // The receiver is gone only when the command is exiting.
    let _ = updates.send(Update::Explanation(name, text)).await;
}
