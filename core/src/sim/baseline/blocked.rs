//! A process whose sends block, which is the anomaly in Lifeguard's experiments.
//!
//! Each of memberlist's loops stops at its next send, and continues once that completes. A process
//! that is blocked for 30 s therefore suspects one member, not 30. Suspicion timers keep running,
//! and the resulting declarations are broadcast when sending works again. Source: Lifeguard §5
//! ("block immediately before sending or after receiving").

use std::time::Duration;

use crate::model::time::Instant;

use super::Baseline;
use super::probing::Probe;
use super::timers::Timer;

/// The loops that are stopped at a send.
#[derive(Debug, Default)]
pub(super) struct Blocked {
    /// For the probe loop: how long it waits for an ack after the send completes.
    probing: Option<Duration>,
    /// For the gossip loop: the number of recipients left in its round.
    gossiping: Option<usize>,
}

impl Baseline {
    /// Stops the probe loop at its send if sending is blocked, and returns whether it did.
    pub(super) fn block_probe_loop(&mut self, ack_timeout: Duration) -> bool {
        let blocked = self.blocked.as_mut();
        blocked.is_some_and(|blocked| {
            blocked.probing = Some(ack_timeout);
            true
        })
    }

    /// Returns how many of a gossip round's `nodes` recipients to send to now. While sending is
    /// blocked, the loop stops at its first send, and the other recipients have to wait.
    pub(super) fn block_gossip_loop(&mut self, nodes: usize) -> usize {
        match &mut self.blocked {
            None => nodes,
            Some(Blocked {
                gossiping: Some(_), ..
            }) => 0,
            Some(blocked) => {
                blocked.gossiping = Some(nodes.saturating_sub(1));
                nodes.min(1)
            }
        }
    }

    /// Resumes the stopped loops after their sends have completed.
    pub(super) fn resume_sending(&mut self, now: Instant) {
        let Some(blocked) = self.blocked.take() else {
            return;
        };
        if let (Some(ack_timeout), Probe::Direct(round)) = (blocked.probing, &self.probe) {
            // A probe that is past its deadline runs its remaining stages at once.
            let stage = (now + ack_timeout).min(round.end.max(now));
            self.timers.set(Timer::ProbeStage, stage);
        }
        if let Some(nodes) = blocked.gossiping {
            self.gossip(now, nodes);
        }
    }
}
