//! Port checks: whether a silent member's host reports that its port is closed.
//!
//! A killed process and a partitioned one are equally silent, but the host of a killed process
//! answers with ICMP port unreachable. That evidence needs no timeout and shows that the network
//! works. It can be forged on the path, so it only counts together with an unanswered probe.
//!
//! Linux allows each sender a burst of six such errors and then one per second. QUIC's
//! retransmissions use up the burst within 0.1 s. The check therefore starts early in a probe, and
//! the driver repeats it for a second.
//!
//! Source: Falcon (Leners et al., SOSP 2011) likewise asks the layer below a process.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::context::Context;
#[cfg(feature = "sim")]
use crate::model::limit::Limit;
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// The rate limit. It allows a scan of 50 members per second and as many confirmation probes.
/// Further members are judged by timeout.
const CHECKS_PER_WINDOW_MAX: u32 = 100;
const WINDOW: Duration = Duration::from_secs(1);
/// Minimum time between two checks of one member. Callers in between share the result.
const INTERVAL_MIN: Duration = Duration::from_millis(200);
/// How long a result is kept. This is longer than any probe takes.
const AGE_MAX: Duration = Duration::from_secs(30);

/// Number of checks that can accumulate until a sweep drops them.
#[cfg(feature = "sim")]
const REMEMBERED_MAX: usize = CHECKS_PER_WINDOW_MAX as usize * (AGE_MAX.as_secs() as usize + 3);

/// Recent checks and their results.
#[derive(Debug, Default)]
pub(super) struct PortChecks {
    at: BTreeMap<NodeId, Check>,
    window: Instant,
    in_window: u32,
    /// When a refusal last triggered probes of the other neighbors.
    probed_others: Option<Instant>,
}

#[derive(Debug)]
struct Check {
    sent: Instant,
    refused: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Permit {
    Granted,
    Recent,
    OverLimit,
}

impl PortChecks {
    /// Asks the driver to check a member's port, within the rate limits.
    pub(super) fn start(&mut self, cx: &mut Context<'_>, id: NodeId) {
        let Some(contact) = cx.roster.contact_or_unseen(id) else {
            return;
        };
        match self.permit(id, cx.now) {
            Permit::Granted => {
                cx.stats.port_checks += 1;
                // Rule: port-checks
                cx.check_port(contact);
            }
            Permit::Recent => {}
            Permit::OverLimit => cx.stats.over_limit += 1,
        }
    }

    fn permit(&mut self, id: NodeId, now: Instant) -> Permit {
        let held = self.at.get(&id);
        if held.is_some_and(|check| now.since(check.sent) < INTERVAL_MIN) {
            return Permit::Recent;
        }
        if now.since(self.window) >= WINDOW {
            self.window = now;
            self.in_window = 0;
        }
        if self.in_window >= CHECKS_PER_WINDOW_MAX {
            return Permit::OverLimit;
        }
        self.in_window += 1;
        let sent = Check {
            sent: now,
            refused: false,
        };
        self.at.insert(id, sent);
        Permit::Granted
    }

    /// Records a refusal. Returns false if there is no check of this member, or it was already refused.
    pub(super) fn refuse(&mut self, id: NodeId) -> bool {
        let check = self.at.get_mut(&id);
        check.is_some_and(|check| !std::mem::replace(&mut check.refused, true))
    }

    /// Whether the member was checked since `since` (see `was_checked`) and the check was refused.
    pub(super) fn is_refused(&self, id: NodeId, since: Instant) -> bool {
        self.was_checked(id, since) && self.at[&id].refused
    }

    /// Whether a check was sent after `since`, or so shortly before that a caller at `since` shared
    /// its result.
    pub(super) fn was_checked(&self, id: NodeId, since: Instant) -> bool {
        let check = self.at.get(&id);
        check.is_some_and(|check| check.sent + INTERVAL_MIN > since)
    }

    /// Limits the probes that refusals trigger, forged or not, to one round per `interval`.
    pub(super) fn may_probe_others(&mut self, interval: Duration, now: Instant) -> bool {
        let may = self
            .probed_others
            .is_none_or(|at| now.since(at) >= interval);
        if may {
            self.probed_others = Some(now);
        }
        may
    }

    pub(super) fn forget(&mut self, id: NodeId) {
        self.at.remove(&id);
    }

    pub(super) fn sweep(&mut self, now: Instant) {
        self.at.retain(|_, check| now.since(check.sent) < AGE_MAX);
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self) -> Limit {
        ("port checks", self.at.len(), REMEMBERED_MAX)
    }

    pub(super) fn clear(&mut self) {
        self.at.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(1);

    fn at(millis: u64) -> Instant {
        Instant::from_micros(10_000_000 + millis * 1000)
    }

    #[test]
    fn refusals_trigger_other_probes_once_per_interval() {
        let mut checks = PortChecks::default();
        let interval = Duration::from_secs(1);
        let looks = (0..30).filter(|tenth| checks.may_probe_others(interval, at(tenth * 100)));
        assert_eq!(looks.collect::<Vec<_>>(), [0, 10, 20]);
    }

    #[test]
    fn callers_within_the_interval_share_one_check() {
        let mut checks = PortChecks::default();
        assert_eq!(checks.permit(A, at(0)), Permit::Granted);
        assert_eq!(checks.permit(A, at(100)), Permit::Recent);
        assert!(!checks.is_refused(A, at(100)));
        assert!(checks.refuse(A));
        assert!(checks.is_refused(A, at(0)) && checks.is_refused(A, at(100)));
        assert!(!checks.is_refused(A, at(300)), "the refusal is too old");
        assert_eq!(checks.permit(A, at(300)), Permit::Granted);
        assert!(!checks.is_refused(A, at(300)), "the port may be open again");
    }

    #[test]
    fn an_unsolicited_refusal_is_ignored() {
        let mut checks = PortChecks::default();
        assert!(!checks.refuse(A));
        assert!(!checks.is_refused(A, at(0)));
        checks.permit(A, at(0));
        checks.forget(A);
        assert!(!checks.refuse(A));
    }

    #[test]
    fn checks_are_rate_limited_and_expire() {
        let mut checks = PortChecks::default();
        let now = |ids: std::ops::Range<u64>, checks: &mut PortChecks, at| {
            let sent = ids.filter(|&id| checks.permit(NodeId(id), at) == Permit::Granted);
            u32::try_from(sent.count()).unwrap()
        };
        assert_eq!(now(0..300, &mut checks, at(0)), CHECKS_PER_WINDOW_MAX);
        assert_eq!(now(300..600, &mut checks, at(999)), 0);
        let sent = [0, 300].map(|id| checks.was_checked(NodeId(id), at(0)));
        assert_eq!(sent, [true, false]);
        assert_eq!(now(300..600, &mut checks, at(1000)), CHECKS_PER_WINDOW_MAX);
        checks.sweep(at(40_000));
        assert!(checks.at.is_empty());
    }
}
