//! The membership state machine of one node.
//!
//! [`Engine`] routes inputs to the failure detector, gossip, anti-entropy and quorum, and applies
//! their decisions in a fixed order before the next input. It never blocks or reads a clock.
//! Results are queued for [`Engine::poll_output`]. The [crate documentation](crate) has an example.
//!
//! In the source, inputs enter in `dispatch`, and pass `screen`. Pings and suspicions go to `detection`, acks
//! to `acks`, rumors to `merge`, fingerprints to `sync`, and joins to `cluster`, `meetings` and `formation`.

mod acks;
mod ceiling;
mod certainty;
mod cluster;
mod declared;
mod detection;
mod dials;
mod dispatch;
mod elections;
mod formation;
mod hazards;
#[cfg(feature = "sim")]
mod inspect;
mod markers;
mod meetings;
mod merge;
mod partitions;
mod reaping;
mod removal;
mod retraction;
mod roll_call;
mod screen;
mod sync;
mod voting;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::context::Shared;
use crate::context::decision_log::Finding;
use crate::context::dial_budget::DialBudget;
use crate::context::output::{Downed, Membership, Output, Partition, Signal, TagsError, Update};
use crate::context::stats::Stats;
use crate::detector::Detector;
use crate::gossip::anti_entropy::AntiEntropy;
use crate::gossip::dissemination::Dissemination;
use crate::joining::formation::Formation;
pub use crate::joining::formation::{DiscoveryStep, SeedFault};
pub use crate::joining::lifecycle::Departure;
use crate::joining::lifecycle::MembershipLifecycle;
use crate::joining::meeting::Meetings;
pub use crate::members::KnownPeer;
use crate::members::local::LocalNode;
use crate::model::config::Config;
use crate::model::hazard::Hazard;
use crate::model::member::{
    Admission, Fingerprint, Incarnation, Instance, Life, Member, Profile, State, tags_fit,
};
use crate::model::name::{NodeId, NodeName};
use crate::model::release::Version;
use crate::model::time::Instant;
use crate::partition::diagnosis::Partitions;
use crate::partition::reconnect::Reconnect;
use crate::partition::retraction::Retraction;
use crate::partition::roll_call::RollCall;
use crate::quorum::Quorum;
use crate::voting::QuorumStatus;
use crate::wire::message::Rumor;

/// A node's identity and stored state at startup.
#[derive(Clone, Debug)]
pub struct Start {
    /// The node's name.
    pub name: NodeName,
    /// The gossip address that the node advertises.
    pub address: SocketAddr,
    /// The port of the node's RPC endpoint.
    pub rpc_port: u16,
    /// Identifies this process.
    pub instance: Instance,
    /// The Convoke release that the node runs, such as `0.4.0`, in at most 64 bytes. Peers refuse
    /// a release that is too old, so do not pass the application's version.
    pub version: Version,
    /// The node's tags. They must satisfy [`tags_fit`], or peers reject the node's profile.
    pub tags: BTreeMap<String, String>,
    /// The configured cluster name.
    pub cluster_name: Arc<str>,
    /// The stored membership, or [`Membership::founding`] at the first start. The incarnation must
    /// be above every stored one, and at least the Unix time in milliseconds.
    pub membership: Membership,
    /// The stored [`Engine::known_peers`].
    pub contacts: Vec<KnownPeer>,
    /// The stored [`Engine::tombstones`], oldest first.
    pub tombstones: Vec<(NodeId, Admission)>,
}

/// The membership engine of one node: a deterministic state machine.
///
/// Create it with [`Engine::with_voting`]. After each input, call [`Engine::poll_output`] until it
/// returns [`Output::Timeout`]. Every `now` argument is the current time on the driver's monotonic
/// [clock](crate::time). The [crate documentation](crate) has an example.
#[derive(Debug)]
pub struct Engine {
    shared: Shared,
    detector: Detector,
    dissemination: Dissemination,
    anti_entropy: AntiEntropy,
    lifecycle: MembershipLifecycle,
    formation: Formation,
    meetings: Meetings,
    reconnect: Reconnect,
    retraction: Retraction,
    partitions: Partitions,
    roll_call: RollCall,
    quorum: Quorum,
    ceiling: ceiling::Ceiling,
    hazards: Vec<Hazard>,
    /// The quorum status at the last sweep, to detect a change.
    swept_status: QuorumStatus,
    /// The lowest incarnation at which a failure declaration about the local node still adds to
    /// [`Stats::declared_failed`]. Declarations below it are repeats, or concern an earlier process.
    uncounted: Incarnation,
    declared: declared::Declared,
    is_leave_unconfirmed: bool,
    changes_of_cluster: u32,
    /// Whether an [`Output::Changed`] was polled since the last [`Engine::assess_contact`].
    has_unassessed_change: bool,
    dial_budget: DialBudget,
}

impl Engine {
    /// Creates an engine without voting. Prefer [`Engine::with_voting`]: this engine counts quorum
    /// against its own member list, so two sides of a partition can both have quorum.
    ///
    /// `seed` seeds all random choices, so the same arguments and inputs give the same outputs.
    ///
    /// # Panics
    /// This or a later call may panic if `config` does not pass [`Config::validate`].
    pub fn new(config: Config, mut start: Start, seed: u64, now: Instant) -> Self {
        let ceiling = ceiling::Ceiling::restore(&mut start);
        let membership = start.membership;
        let profile = Profile {
            name: start.name,
            life: Life {
                admission: membership.admission,
                incarnation: membership.incarnation,
            },
            instance: start.instance,
            address: start.address,
            rpc_port: start.rpc_port,
            version: start.version,
            side: None,
            tags: start.tags.into(),
        };
        let local = LocalNode::new(profile, start.cluster_name, &membership);
        let mut shared = Shared::new(config, local, seed);
        let mut engine = Self {
            detector: Detector::new(&mut shared.at(now)),
            dissemination: Dissemination::new(&shared.at(now)),
            anti_entropy: AntiEntropy::default(),
            lifecycle: MembershipLifecycle::default(),
            formation: Formation::new(now, &membership),
            meetings: Meetings::default(),
            reconnect: Reconnect::new(now),
            retraction: Retraction::default(),
            partitions: Partitions::default(),
            roll_call: RollCall::default(),
            quorum: Quorum::default(),
            ceiling,
            hazards: Vec::new(),
            swept_status: QuorumStatus::default(),
            uncounted: membership.incarnation,
            declared: declared::Declared::default(),
            is_leave_unconfirmed: false,
            changes_of_cluster: 0,
            has_unassessed_change: false,
            dial_budget: DialBudget::default(),
            shared,
        };
        engine.restore(now, start.tombstones, start.contacts);
        engine.start_in_cluster(now);
        let (quorum, cx, evidence) = engine.quorum_at(now);
        quorum.recompute(&cx, evidence);
        if membership.admitted {
            engine.reconnect.begin_rejoin(&mut engine.shared.at(now));
        }
        engine.on_unseen_timer(now);
        if membership.down {
            engine.quorum.resume_down(&mut engine.shared.at(now));
        }
        engine
    }

    fn restore(
        &mut self,
        now: Instant,
        tombstones: Vec<(NodeId, Admission)>,
        contacts: Vec<KnownPeer>,
    ) {
        let Shared { roster, local, .. } = &mut self.shared;
        for (id, admission) in tombstones {
            roster.apply(now, &Rumor::Removed { id, admission });
        }
        roster.reserve(contacts.len());
        for entry in contacts
            .into_iter()
            .filter(|entry| entry.name.id() != local.id())
        {
            if local.is_admitted() && entry.standing.state != State::Left && !entry.forgotten {
                roster.expect(entry.name.id());
            }
            roster.remember(entry);
        }
    }

    // ---- settings ----

    /// Replaces this node's tags, and tells the other members.
    ///
    /// # Errors
    /// If the tags exceed [`TAGS_BYTES_MAX`](crate::member::TAGS_BYTES_MAX). Nothing changes.
    pub fn set_tags(
        &mut self,
        now: Instant,
        tags: BTreeMap<String, String>,
    ) -> Result<(), TagsError> {
        if !tags_fit(&tags) {
            return Err(TagsError);
        }
        self.edit_profile(now, |profile| profile.tags = tags.into());
        Ok(())
    }

    /// Replaces this node's advertised gossip address, and tells the other members.
    pub fn set_address(&mut self, now: Instant, address: SocketAddr) {
        self.edit_profile(now, |profile| profile.address = address);
    }

    /// Replaces the version in this node's profile, and tells the other members.
    ///
    /// # Panics
    /// If its encoded form is longer than 64 bytes.
    pub fn set_version(&mut self, now: Instant, version: Version) {
        assert!(version.may_be_sent(), "a version has at most 64 bytes");
        self.edit_profile(now, |profile| profile.version = version);
    }

    fn edit_profile(&mut self, now: Instant, edit: impl FnOnce(&mut Profile)) {
        let mut profile = (**self.profile()).clone();
        edit(&mut profile);
        if self.shared.local.is_leaving() {
            // Do not announce the edit, which would outrank the leave message. The edit still takes
            // effect if the node keeps running.
            self.shared.local.set_profile(profile);
        } else if profile != **self.profile() {
            profile.life = profile.life.above(Incarnation(0));
            // Edits between two polls are one update, so that tags and the reason for their change arrive together.
            let unpolled = self.shared.outbox.take_update(profile.id());
            let before = unpolled.map_or_else(|| self.profile().clone(), |update| update.before);
            self.announce(now, profile);
            if let Some(update) = Update::between(before, self.profile()) {
                self.shared.outbox.push(Output::Updated(update));
            }
        }
    }

    /// Turns discovery on or off. The new value is reported in a [`Signal::Membership`].
    pub fn set_discovery(&mut self, on: bool) {
        if self.shared.local.set_discovery(on) {
            self.signal_membership();
        }
    }

    /// Changes [`Config::autoclean`]. Members that have been absent for longer are reaped at the
    /// next sweep.
    pub fn set_autoclean(&mut self, now: Instant, autoclean: Option<Duration>) {
        self.shared.config.autoclean = autoclean;
        self.shared.roster.set_autoclean(now, autoclean);
    }

    // ---- output ----

    /// Returns the next action for the driver, or [`Output::Timeout`] if none is queued.
    pub fn poll_output(&mut self) -> Output {
        let output = self.shared.outbox.pop().or_else(|| {
            self.update_certainty();
            self.shared.outbox.pop()
        });
        if let Some(Output::Changed(id)) = output {
            self.shared.roster.record_change(id);
            self.has_unassessed_change = true;
        }
        output.unwrap_or_else(|| self.poll_components())
    }

    /// Takes the outputs that components hold until the end of an input, because they may yet change.
    fn poll_components(&mut self) -> Output {
        if let Some((to, packet)) = self.quorum.poll_vote() {
            Output::Vote(to, Box::new(packet))
        } else if let Some(revision) = self.quorum.poll_unstored() {
            Output::StoreVotes(revision)
        } else if let Some(suspect) = self.poll_host_check() {
            Output::HostCheck(suspect)
        } else if let Some((to, packet)) = self.poll_marker() {
            Output::Marker(to, packet)
        } else if let Some(elections) = self.quorum.poll_elections(self.shared.local.id()) {
            Output::Elections(elections)
        } else if let Some((is_urgent, is_full)) = self.shared.roster.take_record_change() {
            Output::StoreReaped { is_urgent, is_full }
        } else {
            Output::Timeout(self.shared.timers.next())
        }
    }

    fn signal_membership(&mut self) {
        let signal = Signal::Membership(self.membership());
        self.shared.outbox.push(Output::Signal(signal));
    }

    // ---- queries ----

    /// The settings in effect.
    pub fn config(&self) -> &Config {
        &self.shared.config
    }

    /// This node's profile.
    pub fn profile(&self) -> &Arc<Profile> {
        self.shared.local.profile()
    }

    /// This node's membership, as in the last [`Signal::Membership`].
    pub fn membership(&self) -> Membership {
        self.shared.local.membership(self.downed().is_some())
    }

    /// All members in no particular order, including this node and the failed or left members that
    /// have not been reaped.
    pub fn members(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.shared.roster.members()
    }

    /// The member with this id, if it is in [`Engine::members`].
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.shared.roster.member(id)
    }

    /// The number of live members, including this node.
    pub fn size(&self) -> usize {
        self.shared.roster.present()
    }

    /// The fingerprint of the live members.
    pub fn fingerprint(&self) -> Fingerprint {
        self.shared.roster.fingerprint()
    }

    /// Whether this node's side has quorum.
    pub fn has_quorum(&self) -> bool {
        self.quorum.is_held()
    }

    /// The active partition, if any.
    pub fn partition(&self) -> Option<&Partition> {
        self.partitions.description()
    }

    /// Why the [`Config::split_brain`] strategy has taken this node down, or `None` if it has not.
    pub fn downed(&self) -> Option<&Downed> {
        self.quorum.down()
    }

    /// Whether a member from before this node's restart has neither appeared nor been marked failed yet.
    pub fn has_unseen_members(&self) -> bool {
        self.shared.roster.has_unseen()
    }

    /// The address book and the other members. Store them periodically, and pass them in
    /// [`Start::contacts`] at the next start.
    #[doc(alias = "address book")]
    pub fn known_peers(&self) -> Vec<KnownPeer> {
        let lost = self.partitions.reachability().lost;
        let mut all = self.shared.roster.known_peers(self.shared.local.id());
        for entry in &mut all {
            let id = entry.name.id();
            if let Some(member) = self.member(id) {
                entry.crashed = member.is_failed() && !lost.contains(&id);
            }
        }
        all
    }

    /// The tombstones, oldest first. Store them when a member is removed, and pass them in
    /// [`Start::tombstones`] at the next start.
    pub fn tombstones(&self) -> Vec<(NodeId, Admission)> {
        self.shared.roster.tombstones().collect()
    }

    /// Whether the node knows of more removals than the members share.
    #[doc(hidden)]
    pub fn exceeds_tombstones_max(&self) -> bool {
        self.shared.roster.exceeds_tombstones_max()
    }

    /// The engine's counters.
    pub fn stats(&self) -> &Stats {
        &self.shared.stats
    }

    /// The decision log, oldest first. It survives changes of cluster and holds at most
    /// [`crate::decision_log::FINDINGS_MAX`] entries.
    #[doc(alias = "decision log")]
    pub fn findings(&self) -> impl Iterator<Item = &Arc<Finding>> {
        self.shared.log.findings()
    }

    /// The number of findings ever recorded. It changes exactly when [`Engine::findings`] does.
    pub fn findings_made(&self) -> u64 {
        self.shared.log.recorded()
    }

    /// The local health score, from 0 (healthy) to [`Config::awareness_max`].
    pub fn awareness(&self) -> u32 {
        self.detector.awareness()
    }

    /// The number of queued rumors and the number of open suspicions.
    pub fn load(&self) -> (usize, usize) {
        (self.dissemination.len(), self.detector.suspect_count())
    }
}

#[cfg(test)]
#[cfg(feature = "sim")]
mod tests {
    use super::*;
    use crate::context::output::PartitionKind;
    use crate::sim::{Health, World};
    use crate::wire::message::{Ack, Message};

    #[test]
    fn a_leaving_node_with_no_live_member_survives_an_ack_from_a_failed_one() {
        let mut world = World::cluster(1, 3);
        world.network.cut_into_one_way(&[vec![1, 2], vec![0]]);
        let is_unheard = |world: &World<Engine>| {
            let engine = world.nodes[0].engine();
            engine.size() == 1 && engine.partitions.kind() == Some(PartitionKind::OneWay)
        };
        assert!(
            world
                .run_until(Duration::from_secs(60), is_unheard)
                .is_some()
        );
        world.leave(0, Departure::Shutdown);
        world.network.mend();
        let ack = Ack {
            seq: Default::default(),
            absent: 0,
            turn: 0,
        };
        world.forge(1, 0, vec![Message::Ack(ack)]);
        world.run_for(Duration::from_secs(1));
        assert_eq!(world.health(0, 0), Health::Left);
    }
}
