//! Crash hints: the kernel of a killed process closes the TCP connections of its primary observers.
//!
//! ```text
//!   kill ──▶ FIN ──▶ the observer connects again ──▶ RST, if no process is back ──▶ hint
//! ```
//!
//! The connections count as open from the moment that an observer wants them. A hint is lost if one
//! of its packets is lost or the observer is paused, although real TCP would deliver it late.

use std::time::Duration;

use super::Notice;
use crate::model::name::NodeId;
use crate::sim::context::Context;
use crate::sim::protocol::Protocol;

#[derive(Debug)]
pub(in crate::sim) struct Hints {
    /// A chaos run also draws its false hints from this.
    pub(in crate::sim) rng: fastrand::Rng,
}

impl Hints {
    pub(super) fn new(seed: u64) -> Self {
        let rng = fastrand::Rng::with_seed(seed);
        Self { rng }
    }

    /// Sends hints to a node's primary observers. Call it while the process still exists.
    pub(in crate::sim) fn send<P: Protocol>(
        &mut self,
        cx: &mut Context<'_, P>,
        number: usize,
        is_genuine: bool,
    ) {
        if cx.network.tcp_blocked {
            return;
        }
        let at = cx.nodes[number].contact();
        let directory = cx.directory;
        let nearest = watched_by(cx, number);
        for &observer in nearest.iter().flat_map(|&id| directory.numbers_of(id)) {
            // An observer whose member list differs may have no connection to this node.
            if !watched_by(cx, observer).contains(&at.id()) {
                continue;
            }
            let packets = [(number, observer), (observer, number), (number, observer)];
            let carry = |(from, to)| cx.network.carry(from, to, &mut self.rng);
            let delay: Option<Duration> = packets.into_iter().map(carry).sum();
            if let Some(delay) = delay {
                let life = cx.process(observer).life;
                let at = at.clone();
                cx.notify(delay, observer, life, Notice::CrashHint { at, is_genuine });
            }
        }
    }
}

/// The members to which a node keeps a TCP connection.
fn watched_by<P: Protocol>(cx: &mut Context<'_, P>, number: usize) -> Vec<NodeId> {
    let Some(process) = &mut cx.nodes[number].process else {
        return Vec::new();
    };
    let time = process.clock(cx.now);
    let watched = process.engine.as_engine().map(|it| it.watched(time));
    watched.iter().flatten().map(|it| it.name.id()).collect()
}
