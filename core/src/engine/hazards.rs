//! Collects the conditions that need an operator.

use super::Engine;
use crate::model::config::QuorumRule;
use crate::model::hazard::Hazard;
use crate::model::name::NodeName;
use crate::model::time::Instant;

impl Engine {
    /// The conditions that need an operator. They are updated every one to three seconds, and a change
    /// is reported as an [`Output::Changed`](crate::Output::Changed) of the local node.
    pub fn hazards(&self) -> &[Hazard] {
        &self.hazards
    }

    /// Also reports a change of the quorum status.
    pub(super) fn sweep_hazards(&mut self, now: Instant) {
        let hazards = self.find_hazards(now);
        let status = self.quorum_status();
        // Rule: status-changes-are-reported
        if hazards != self.hazards || status != self.swept_status {
            self.hazards = hazards;
            self.swept_status = status;
            self.shared.outbox.mark_changed(self.shared.local.id());
        }
    }

    /// A voter that this node lacks for quorum since its start, and that has answered from another cluster.
    /// That cluster has probably replaced this one, whether or not the voter is a seed.
    fn replaced_voter(&self) -> Option<NodeName> {
        if self.has_quorum() {
            return None;
        }
        let mut missing = self.quorum_status().missing().into_iter();
        missing.find(|name| self.shared.roster.is_only_seen_elsewhere(name.id()))
    }

    fn find_hazards(&mut self, now: Instant) -> Vec<Hazard> {
        let mut hazards: Vec<_> = self.formation.hazards().collect();
        if let Some(voter) = self.replaced_voter() {
            hazards.retain(|it| !matches!(it, Hazard::ForeignSeed(_)));
            hazards.insert(0, Hazard::ForeignSeed(voter));
        }
        let (quorum, cx, evidence) = self.quorum_at(now);
        if let Some(voting) = quorum.voting() {
            hazards.extend(voting.hazards(evidence.fleet(&cx)));
        }
        if let QuorumRule::Static(least) = cx.config.quorum
            && cx.roster.cluster_size() / 2 >= least as usize
        {
            hazards.push(Hazard::StaticQuorum { least });
        }
        hazards.extend(cx.local.is_withdrawn().then_some(Hazard::Withdrawn));
        hazards
    }
}
