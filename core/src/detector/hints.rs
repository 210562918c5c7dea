//! Crash hints: the kernel closed a member's idle TCP connection, and refused a new one.
//!
//! A device on the path can fake both signs, so a hint only starts a probe. Without an ack, the node
//! reports the member as one with a closed port, and the usual quorum of such reports declares it failed.
//!
//! | Port check | Wait for the ack | Time to refute afterwards |
//! |---|---|---|
//! | Refused | A few round trips | None |
//! | Silent, as where ICMP is filtered | A probe timeout | The usual time for a closed port |
//!
//! Source: JGroups FD_SOCK.

use std::collections::BTreeMap;
use std::time::Duration;

use super::observations::Observations;
use super::peers;
use super::report::{Report, Source};
use crate::context::decision_log::What;
use crate::context::output::Class;
use crate::context::{Context, Purpose, Request, Timer};
use crate::model::member::Life;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Message, Ping};

/// With a refused port check, the member has this long plus two round trips to ack.
pub(super) const REFUSED_WAIT: Duration = Duration::from_millis(2);

/// The hints whose probes are unanswered so far.
#[derive(Debug, Default)]
pub(super) struct Hints {
    open: BTreeMap<NodeId, Hint>,
}

#[derive(Clone, Copy, Debug)]
struct Hint {
    life: Life,
    at: Instant,
    /// Whether the port check was refused too.
    refused: bool,
}

impl Hints {
    /// Probes a member by datagram and stream at once, and checks its port.
    pub(super) fn start(&mut self, cx: &mut Context<'_>, seen: &mut Observations, id: NodeId) {
        if self.open.contains_key(&id) {
            return;
        }
        let Some(life) = cx.roster.present_life(id) else {
            return;
        };
        let at = cx.now;
        let refused = false;
        self.open.insert(id, Hint { life, at, refused });
        cx.stats.crash_hints += 1;
        cx.stats.probes += 1;
        cx.record(id, life, What::CRASH_HINT);
        seen.ports.start(cx, id);
        let ping = Message::Ping(Ping::new(cx.ping(id, Purpose::Contact, None), None));
        cx.send(id, Class::Reliable, [ping]);
        // Rule: hints-send-control-pings
        peers::send_control_ping(cx, id);
        cx.timers.end_slack(at);
        cx.timers.set(Timer::Hint(id), at + seen.timeout(cx, id));
        if seen.ports.is_refused(id, at) {
            self.on_port_closed(cx, seen, id);
        }
    }

    /// Shortens the wait for the ack, unless overload may be delaying the ack.
    pub(super) fn on_port_closed(&mut self, cx: &mut Context<'_>, seen: &Observations, id: NodeId) {
        if let Some(hint) = self.open.get_mut(&id)
            && !cx.overload.is_slowed()
        {
            hint.refused = true;
            let end = hint.at + REFUSED_WAIT + seen.paths.round_trip(id) * 2;
            cx.timers.set_by(Timer::Hint(id), end.max(cx.now));
        }
    }

    /// Drops a hint if its member answered a request that was sent after the hint arrived.
    pub(super) fn on_ack(&mut self, cx: &mut Context<'_>, request: Request) {
        let id = request.to;
        if let Some(hint) = self.open.get(&id).filter(|hint| request.sent >= hint.at) {
            cx.record(id, hint.life, What::Answered);
            self.stop(cx, id);
        }
    }

    /// Ends the wait for the ack. Returns a report if the silence counts against the member.
    pub(super) fn on_timer(
        &mut self,
        cx: &mut Context<'_>,
        seen: &Observations,
        id: NodeId,
    ) -> Option<Report> {
        let &Hint { life, at, refused } = self.open.get(&id)?;
        let counts = seen.may_suspect(cx, at);
        let age = cx.now.since(at);
        if !counts && age < cx.config.probe_timeout_max {
            // Wait longer, because nothing shows yet that the local node is connected.
            cx.timers.set(Timer::Hint(id), cx.now + age);
            return None;
        }
        self.stop(cx, id);
        cx.stats.probes_failed += 1;
        (counts && !cx.local.is_leaving()).then_some(Report {
            id,
            life,
            refused: true,
            source: Source::Hint {
                // Rule: conclusive-hints
                conclusive: refused,
            },
        })
    }

    pub(super) fn started(&self, id: NodeId) -> Option<Instant> {
        self.open.get(&id).map(|hint| hint.at)
    }

    pub(super) fn stop(&mut self, cx: &mut Context<'_>, id: NodeId) {
        if self.open.remove(&id).is_some() {
            cx.timers.stop(Timer::Hint(id));
        }
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self, members_max: usize) -> crate::model::limit::Limit {
        ("crash hints", self.open.len(), members_max)
    }
}
