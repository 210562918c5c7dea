//! Connects discovery to the founding vote, and reports what the node knows of its cluster.

use std::time::Duration;

use super::{Acquaintance, Engine};
use crate::config::QuorumRule;
use crate::hazard::Hazard;
use crate::lifecycle::SeedFault;
use crate::member::State;
use crate::name::NodeId;
use crate::output::Target;
use crate::time::Instant;
use crate::uncertainty::{Support, Uncertainty};
use crate::voting::VotingState;

impl Engine {
    // ---- seeds ----

    /// Reports a node that discovery found. The report is ignored while discovery is off or a join
    /// or leave is in progress. It is also ignored for a live member, and for a failed member if
    /// autoheal is off.
    ///
    /// A new node forms no cluster until each such node has answered, or has been silent for
    /// [`Config::suspicion_max`](crate::Config::suspicion_max).
    pub fn propose(&mut self, now: Instant, target: Target) {
        self.lifecycle.propose(&mut self.shared.at(now), target);
        self.update_seed_wait(now);
    }

    /// Sets how much longer a new node waits for discovery to name its first seeds before it may
    /// form a cluster. Pass zero once they have been [proposed](Engine::propose). Without a call, a
    /// node that starts with discovery waits for one second.
    pub fn set_discovery_wait(&mut self, now: Instant, wait: Duration) {
        self.lifecycle.set_discovery_due(now + wait);
        self.update_seed_wait(now);
    }

    /// Reports why the join request to a [proposed](Engine::propose) node will not be answered.
    pub fn handle_seed_fault(&mut self, now: Instant, seed: &Target, fault: SeedFault) {
        self.lifecycle.on_seed_fault(now, seed.address(), fault);
        self.update_seed_wait(now);
    }

    /// Reports that the operator has changed the seeds. If the seeds with which a node formed its
    /// cluster later lead to another one, the node concludes that the cluster was formed twice.
    /// After this call, as after a restart, it no longer does.
    pub fn handle_seeds_replaced(&mut self, now: Instant) {
        self.vote(now, |voting, _| voting.forget_founding());
    }

    /// If the local node is new, asks a member that left for admission. That member may have left
    /// because it found the cluster under another id.
    pub(super) fn follow_leaver(&mut self, now: Instant, id: NodeId) {
        let roster = &self.shared.roster;
        if self.shared.local.is_forming()
            && roster
                .member(id)
                .is_some_and(|it| it.standing.state == State::Left)
            && let Some(contact) = roster.contact(id)
        {
            self.propose(now, Target::Node(contact));
        }
    }

    /// Lets the founding vote begin once a new node has stopped waiting for its seeds.
    pub(super) fn update_seed_wait(&mut self, now: Instant) {
        if self.shared.local.is_forming()
            && let Some(needed) = self.quorum.voting().map(VotingState::founders_needed)
            && self.lifecycle.ends_seed_wait(&self.shared.at(now), needed)
        {
            self.vote(now, VotingState::on_seeds_answered);
        }
    }

    // ---- certainty ----

    /// Why the member list may not reflect the whole cluster, as of the last [`Engine::poll_output`].
    /// While this is `Some`, an answer such as "no member has this tag" or "this node owns that key"
    /// may be wrong. It does not depend on [`Config::quorum`](crate::Config::quorum).
    pub fn uncertainty(&self) -> Option<Uncertainty> {
        let is_down = self.downed().is_some();
        (self.lifecycle.uncertainty()).or(is_down.then_some(Uncertainty::Down))
    }

    pub(super) fn has_reached_cluster(&self) -> bool {
        self.lifecycle.uncertainty() != Some(Uncertainty::NotReached)
    }

    fn support(&self) -> Support {
        let (roster, me) = (&self.shared.roster, self.shared.local.id());
        self.quorum.support(roster, me, !self.has_reached_cluster())
    }

    /// Updates the uncertainty. Runs between inputs, so that it never sees a half-merged member list.
    pub(super) fn update_certainty(&mut self) {
        let (roster, local) = (&self.shared.roster, &self.shared.local);
        let support = self.support();
        let is_isolated = self.partitions.reachability().isolated;
        if !local.is_leaving() && self.lifecycle.assess(roster, support, is_isolated) {
            self.shared.outbox.mark_changed(local.id());
        }
    }

    /// The number of nodes that were members and did not leave, but cannot be reached: failed, reaped
    /// after a failure, or not seen since a restart. Takes time linear in the number of members.
    pub fn unreachable_members(&self) -> usize {
        let roster = &self.shared.roster;
        let known = roster.acquaintances(self.shared.local.id());
        let is_unreachable = |entry: &&Acquaintance| {
            let is_missing = entry.standing.state == State::Failed;
            let id = entry.name.id();
            !roster.is_present(id) && (is_missing || roster.is_unseen(id))
        };
        known.iter().filter(is_unreachable).count()
    }

    // ---- hazards ----

    /// The conditions that need an operator. They are updated every one to three seconds, and a change
    /// is reported as an [`Output::Changed`](crate::Output::Changed) of the local node.
    pub fn hazards(&self) -> &[Hazard] {
        &self.hazards
    }

    pub(super) fn sweep_formation(&mut self, now: Instant) {
        let support = self.support();
        self.lifecycle.sweep(&mut self.shared.at(now), support);
        self.update_seed_wait(now);
        let (hazards, status) = (self.find_hazards(now), self.quorum_status());
        if hazards != self.hazards || status != self.swept_status {
            (self.hazards, self.swept_status) = (hazards, status);
            self.shared.outbox.mark_changed(self.shared.local.id());
        }
    }

    fn find_hazards(&mut self, now: Instant) -> Vec<Hazard> {
        let mut hazards: Vec<_> = self.lifecycle.hazards().collect();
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
