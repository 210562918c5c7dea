//! Turns successive lists of leaders into events.

use convoke::Node;
use convoke::elections::Elections;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use tracing::info;

use crate::model::elections::{LEADER_ELECTED, LEADER_ENDED, Leader};
use crate::model::{Detail, EventObject};

/// The leader changes from now on, until the node stops. With `observe`, even a node that is not a
/// voter learns of them, at the cost of one message a second.
pub(super) fn changes(node: &Node, observe: bool) -> BoxStream<'static, EventObject> {
    let mut known = Leader::all(&node.elections().leaders);
    let snapshots = match observe {
        true => node.observe_elections().boxed(),
        false => node.election_changes().boxed(),
    };
    let events = snapshots.flat_map(move |now| stream::iter(update(&mut known, &now)));
    events.boxed()
}

/// Logs every change that the node learns of, until it stops.
pub(crate) fn log(node: &Node) {
    tokio::spawn(
        changes(node, false).for_each(|EventObject { event, detail, .. }| async move {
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

/// Updates `known` and returns the events for its changes. A leader that is missing from an
/// incomplete list is not reported as ended.
fn update(known: &mut Vec<Leader>, now: &Elections) -> Vec<EventObject> {
    let listed = Leader::all(&now.leaders);
    let has_ended = |leader: &mut Leader| {
        let current = listed.iter().find(|it| it.name == leader.name);
        current.map_or(now.is_complete, |current| current != leader)
    };
    let ended = known.extract_if(.., has_ended);
    let mut events = Vec::from_iter(ended.map(|leader| event(LEADER_ENDED, &leader)));
    for leader in listed {
        if !known.contains(&leader) {
            events.push(event(LEADER_ELECTED, &leader));
            known.push(leader);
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
