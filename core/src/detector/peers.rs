//! Chooses the members that the detector asks for help. It prefers those with an open connection,
//! because a QUIC handshake costs far more than a probe.

use super::observations::Observations;
use crate::context::{Context, Purpose};
use crate::members::PRIMARY_OBSERVERS;
use crate::model::member::Member;
use crate::model::name::NodeId;

/// Number of a suspect's primary observers to contact when the local node is not one of them.
const CONTACTED_FROM_OUTSIDE: usize = 2;

/// Number of reporters that a failure declaration needs to be accepted unchecked.
pub(super) fn failure_quorum(cx: &Context<'_>) -> u8 {
    let others = u8::try_from(cx.roster.present().saturating_sub(2)).unwrap_or(u8::MAX);
    cx.config.verdict_quorum.min(others)
}

/// Whether a node's reports are ignored because it has failed or left.
pub(super) fn is_distrusted(cx: &Context<'_>, id: NodeId) -> bool {
    let member = cx.roster.member(id);
    // Rule: failed-members-are-ignored
    id != cx.me && member.is_some_and(|member| !member.is_present())
}

pub(super) fn healthy_observers(cx: &Context<'_>, id: NodeId) -> Vec<NodeId> {
    cx.observers(id, Member::is_healthy)
}

pub(super) fn primary_observers(cx: &Context<'_>, id: NodeId) -> Vec<NodeId> {
    let mut observers = healthy_observers(cx, id);
    observers.truncate(PRIMARY_OBSERVERS);
    observers
}

/// The primary observers to ask about a member. If the local node is a primary observer, it asks
/// all the others. Otherwise it asks only a few.
pub(super) fn observers_to_contact(cx: &Context<'_>, id: NodeId) -> Vec<NodeId> {
    let mut observers = primary_observers(cx, id);
    if !observers.contains(&cx.me) {
        observers.truncate(CONTACTED_FROM_OUTSIDE);
    }
    observers.retain(|&observer| observer != cx.me);
    observers
}

/// The relays for an indirect probe: primary observers, which a suspicion would go to next, topped
/// up with random members. While many members fail, only neighbors are used. Under overload, at
/// most one neighbor is used. In every case, the relay that last reached the target comes first.
pub(super) fn relays(cx: &mut Context<'_>, seen: &Observations, target: NodeId) -> Vec<NodeId> {
    let mut relays = observers_to_contact(cx, target);
    // Rule: last-relay-first
    let last = seen.paths.last_relay(target);
    let last = last.filter(|&last| cx.roster.is_healthy(last));
    // Rule: fewer-relays
    if seen.avoids_dials(cx) {
        let neighbors = cx.neighbors();
        relays.retain(|relay| neighbors.contains(relay));
        // Rule: last-relay-without-dials
        let count = relays.len().max(1);
        put_first(&mut relays, last);
        relays.truncate(count);
        if cx.overload.is_slowed() {
            relays.truncate(1);
        }
        return relays;
    }
    cx.rng.shuffle(&mut relays);
    put_first(&mut relays, last);
    let count = cx.config.indirect_probes;
    relays.truncate(count);
    let count_min = if count < PRIMARY_OBSERVERS {
        count.min(CONTACTED_FROM_OUTSIDE)
    } else {
        count
    };
    top_up(cx, &mut relays, count_min, &[cx.me, target]);
    relays
}

fn put_first(relays: &mut Vec<NodeId>, first: Option<NodeId>) {
    if let Some(first) = first {
        relays.retain(|&relay| relay != first);
        relays.insert(0, first);
    }
}

/// Adds random healthy members, other than the `excluded`, until there are `count`.
pub(super) fn top_up(
    cx: &mut Context<'_>,
    chosen: &mut Vec<NodeId>,
    count: usize,
    excluded: &[NodeId],
) {
    while chosen.len() < count {
        let Some(id) = cx.random_healthy(&[chosen, excluded].concat()) else {
            return;
        };
        chosen.push(id);
    }
}

/// Pings a healthy member other than `except`, to learn whether the local node reaches anyone.
pub(super) fn send_control_ping(cx: &mut Context<'_>, except: NodeId) {
    let rings = cx.rings();
    let mut neighbors = [rings.successors(), rings.subjects()].concat();
    neighbors.retain(|&id| id != except && cx.roster.is_healthy(id));
    let neighbor = cx.rng.choice(neighbors);
    if let Some(id) = neighbor.or_else(|| cx.random_healthy(&[cx.me, except])) {
        cx.ping(id, Purpose::Control, None);
    }
}
