//! Finds members that run, but whose packets never arrive, as behind a firewall.
//!
//! Indirect probes and refutations keep such a member alive, and so hide the broken link. This counts
//! the probes that only they have answered. The result is for operators: no decision reads it.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::context::Context;
use crate::model::config::Config;
use crate::model::member::{Instance, Life};
use crate::model::name::NodeId;
use crate::model::sizes::OBSERVERS_MAX;
use crate::model::time::Instant;

/// Maximum number of members with a count. Further ones are not counted.
const PEERS_MAX: usize = 1024;
/// Number of indirect answers from which a member is reported.
const ANSWERS_MIN: u32 = 3;
/// The time that those answers must span, in multiples of `suspicion_max`. In a small cluster, three
/// probes take a few seconds, and heavy loss can stall a connection for that long.
const SPAN_SUSPICIONS: u32 = 2;
/// A count ends after this many rounds of probes without an indirect answer: 60 s by default.
const QUIET_ROUNDS: u32 = 6;
/// Probe intervals within which a neighbor that has returned is scheduled again.
const SCHEDULING_INTERVALS: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct BlockedLinks(BTreeMap<NodeId, Silence>);

/// What probes have shown since a member's last packet.
#[derive(Debug)]
struct Silence {
    instance: Instance,
    /// The version that failed a probe. A later one is a refutation.
    unanswered: Option<Life>,
    answers: u32,
    /// The times of the first and the last answer. Before any, both are the time of the failed probe.
    first: Instant,
    last: Instant,
}

impl BlockedLinks {
    /// The members that have long answered only through others. Some may have failed since.
    pub(super) fn peers(&self, config: &Config) -> impl Iterator<Item = NodeId> {
        let span = config.suspicion_max * SPAN_SUSPICIONS;
        self.0.iter().filter_map(move |(&id, silence)| {
            let is_long = silence.last.since(silence.first) >= span;
            (is_long && silence.answers >= ANSWERS_MIN).then_some(id)
        })
    }

    pub(super) fn on_heard(&mut self, id: NodeId) {
        self.0.remove(&id);
    }

    pub(super) fn on_relayed_ack(&mut self, cx: &Context<'_>, id: NodeId) {
        if let Some(silence) = self.entry(cx, id) {
            silence.count_answer(cx.now);
        }
    }

    pub(super) fn on_probe_failed(&mut self, cx: &Context<'_>, id: NodeId, life: Life) {
        if let Some(silence) = self.entry(cx, id) {
            silence.unanswered.get_or_insert(life);
        }
    }

    /// Counts refutations, and drops the counts that are old or of an earlier process. A declared
    /// failure keeps its count, because the broken link may have caused it.
    ///
    /// Only a member that `is_probed` regularly keeps a count. Any other has no reason to send a packet,
    /// so its returns from several partitions would add up.
    pub(super) fn sweep(&mut self, cx: &Context<'_>, is_probed: impl Fn(NodeId) -> bool) {
        let scheduling = cx.config.probe_interval * SCHEDULING_INTERVALS;
        self.0.retain(|&id, silence| {
            if silence.unanswered.is_some() && cx.roster.present_life(id) > silence.unanswered {
                silence.count_answer(cx.now);
            }
            let Some(member) = cx.roster.member(id) else {
                return false;
            };
            let is_settled = member.is_present() && cx.now.since(member.since) >= scheduling;
            member.profile.instance == silence.instance
                && cx.now.since(silence.last) < quiet(cx.config)
                && (!is_settled || is_probed(id))
        });
    }

    fn entry(&mut self, cx: &Context<'_>, id: NodeId) -> Option<&mut Silence> {
        if self.0.len() >= PEERS_MAX {
            return self.0.get_mut(&id);
        }
        Some(self.0.entry(id).or_insert(Silence {
            instance: cx.roster.member(id)?.profile.instance,
            unanswered: None,
            answers: 0,
            first: cx.now,
            last: cx.now,
        }))
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self) -> crate::model::limit::Limit {
        ("silent links", self.0.len(), PEERS_MAX)
    }
}

impl Silence {
    fn count_answer(&mut self, now: Instant) {
        if self.answers == 0 {
            self.first = now;
        }
        self.answers = self.answers.saturating_add(1);
        self.unanswered = None;
        self.last = now;
    }
}

fn quiet(config: &Config) -> Duration {
    config.probe_interval * OBSERVERS_MAX as u32 * QUIET_ROUNDS
}
