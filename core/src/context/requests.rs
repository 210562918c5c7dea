//! Pings and join requests that await a reply.
//!
//! A long run of unanswered pings also tells the local node that its packets are not getting out.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::SeqNo;

/// Number of consecutive unanswered pings that points to a local fault.
const STREAK_MIN: u32 = 6;
/// The duration of a streak of unanswered pings stops growing this long after its last ping.
const STREAK_GAP_MAX: Duration = Duration::from_secs(3);
/// Maximum number of pending requests. The oldest is dropped, and its reply ignored.
const REQUESTS_MAX: usize = 8192;
/// Age at which a request is dropped.
pub(crate) const REQUEST_AGE_MAX: Duration = Duration::from_secs(30);

/// Why a request was sent. It decides which component handles the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A probe by the local node, direct or indirect.
    Probe,
    /// A probe on behalf of `requester`, whose own request has the number `seq`.
    Relay { requester: NodeId, seq: SeqNo },
    /// A confirmation probe of a suspect.
    Confirm,
    /// A ping to a healthy member, to test the local node's own connectivity.
    Control,
    /// The ping that accompanies a leave message.
    Leave,
    /// A check whether the holder of a joiner's name is still running.
    NameCheck,
    /// A request whose reply needs no handling beyond that of any packet.
    Contact,
    /// An indirect probe through members that do not observe the suspect.
    Detour,
}

impl Purpose {
    /// Whether such requests go to live members, so that some should be answered.
    fn expects_reply(self) -> bool {
        matches!(self, Self::Probe | Self::Confirm | Self::Control)
    }

    fn is_relay(self) -> bool {
        matches!(self, Self::Relay { .. })
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) to: NodeId,
    pub(crate) purpose: Purpose,
    pub(crate) sent: Instant,
}

/// Consecutive unanswered pings.
#[derive(Clone, Copy, Debug)]
struct Streak {
    first: Instant,
    last: Instant,
    count: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Requests {
    pending: BTreeMap<SeqNo, Request>,
    /// How many of them are probes on behalf of others.
    relays: usize,
    last: SeqNo,
    streak: Option<Streak>,
    /// When the local node was first suspected after it received its last reply.
    suspected: Option<Instant>,
}

impl Requests {
    /// Registers a request and returns its sequence number.
    pub(super) fn open(&mut self, to: NodeId, purpose: Purpose, now: Instant) -> SeqNo {
        self.last = SeqNo(self.last.0.wrapping_add(1));
        if purpose.expects_reply() {
            let before = self.streak.map(|streak| (streak.first, streak.count));
            let (first, count) = before.unwrap_or((now, 0));
            self.streak = Some(Streak {
                first,
                last: now,
                count: count.saturating_add(1),
            });
        }
        if self.pending.len() >= REQUESTS_MAX
            && let Some((_, oldest)) = self.pending.pop_first()
        {
            self.relays -= usize::from(oldest.purpose.is_relay());
        }
        self.relays += usize::from(purpose.is_relay());
        let sent = now;
        self.pending
            .insert(self.last, Request { to, purpose, sent });
        self.last
    }

    pub(crate) fn get(&self, seq: SeqNo) -> Option<Request> {
        self.pending.get(&seq).copied()
    }

    pub(crate) fn close(&mut self, seq: SeqNo) -> Option<Request> {
        let request = self.pending.remove(&seq)?;
        self.relays -= usize::from(request.purpose.is_relay());
        Some(request)
    }

    /// Number of probes in progress on behalf of others.
    pub(crate) fn relays(&self) -> usize {
        self.relays
    }

    /// Whether no ping sent within the last `window` is still unanswered.
    pub(crate) fn is_idle_for(&self, window: Duration, now: Instant) -> bool {
        self.streak
            .is_none_or(|streak| now.since(streak.last) >= window)
    }

    pub(crate) fn end_streak(&mut self) {
        (self.streak, self.suspected) = (None, None);
    }

    /// Records that a peer suspects the local node or considers it failed.
    pub(crate) fn on_suspected(&mut self, now: Instant) {
        self.suspected.get_or_insert(now);
    }

    /// For how long the local node has kept pinging without any reply.
    pub(crate) fn unanswered_for(&self, now: Instant) -> Duration {
        let streak = self.streak.filter(|streak| streak.count >= STREAK_MIN);
        streak.map_or(Duration::ZERO, |streak| {
            now.min(streak.last + STREAK_GAP_MAX).since(streak.first)
        })
    }

    /// For how much of the `unanswered_for` time the local node has been suspected.
    pub(crate) fn suspected_for(&self, now: Instant) -> Duration {
        let suspected = self.suspected.map(|at| now.since(at));
        suspected.unwrap_or_default().min(self.unanswered_for(now))
    }

    /// Records that the local node is heard. Returns for how long the streak has lasted, if the node was
    /// suspected for `suspected_min` of that time. Any streak counts: a node with two peers sends few pings.
    pub(crate) fn on_heard(&mut self, suspected_min: Duration, now: Instant) -> Option<Duration> {
        let suspected = self.suspected.take()?;
        let first = self.streak?.first;
        (now.since(suspected.max(first)) >= suspected_min).then(|| now.since(first))
    }

    /// Subtracts a local pause from the streak's duration.
    pub(crate) fn on_stall(&mut self, stall: Duration, now: Instant) {
        if let Some(streak) = &mut self.streak {
            streak.first = (streak.first + stall).min(now);
            streak.last = streak.last.max(streak.first);
        }
    }

    pub(crate) fn sweep(&mut self, now: Instant) {
        self.pending.retain(|_, request| {
            let is_old = now.since(request.sent) >= REQUEST_AGE_MAX;
            self.relays -= usize::from(is_old && request.purpose.is_relay());
            !is_old
        });
    }

    /// Drops all requests. The sequence counter remains, so that a late reply matches no new request.
    pub(super) fn clear(&mut self) {
        self.pending.clear();
        self.relays = 0;
        self.end_streak();
    }

    #[cfg(feature = "sim")]
    pub(crate) fn limit(&self) -> crate::model::limit::Limit {
        ("pending requests", self.pending.len(), REQUESTS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_streak_runs_from_the_first_unanswered_ping() {
        let mut requests = Requests::default();
        let at = |s| Instant::ORIGIN + Duration::from_secs(s);
        let streak = |requests: &Requests, s| requests.unanswered_for(at(s)).as_secs();
        requests.open(NodeId(1), Purpose::Contact, at(50));
        for n in 0..u64::from(STREAK_MIN) {
            assert_eq!(streak(&requests, 70), 0, "too few for a streak");
            requests.open(NodeId(1), Purpose::Probe, at(60 + n));
        }
        assert_eq!(streak(&requests, 67), 7);
        assert_eq!(streak(&requests, 70), 8, "no ping was sent since");
        requests.open(NodeId(1), Purpose::Probe, at(70));
        assert_eq!(streak(&requests, 70), 10);
        requests.on_stall(Duration::from_secs(4), at(70));
        assert_eq!(streak(&requests, 70), 6);
        requests.on_suspected(at(69));
        assert_eq!(requests.suspected_for(at(71)).as_secs(), 2);
        requests.end_streak();
        assert_eq!(streak(&requests, 80), 0);
        requests.on_suspected(at(80));
        assert_eq!(requests.suspected_for(at(90)), Duration::ZERO);
    }

    #[test]
    fn a_full_table_drops_the_oldest_request() {
        let mut requests = Requests::default();
        let first = requests.open(NodeId(1), Purpose::Control, Instant::ORIGIN);
        for _ in 0..REQUESTS_MAX {
            requests.open(NodeId(1), Purpose::Control, Instant::ORIGIN);
        }
        assert!(requests.get(first).is_none());
        requests.sweep(Instant::ORIGIN + REQUEST_AGE_MAX);
        assert!(requests.pending.is_empty());
    }
}
