//! Assesses partitions, and passes the result to quorum and the split-brain policy.

use super::Engine;
use super::merge::{Gossip, InFingerprint};
use crate::context::Timer;
use crate::context::output::PartitionKind;
use crate::gossip::dissemination::Cause;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::partition::diagnosis::Connectivity;
use crate::wire::message::{Packet, Rumor};

impl Engine {
    pub(super) fn assess_partition(&mut self, now: Instant) {
        let cx = &mut self.shared.at(now);
        cx.timers.stop(Timer::Partition);
        if cx.local.is_leaving() {
            return;
        }
        let connectivity = Connectivity {
            silence: self.detector.silence(now),
            unanswered: cx.requests.unanswered_for(now),
            suspected: cx.requests.suspected_for(now),
            agreed: self.anti_entropy.do_most_agree(cx),
        };
        // A policy that counts members restores the node when the partition ends.
        if self.quorum.down().is_none() {
            self.partitions.dismiss_straggler(cx);
        }
        let assessment = self
            .partitions
            .assess(cx, connectivity, self.lifecycle.is_catching_up());
        if assessment.began_reach_check {
            self.check_reach(now);
        }
        self.vote(now, |_, _| {});
        for (id, retained) in self
            .partitions
            .update_retained(&self.shared.at(now), &assessment)
        {
            self.shared.roster.retain(id, retained);
        }
        self.update_quorum(now);
        if self
            .partitions
            .publish(&mut self.shared.at(now), &assessment, self.quorum.is_held())
        {
            self.announce(
                now,
                self.shared.local.profile_above(self.shared.local.life()),
            );
        }
        self.partitions.emit(&mut self.shared.at(now), &assessment);
        let (quorum, mut cx, evidence) = self.quorum_at(now);
        quorum.apply_policy(&mut cx, evidence);
        for failed in self.partitions.isolation_failures(&self.shared.at(now)) {
            self.merge(now, &Rumor::Failed(failed), None, Gossip::Skip);
        }
        self.partitions.schedule(&mut self.shared.at(now));
    }

    pub(super) fn check_reach(&mut self, now: Instant) {
        let cx = &mut self.shared.at(now);
        for id in self.partitions.reach_sample(cx) {
            self.detector.ping(cx, id);
        }
    }

    /// Tells this side of the failed members whose packets still arrive.
    fn gossip_heard(&mut self, now: Instant) {
        for failed in self.partitions.take_heard(&self.shared.at(now)) {
            self.merge_failure_details(now, failed.by, &failed);
        }
        for failed in self.partitions.repeat_heard(&mut self.shared.at(now)) {
            self.gossip(now, Rumor::Failed(failed), None, InFingerprint::No);
        }
    }

    pub(super) fn on_packet_from_failed(&mut self, now: Instant, id: NodeId, packet: &Packet) {
        let cx = &mut self.shared.at(now);
        self.partitions.on_packet_from_failed(id, now);
        self.dissemination
            .add_temporary_peer(cx, id, Cause::Contact);
        if self.partitions.kind() == Some(PartitionKind::OneWay)
            && self.reconnect.should_sync(cx, packet)
        {
            self.sync_with(now, id);
        }
    }

    pub(super) fn sweep_sides(&mut self, now: Instant) {
        if !self.retraction.withholds() {
            self.gossip_heard(now);
        }
        self.check_reach(now);
        if !self.partitions.reachability().stale {
            self.assess_partition(now);
        }
        self.reap(now);
        self.sweep_votes(now);
        self.partitions.sweep(&self.shared.at(now));
    }
}
