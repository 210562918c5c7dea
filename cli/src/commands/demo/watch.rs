//! Measures when nodes observe a change, by checking each node's view after each of its events.

use std::sync::Arc;
use std::time::Duration;

use convoke::{Event, Node, NodeName, Received, View};
use futures_util::FutureExt;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout_at};

use super::cluster::Participant;
use super::timeline::Screen;

/// A view is also checked at this interval when there are no events.
const LOOK_INTERVAL: Duration = Duration::from_millis(5);
/// Time between two updates of the progress line.
const DRAW_INTERVAL: Duration = Duration::from_millis(100);

/// Whether a view shows the awaited change.
pub(super) type Knows = Arc<dyn Fn(&View) -> bool + Send + Sync>;

/// The times from a change until it was observed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Known {
    /// By the first node.
    pub(super) first: Duration,
    /// By all nodes.
    pub(super) all: Duration,
}

/// Waits until every observer's view shows the change.
///
/// # Errors
/// The nodes whose view did not show it within `wait`.
pub(super) async fn until_known(
    observers: &[Participant],
    knows: Knows,
    since: Instant,
    wait: Duration,
    screen: &mut Screen<'_>,
) -> Result<Known, Vec<NodeName>> {
    let mut looking = JoinSet::new();
    for participant in observers {
        looking.spawn(look(
            participant.name.clone(),
            participant.node.clone(),
            knows.clone(),
        ));
    }
    let mut late: Vec<NodeName> = observers
        .iter()
        .map(|participant| participant.name.clone())
        .collect();
    let mut known: Option<Known> = None;
    let mut draw = interval(DRAW_INTERVAL);
    draw.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let deadline = since + wait;
    while !late.is_empty() {
        tokio::select! {
            found = timeout_at(deadline, looking.join_next()) => {
                let Ok(Some(Ok((name, at)))) = found else { return Err(late) };
                late.retain(|other| *other != name);
                let after = at - since;
                let first = known.map_or(after, |known| known.first.min(after));
                known = Some(Known { first, all: known.map_or(after, |known| known.all.max(after)) });
            }
            _ = draw.tick() => screen.progress(observers.len() - late.len(), observers.len(), since.elapsed()),
        }
    }
    Ok(known.unwrap_or_default())
}

/// Waits until a node's view shows the change, and returns the time.
async fn look(name: NodeName, node: Node, knows: Knows) -> (NodeName, Instant) {
    let mut subscription = node.subscribe();
    while !knows(&node.view()) {
        tokio::select! {
            Some(_) = subscription.next() => {}
            () = sleep(LOOK_INTERVAL) => {}
        }
    }
    (name, Instant::now())
}

/// The members that a node has declared failed since the last call.
pub(super) fn failures(participant: &mut Participant) -> Vec<NodeName> {
    let mut found = Vec::new();
    while let Some(Some(received)) = participant.events.next().now_or_never() {
        if let Received::Notice(notice) = received
            && let Event::MemberFailed { member, .. } = &notice.event
        {
            found.push(member.name.clone());
        }
    }
    found
}
