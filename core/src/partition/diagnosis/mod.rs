//! Partitions: tells a network partition from independent failures, and reports it.
//!
//! Invariants:
//!
//! 1. Classification uses gossiped facts, so all nodes of a side report the same partition.
//! 2. Classification is only a diagnosis. It changes no member's state, and quorum is decided
//!    elsewhere.
//! 3. Members behind a partition are retained, so that a side cannot gain a majority by reaping them.

mod arrivals;
mod classify;
mod isolation;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::context::output::{Event, Partition, PartitionKind};
use crate::context::{Context, Timer};
use crate::model::config::SplitBrain;
use crate::model::id_map::IdSet;
use crate::model::member::{Fingerprint, Instance, Profile};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Failed;
use arrivals::Arrivals;
use classify::{Classifier, HEARD_REPORTS_MAX, Return, Transition};
use isolation::REACH_SAMPLE;
pub(crate) use isolation::{Connectivity, has_inbound_loss};

/// How long failures are collected before an assessment, so that a side is reported as a whole.
const ASSESS_DELAY: Duration = Duration::from_millis(500);
/// Replaces `ASSESS_DELAY` during a partition.
const REASSESS_DELAY: Duration = Duration::from_millis(200);
/// Interval between assessments while the node waits for its peers to agree.
const AGREEMENT_POLL: Duration = Duration::from_millis(100);
/// Minimum time between two listings of the members that an isolated node cannot reach. Such a node
/// runs an assessment on every packet, and sorting 100,000 names takes a tenth of a second.
const RELIST_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum retention after the first members return, in multiples of `suspicion_max`.
const RETAIN_SUSPICIONS: u32 = 2;

#[derive(Debug, Default)]
pub(crate) struct Partitions {
    classifier: Classifier,
    arrivals: Arrivals,
    /// The partition as published.
    description: Option<Partition>,
    /// When `description` was built, and from which roster. Set only while the local node is isolated,
    /// because the description then lists all other members.
    listed_all: Option<(Instant, RosterDigest)>,
    /// The members that are exempt from reaping.
    retained: BTreeSet<NodeId>,
}

/// Changes when a member is added or removed.
type RosterDigest = (Fingerprint, u32, usize);

/// The result of [`Partitions::assess`], for the steps that follow it.
#[derive(Debug)]
pub(crate) struct Assessment {
    transition: Transition,
    was_dirty: bool,
    /// Whether the local node has to start pinging random members.
    pub(crate) began_reach_check: bool,
}

/// What the partition state means for quorum.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reachability<'a> {
    /// The local node reaches nobody, whatever the roster says.
    pub(crate) isolated: bool,
    /// The local node has yet to verify that it reaches the members in its list.
    pub(crate) unverified: bool,
    /// An assessment is due.
    pub(crate) stale: bool,
    pub(crate) lost: &'a BTreeSet<NodeId>,
    /// When the active partition last changed.
    pub(crate) changed: Option<Instant>,
    /// If exactly one member of the active partition is still missing, since when that has been so.
    pub(crate) one_left_since: Option<Instant>,
}

impl Partitions {
    /// Forgets the current cluster, which ends its partition for the local node.
    pub(crate) fn reset(&mut self, cx: &mut Context<'_>) {
        self.classifier.clear();
        self.retained.clear();
        if let Some(partition) = self.description.take() {
            let lasted = cx.now.since(partition.since);
            cx.emit(Event::PartitionHealed { lasted, sides: 1 });
        }
    }

    pub(crate) fn sweep(&mut self, cx: &Context<'_>) {
        self.arrivals.sweep(cx.now, cx.config.suspicion_max * 3);
    }

    // ---- queries ----

    pub(crate) fn description(&self) -> Option<&Partition> {
        self.description.as_ref()
    }

    pub(crate) fn kind(&self) -> Option<PartitionKind> {
        self.classifier.active().map(|active| active.kind)
    }

    pub(crate) fn reachability(&self) -> Reachability<'_> {
        Reachability {
            isolated: self.classifier.is_isolated(),
            unverified: self.classifier.is_unverified(),
            stale: self.classifier.is_dirty(),
            lost: self.classifier.lost(),
            changed: self.classifier.active().map(|active| active.changed),
            one_left_since: self.classifier.one_left_since(),
        }
    }

    /// Whether the lost members must not be reaped yet.
    pub(crate) fn retains_lost(&self, cx: &Context<'_>) -> bool {
        let wait = cx.config.autoclean.unwrap_or_default();
        let wait = wait.max(cx.config.suspicion_max * RETAIN_SUSPICIONS);
        self.classifier.retains_lost(wait, cx.now)
    }

    /// The side id for a new local profile. `restated` means that only its incarnation is new.
    pub(crate) fn take_side(&mut self, cx: &Context<'_>, restated: bool) -> Option<NodeId> {
        // Under overload most members refute, and correcting all their side ids would add to the load.
        if !restated {
            self.classifier.mark_profile_ahead();
        }
        self.classifier.take_side(cx.config.suspicion_max, cx.now)
    }

    // ---- membership changes ----

    /// Records a failure, or new details of a known failure. `spoke` is true if the member kept
    /// sending while it was suspected.
    pub(crate) fn on_member_failed(
        &mut self,
        cx: &mut Context<'_>,
        id: NodeId,
        ago: Duration,
        spoke: bool,
    ) {
        let Some(member) = cx.roster.member(id).filter(|member| member.is_failed()) else {
            return;
        };
        if member.refused || self.arrivals.is_replaced(id, cx.me, cx.roster) {
            self.classifier.on_gone(id);
        } else {
            self.classifier.on_silent(id, cx.config, cx.now, ago);
            if spoke {
                self.classifier.on_spoken(id, cx.now);
            }
        }
        if member.heard {
            self.classifier.on_heard(id);
        }
        self.schedule(cx);
    }

    /// Records a member that left, was removed or reaped, or is known to have crashed.
    pub(crate) fn on_member_gone(&mut self, id: NodeId) {
        self.classifier.on_gone(id);
    }

    pub(crate) fn on_member_joined(&mut self, profile: &Profile, now: Instant) {
        self.arrivals.insert(now, profile.id(), profile.address);
    }

    /// Records the return of a failed member, last known as process `before`. Returns whether it
    /// has restarted.
    pub(crate) fn on_member_returned(
        &mut self,
        cx: &mut Context<'_>,
        profile: &Profile,
        before: Option<Instance>,
    ) -> bool {
        // For a member known only from storage, there is no earlier instance to compare with. If its
        // profile has a side id, it has not restarted, because a new process starts without one.
        let same = before == Some(profile.instance)
            || (before == Some(Instance::UNKNOWN) && profile.side.is_some());
        let how = if same {
            Return::SameProcess(profile.side)
        } else {
            Return::Restarted
        };
        self.classifier
            .on_returned(profile.id(), how, cx.config, cx.now);
        self.schedule(cx);
        !same
    }

    /// Records a member whose declaration was retracted. Its profile does not name its present `side`.
    pub(crate) fn on_retracted(&mut self, cx: &Context<'_>, id: NodeId, side: Option<NodeId>) {
        self.classifier
            .on_returned(id, Return::SameProcess(side), cx.config, cx.now);
    }

    // ---- packets ----

    pub(crate) fn on_packet_from_failed(&mut self, id: NodeId, now: Instant) {
        self.classifier.on_packet(id, now);
    }

    /// Records a member that closed its connection because it considers the local node failed.
    pub(crate) fn on_closed(&mut self, cx: &Context<'_>, id: NodeId) {
        self.classifier.on_closed(id, cx.config, cx.now);
    }

    /// Records a direct ack. Returns whether to assess at once.
    pub(crate) fn on_ack(&mut self, id: NodeId) -> bool {
        self.classifier.on_ack(id);
        self.classifier.on_answered(id);
        self.classifier.is_checking_reach()
    }

    /// Returns failure declarations to gossip, about failed members whose packets still arrive but that
    /// do not refute. Each declaration has the `heard` flag set.
    pub(crate) fn take_heard(&mut self, cx: &Context<'_>) -> Vec<Failed> {
        heard_declarations(cx, self.classifier.take_heard(cx.now))
    }

    /// A sample of the declarations with the `heard` flag, to gossip again because some members of this
    /// side may have missed them. Empty on a busy host, because false failures under overload also look
    /// like a one-way partition.
    pub(crate) fn repeat_heard(&mut self, cx: &mut Context<'_>) -> Vec<Failed> {
        if cx.overload.is_busy() {
            return Vec::new();
        }
        let mut heard = self.classifier.repeat_heard(cx.config, cx.now);
        cx.rng.shuffle(&mut heard);
        heard.truncate(HEARD_REPORTS_MAX);
        heard_declarations(cx, heard)
    }

    /// Distrusts the member list until enough members have answered.
    pub(crate) fn begin_verification(&mut self, now: Instant) {
        self.classifier.begin_unverified(now);
    }

    /// The members to ping while the node checks whom it reaches.
    pub(crate) fn reach_sample(&self, cx: &mut Context<'_>) -> Vec<NodeId> {
        if !self.classifier.is_checking_reach() {
            return Vec::new();
        }
        let mut others: Vec<_> = cx.roster.present_ids().filter(|&id| id != cx.me).collect();
        cx.rng.shuffle(&mut others);
        others.truncate(REACH_SAMPLE);
        others
    }

    // ---- assessment ----

    /// Schedules an assessment if anything changed.
    pub(crate) fn schedule(&self, cx: &mut Context<'_>) {
        if self.classifier.is_dirty() {
            let delay = self.kind().map_or(ASSESS_DELAY, |_| REASSESS_DELAY);
            cx.timers.set_by(Timer::Partition, cx.now + delay);
        }
    }

    /// Reclassifies the failures. The caller continues with [`Self::update_retained`],
    /// [`Self::publish`] and [`Self::emit`].
    pub(crate) fn assess(
        &mut self,
        cx: &Context<'_>,
        connectivity: Connectivity,
        catching_up: bool,
    ) -> Assessment {
        self.dismiss_replaced(cx);
        let others = cx.roster.cluster_size().saturating_sub(1);
        let awaited = cx.roster.present() + cx.roster.unseen().len();
        let classifier = &mut self.classifier;
        let was_dirty = classifier.is_dirty();
        if !catching_up {
            classifier.update_unverified(cx.config, awaited, others, cx.now);
        }
        let was_checking = classifier.is_checking_reach();
        Assessment {
            transition: classifier.assess(cx.config, connectivity, awaited, others, cx.now),
            was_dirty,
            began_reach_check: classifier.is_checking_reach() && !was_checking,
        }
    }

    /// Ends a partition of which only one silent member remains. The split-brain policy decides first.
    pub(crate) fn dismiss_straggler(&mut self, cx: &Context<'_>) {
        let mut wait = cx.config.suspicion_max;
        if cx.config.split_brain != SplitBrain::Off {
            wait += cx.config.stable_after;
        }
        self.classifier.dismiss_straggler(wait, cx.now);
    }

    /// Reclassifies as crashed the lost members whose addresses other members have taken.
    fn dismiss_replaced(&mut self, cx: &Context<'_>) {
        if !self.arrivals.take_news() {
            return;
        }
        let mut replaced: Vec<_> = self.classifier.lost().iter().copied().collect();
        replaced.retain(|&id| self.arrivals.is_replaced(id, cx.me, cx.roster));
        replaced
            .into_iter()
            .for_each(|id| self.classifier.on_gone(id));
    }

    /// Returns the members whose exemption from reaping changed, each with its new value.
    pub(crate) fn update_retained(
        &mut self,
        cx: &Context<'_>,
        assessment: &Assessment,
    ) -> Vec<(NodeId, bool)> {
        let retains = self.retains_lost(cx);
        if !assessment.was_dirty && retains != self.retained.is_empty() {
            return Vec::new();
        }
        let retained = match retains {
            true => self.classifier.lost().clone(),
            false => BTreeSet::new(),
        };
        let before = std::mem::replace(&mut self.retained, retained);
        let changed = self.retained.symmetric_difference(&before);
        changed
            .map(|id| (*id, self.retained.contains(id)))
            .collect()
    }

    /// Updates the description. Returns whether to announce the local profile again, because the other
    /// sides would read a wrong side id from it at the heal:
    ///
    /// - A node whose outbound packets are lost refutes suspicions before it detects the partition, so
    ///   those refutations carry no side id.
    /// - A node that was isolated has named itself as a side, and may since have found its real side.
    /// - After such a correction or a change of tags, the member that the profile names may be lost too.
    pub(crate) fn publish(
        &mut self,
        cx: &mut Context<'_>,
        assessment: &Assessment,
        quorum: bool,
    ) -> bool {
        let isolated = self.classifier.is_isolated();
        if (assessment.was_dirty && !isolated) || !self.is_described(cx, quorum) {
            let description = self.describe(cx, quorum);
            self.listed_all = isolated.then(|| (cx.now, roster_digest(cx)));
            if self.description != description {
                self.description = description;
                cx.mark_changed(cx.me);
            }
        }
        if matches!(
            assessment.transition,
            Transition::Growing | Transition::Detected
        ) {
            // All nodes of a side use the lowest id of its live members as the side id.
            self.classifier.set_side(if isolated {
                Some(cx.me)
            } else {
                cx.roster.least_present()
            });
        }
        let named = cx.local.profile().side;
        let is_misleading = self.classifier.active().is_some_and(|active| {
            let matters = match isolated {
                true => active.kind == PartitionKind::OneWay,
                false => named.is_some_and(|id| id == cx.me || self.classifier.is_outdated(id)),
            };
            matters && active.side != named
        });
        let corrects = assessment.transition == Transition::Detected && is_misleading;
        if corrects {
            self.classifier.mark_profile_ahead();
        }
        corrects
    }

    /// Emits the event for an assessment, if it has one.
    pub(crate) fn emit(&self, cx: &mut Context<'_>, assessment: &Assessment) {
        match assessment.transition {
            Transition::Same => {}
            Transition::Growing => cx.timers.set_by(Timer::Partition, cx.now + AGREEMENT_POLL),
            Transition::Detected => {
                if let Some(partition) = self.description.clone() {
                    cx.emit(Event::PartitionDetected(partition));
                }
            }
            Transition::Over { lasted } => cx.emit(Event::PartitionHealed { lasted, sides: 1 }),
            Transition::Healed { lasted, sides } => {
                cx.emit(Event::PartitionHealed { lasted, sides });
            }
        }
    }

    /// The failures that an isolated node has to declare. Without autoheal, it declares all other
    /// members failed, just as they declare it failed. Otherwise it would return by itself and merge
    /// sides that only an operator may merge.
    pub(crate) fn isolation_failures(&self, cx: &Context<'_>) -> Vec<Failed> {
        let is_isolated = self.kind() == Some(PartitionKind::Isolated);
        if cx.config.autoheal || !is_isolated || cx.roster.present() <= 1 {
            return Vec::new();
        }
        let others = cx
            .roster
            .members()
            .filter(|(id, member)| *id != cx.me && member.is_present());
        let failures = others.map(|(id, member)| Failed {
            may_be_isolated: true,
            ..Failed::new(id, member.standing.life, cx.me, 1)
        });
        failures.collect()
    }

    fn describe(&self, cx: &Context<'_>, quorum: bool) -> Option<Partition> {
        let active = self.classifier.active()?;
        let mut lost: IdSet = if self.classifier.is_isolated() {
            let all = cx.roster.cluster_members().map(|(id, _)| id);
            all.filter(|&id| id != cx.me).collect()
        } else {
            self.classifier.lost().iter().copied().collect()
        };
        // A partition grows for seconds. The names that stay are in order already, which the stable sort uses.
        let listed = self.description.iter().flat_map(|it| &it.unreachable);
        let staying = listed.filter(|name| lost.remove(&name.id()));
        let mut unreachable: Vec<_> = staying.cloned().collect();
        unreachable.extend(cx.names(lost));
        unreachable.sort();
        Some(Partition {
            kind: active.kind,
            share: share(cx, unreachable.len()),
            unreachable,
            quorum,
            since: active.since,
        })
    }

    /// Whether the description still holds, given that the same members are lost.
    fn is_described(&self, cx: &Context<'_>, quorum: bool) -> bool {
        let Some(described) = &self.description else {
            return self.kind().is_none();
        };
        let lists_them = match (self.classifier.is_isolated(), self.listed_all) {
            (true, Some((at, digest))) => {
                digest == roster_digest(cx) || cx.now.since(at) < RELIST_INTERVAL
            }
            (false, None) => described.share == share(cx, described.unreachable.len()),
            _ => false,
        };
        lists_them && Some(described.kind) == self.kind() && described.quorum == quorum
    }
}

fn roster_digest(cx: &Context<'_>) -> RosterDigest {
    let roster = cx.roster;
    (
        roster.fingerprint(),
        roster.absent_digest(),
        roster.cluster_size(),
    )
}

fn share(cx: &Context<'_>, count: usize) -> f64 {
    count as f64 / cx.roster.cluster_size().max(1) as f64
}

fn heard_declarations(cx: &Context<'_>, ids: Vec<NodeId>) -> Vec<Failed> {
    let declarations = ids.into_iter().filter_map(|id| {
        let member = cx.roster.member(id).filter(|member| member.is_failed())?;
        Some(Failed {
            refused: member.refused,
            heard: true,
            ..Failed::new(id, member.standing.life, cx.me, cx.config.verdict_quorum)
        })
    });
    declarations.collect()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::context::fixture::{Fixture, at, failed, id, profile};
    use crate::wire::message::Rumor;

    /// Fails members 1 and 2 of eight together, and assesses that.
    fn two_fail(refused: bool) -> (Fixture, Partitions, Assessment) {
        let (mut node, mut partitions) = (Fixture::new(8), Partitions::default());
        for n in [1, 2] {
            node.apply(&Rumor::Failed(Failed {
                refused,
                ..failed(n, 3)
            }));
            partitions.on_member_failed(&mut node.cx(), id(n), Duration::ZERO, false);
        }
        let assessment = partitions.assess(&node.cx(), Connectivity::default(), false);
        assert!(!partitions.publish(&mut node.cx(), &assessment, true));
        partitions.emit(&mut node.cx(), &assessment);
        (node, partitions, assessment)
    }

    #[test]
    fn two_silent_failures_are_reported_as_a_partition_and_retained() {
        let (mut node, mut partitions, assessment) = two_fail(false);
        let events = node.take().events;
        assert_matches!(&events[..], [Event::PartitionDetected(cut)] if cut.share == 0.25);
        assert_eq!(partitions.update_retained(&node.cx(), &assessment).len(), 2);
        partitions.reset(&mut node.cx());
        assert_matches!(node.take().events[..], [Event::PartitionHealed { .. }]);
    }

    #[test]
    fn an_isolated_node_lists_a_new_member_after_a_second() {
        let (mut node, mut partitions) = (Fixture::new(8), Partitions::default());
        let mut listed = |node: &mut Fixture, millis| {
            node.now = at(millis);
            let connectivity = Connectivity {
                silence: Duration::from_secs(10),
                ..Connectivity::default()
            };
            let assessment = partitions.assess(&node.cx(), connectivity, false);
            partitions.publish(&mut node.cx(), &assessment, false);
            partitions.description().unwrap().unreachable.len()
        };
        assert_eq!(listed(&mut node, 20_000), 7);
        node.apply(&Rumor::Alive(profile(8)));
        assert_eq!([20_999, 21_000].map(|now| listed(&mut node, now)), [7, 8]);
    }

    #[test]
    fn failures_with_closed_ports_are_no_partition() {
        let (mut node, partitions, _) = two_fail(true);
        assert!(partitions.description().is_none() && node.take().events.is_empty());
    }
}
