//! Notices that other nodes query the group, although none of them seems to reply.
//!
//! A reply goes from a random port to a random port, and connection tracking does not relate it to a
//! query that went to the group. So a host firewall that opens only the group's ports drops it.

use std::sync::atomic::{AtomicBool, AtomicU16, Ordering::Relaxed};

use tracing::warn;

const REMARK: &str = "other nodes query the multicast group, but no reply arrives: a firewall may drop \
    the replies. Allow all UDP from the members' subnet on this host, or use static or DNS seeds";
/// One or two such passes also occur by packet loss, or when the other node has just stopped.
const PASSES_MIN: u32 = 3;

#[derive(Debug, Default)]
pub(super) struct LostReplies {
    /// Whether another node's query has arrived since the last pass.
    has_query: AtomicBool,
    /// One bit for each of the last 16 passes without a reply, which is set if a query had arrived.
    passes: AtomicU16,
}

impl LostReplies {
    pub(super) fn on_query(&self) {
        self.has_query.store(true, Relaxed);
    }

    pub(super) fn on_pass_without_reply(&self) {
        let was_reported = self.remark().is_some();
        let has_query = self.has_query.swap(false, Relaxed);
        let passes = self.passes.load(Relaxed) << 1 | u16::from(has_query);
        self.passes.store(passes, Relaxed);
        if !was_reported && self.remark().is_some() {
            warn!("{REMARK}");
        }
    }

    pub(super) fn clear(&self) {
        self.has_query.store(false, Relaxed);
        self.passes.store(0, Relaxed);
    }

    pub(super) fn remark(&self) -> Option<&'static str> {
        (self.passes.load(Relaxed).count_ones() >= PASSES_MIN).then_some(REMARK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remark_needs_queries_in_three_recent_passes_without_a_reply() {
        // `q` is a query, `.` a pass without a reply, and `r` a pass with one.
        for (history, is_reported) in [
            ("......", false),
            ("qqqq......", false),
            ("q.q.", false),
            ("q.q.q.", true),
            ("q...q...q...", true),
            ("q.q.rq.", false),
            ("q.q.q.r", false),
            ("q.q.q...............", false),
        ] {
            let lost = LostReplies::default();
            for step in history.chars() {
                match step {
                    'q' => lost.on_query(),
                    '.' => lost.on_pass_without_reply(),
                    _ => lost.clear(),
                }
            }
            assert_eq!(lost.remark().is_some(), is_reported, "{history}");
        }
    }
}
