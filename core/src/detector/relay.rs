//! Indirect probes on behalf of other members (SWIM's ping-req, with Lifeguard's nack).
//!
//! A relayed probe has no state beyond its pending request.

use std::time::Duration;

use super::port_check::PortChecks;
use crate::context::output::Class;
use crate::context::{Context, Purpose, Timer};
use crate::model::name::NodeId;
use crate::wire::message::{Ack, Message, Nack, PingRequest, SeqNo};

pub(super) fn on_ping_request(
    cx: &mut Context<'_>,
    ports: &mut PortChecks,
    requester: NodeId,
    request: &PingRequest,
) {
    if cx.requests.relays() >= cx.config.relays_max || cx.local.is_leaving() {
        cx.stats.over_limit += 1;
        return;
    }
    // Check the port now: a confirmation probe of the same target may follow, and can use the result.
    ports.start(cx, request.target);
    let purpose = Purpose::Relay {
        requester,
        seq: request.seq,
    };
    let seq = cx.ping(request.target, purpose, request.suspect);
    let nack_after = Duration::from_millis(request.nack_after_ms.into());
    cx.timers.set(Timer::RelayNack(seq), cx.now + nack_after);
}

/// Passes the target's ack for the relay's request `own` on to the requester, under the requester's
/// number `seq`.
pub(super) fn forward_ack(cx: &mut Context<'_>, own: SeqNo, requester: NodeId, seq: SeqNo) {
    cx.requests.close(own);
    cx.timers.stop(Timer::RelayNack(own));
    let ack = Ack {
        seq,
        absent: cx.roster.absent_digest(),
        turn: 0,
    };
    cx.send(requester, Class::Datagram, [Message::Ack(ack)]);
}

/// Reports that the target has not answered yet. A later ack is still forwarded.
pub(super) fn send_nack(cx: &mut Context<'_>, own: SeqNo) {
    let purpose = cx.requests.get(own).map(|request| request.purpose);
    if let Some(Purpose::Relay { requester, seq }) = purpose {
        cx.send(requester, Class::Datagram, [Message::Nack(Nack { seq })]);
    }
}
