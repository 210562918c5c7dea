//! Turns successive lists of leaders into events.

use convoke::elections::Elections;
use convoke::{Node, View};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use tokio_util::task::AbortOnDropHandle;
use tracing::info;

use super::journal::Journal;
use crate::model::Interest;
use crate::model::elections::{LEADER_ELECTED, LEADER_ENDED, Leader};
use crate::model::{Detail, EventObject, Place, place};

/// Up to this size, every member that is not a worker has a vote, and so knows the leaders.
const ALL_VOTING_MAX: usize = convoke_core::voting::VOTERS_MAX;

/// Keeps the node informed of the leaders as far as `interest` asks, until the node stops.
pub(crate) async fn observe(node: Node, interest: Interest) {
    let is_wanted = |view: &View| match interest {
        Interest::None => false,
        // The list of a node that is joining or cut off can be short in a large cluster too.
        Interest::Implied => {
            view.size() <= ALL_VOTING_MAX && view.quorum() && view.uncertainty().is_none()
        }
        Interest::Named => true,
    };
    while node.wait_for(is_wanted).await.is_some() {
        tokio::select! {
            () = node.observe_elections().for_each(|_| async {}) => return,
            _ = node.wait_for(|view| !is_wanted(view)) => {}
        }
    }
}

/// Runs [`observe`] until the handle is dropped.
pub(super) fn observer(node: &Node, interest: Interest) -> Option<AbortOnDropHandle<()>> {
    (interest != Interest::None)
        .then(|| AbortOnDropHandle::new(tokio::spawn(observe(node.clone(), interest))))
}

/// The leader changes that the node learns of from now on, until it stops.
pub(super) fn changes(node: &Node) -> BoxStream<'static, EventObject> {
    let here = place(&node.view());
    let leaders = Leader::all(&node.elections().leaders);
    let mut known = leaders.into_iter().map(|leader| (leader, here)).collect();
    let local = node.clone();
    let events = node
        .election_changes()
        .flat_map(move |now| stream::iter(update(&mut known, &now, &local.view())));
    events.boxed()
}

/// Writes every change that the node learns of to the journal and the log, until the node stops.
pub(crate) fn record(node: &Node, journal: &Journal) {
    let journal = journal.clone();
    let changes = changes(node).inspect(move |change| journal.write_leader_change(change));
    tokio::spawn(
        changes.for_each(|EventObject { event, detail, .. }| async move {
            let holder = detail.node.map(tracing::field::display);
            info!(
                election = detail.name,
                holder,
                token = detail.token,
                "{}",
                event.replace('_', " ")
            );
        }),
    );
}

/// Updates `known`, which has each leader with its cluster, and returns the events for its changes. A
/// leader that is missing from an incomplete list is not reported as ended. Neither is one in a cluster
/// that this node has left, because it goes on leading there.
fn update(known: &mut Vec<(Leader, Place)>, now: &Elections, view: &View) -> Vec<EventObject> {
    let here = place(view);
    let is_running = |leader: &Leader| {
        let holder = view.member(&leader.holder);
        holder.is_some_and(|holder| holder.state.is_running())
    };
    known.retain_mut(|(leader, cluster)| {
        // A join can also keep the node with its members, as when it merges two sides.
        if is_running(leader) {
            *cluster = here;
        }
        *cluster == here
    });
    let listed = Leader::all(&now.leaders);
    let has_ended = |(leader, _): &mut (Leader, Place)| {
        let current = listed.iter().find(|it| it.name == leader.name);
        current.map_or(now.is_complete, |current| current != leader)
    };
    let ended = known.extract_if(.., has_ended);
    let mut events: Vec<_> = ended.map(|(it, _)| event(LEADER_ENDED, &it)).collect();
    for leader in listed {
        if !known.iter().any(|(it, _)| *it == leader) {
            events.push(event(LEADER_ELECTED, &leader));
            known.push((leader, here));
        }
    }
    events
}

fn event(kind: &str, leader: &Leader) -> EventObject {
    let detail = Detail {
        node: Some(leader.holder.clone()),
        name: Some(leader.name.to_string()),
        token: Some(leader.token),
        ..Detail::default()
    };
    EventObject::unnumbered(kind, detail)
}
