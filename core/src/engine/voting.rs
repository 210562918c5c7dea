//! Connects [`crate::voting`] to the engine and to its driver.

use super::joining::Phase;
use super::{Engine, Start};
use crate::config::{Config, QuorumRule};
use crate::message::Contact;
use crate::name::NodeId;
use crate::ring::OBSERVERS_MAX;
use crate::time::Instant;
use crate::timers::Timer;
use crate::voting::{
    Bootstrap, Election, Fleet, NoQuorum, Outcome, QuorumStatus, VotePacket, VoteRecord,
};

impl Engine {
    /// Like [`Engine::new`], but counts quorum against an agreed voter set ([`crate::voting`]) and
    /// not against the node's own member list. `stored` is the last stored [`Engine::vote_record`].
    ///
    /// After every input the driver must also send what [`Engine::poll_vote`] returns and store the
    /// record if [`Engine::unstored_votes`] asks for it. Voting is suspended while any member's
    /// [`Start::version`] is `0.1.0`.
    pub fn with_voting(
        config: Config,
        start: Start,
        stored: Option<VoteRecord>,
        bootstrap: Bootstrap,
        seed: u64,
        now: Instant,
    ) -> Self {
        let was_down = start.membership.down;
        let mut engine = Self::new(config, start, seed, now);
        engine.enable_voting(now, stored, bootstrap);
        if was_down && engine.down.is_none() && engine.policy_keeps() == Some(false) {
            engine.go_down_now(now, true);
        }
        engine
    }

    pub(crate) fn enable_voting(
        &mut self,
        now: Instant,
        stored: Option<VoteRecord>,
        bootstrap: Bootstrap,
    ) {
        let bootstrap = if self.withdrawn {
            Bootstrap::Alone
        } else {
            bootstrap
        };
        let election = Election::new(
            self.fleet(now),
            stored,
            bootstrap,
            !self.admitted,
            !self.rng.get_seed(),
        );
        self.install(now, election);
    }

    /// Enables voting on a member of a simulated cluster that settled long ago.
    #[cfg(feature = "sim")]
    pub(crate) fn enable_settled_voting(&mut self, now: Instant, like: Option<VoteRecord>) {
        let election = Election::settled(self.fleet(now), like, !self.rng.get_seed());
        self.install(now, election);
    }

    /// Announces the version of the release that predates voting.
    #[cfg(feature = "sim")]
    pub(crate) fn pose_as_released(&mut self, now: Instant) {
        let mut profile = (*self.profile).clone();
        profile.version = "0.1.0".into();
        profile.life = profile.life.above(profile.life.incarnation);
        self.announce(now, profile);
    }

    /// The initial quorum is a state, not an event.
    fn install(&mut self, now: Instant, mut election: Election) {
        election.settle(self.fleet(now));
        self.election = Some(Box::new(election));
        self.quorum = self.computed_quorum();
        self.vote(now, |_, _| {});
    }

    /// Handles a voting packet. `from` is authenticated as for [`Engine::handle_packet`].
    pub fn handle_vote(&mut self, now: Instant, from: &Contact, packet: VotePacket) {
        if packet.cluster != self.cluster.tag() {
            self.stats.foreign_packets += 1;
        } else if from.id() == self.me || self.roster.tombstone(from.id()).is_some() {
            self.stats.unbelieved += 1;
        } else {
            self.check_for_pause(now);
            self.vote(now, |election, fleet| {
                election.on_vote(fleet, from, packet.vote);
            });
        }
    }

    /// The next voting packet to send, with its recipient.
    pub fn poll_vote(&mut self) -> Option<(Contact, VotePacket)> {
        self.election.as_mut()?.poll()
    }

    /// The voting state to store. `None` without [`Engine::with_voting`].
    pub fn vote_record(&self) -> Option<&VoteRecord> {
        self.election.as_deref().map(Election::record)
    }

    /// The revision of [`Engine::vote_record`], if it has not been reported as stored.
    pub fn unstored_votes(&self) -> Option<u64> {
        self.election.as_ref()?.unstored()
    }

    /// Reports that a revision of the record is durable, which releases the votes in it.
    pub fn votes_stored(&mut self, now: Instant, revision: u64) {
        self.vote(now, |election, _| election.on_stored(revision));
    }

    /// Replaces the bootstrap condition. No effect once the node has a voter set.
    pub fn set_bootstrap(&mut self, now: Instant, bootstrap: Bootstrap) {
        self.changed.insert(self.me);
        self.vote(now, |election, fleet| {
            election.set_bootstrap(fleet, bootstrap);
        });
    }

    /// The voter set, and why the node has no quorum if it has none.
    pub fn quorum_status(&self) -> QuorumStatus {
        let status = self
            .election
            .as_ref()
            .map(|election| election.status(&self.roster));
        let mut status = status.unwrap_or_default();
        let by_vote = status
            .reason
            .take()
            .filter(|_| self.config.quorum == QuorumRule::Majority);
        status.reason = (!self.quorum).then(|| by_vote.unwrap_or(NoQuorum::TooFewMembers));
        status
    }

    /// Gives the election an input, and applies what follows from it.
    pub(super) fn vote(&mut self, now: Instant, input: impl FnOnce(&mut Election, Fleet<'_>)) {
        let Some(mut election) = self.election.take() else {
            return;
        };
        let (before, fleet) = (election.outcome(), self.fleet(now));
        input(&mut election, fleet);
        election.settle(fleet);
        match election.deadline(fleet) {
            Some(at) => self.timers.set(Timer::Vote, at.max(now)),
            None => self.timers.stop(Timer::Vote),
        }
        let changed = election.outcome() != before;
        self.election = Some(election);
        if changed {
            self.changed.insert(self.me);
            self.update_quorum();
            self.apply_policy(now);
            self.end_handover(now);
        }
    }

    fn fleet(&self, now: Instant) -> Fleet<'_> {
        Fleet {
            now,
            cluster: self.cluster.tag(),
            config: &self.config,
            local: &self.profile,
            roster: &self.roster,
            isolated: self.watch.is_alone(),
            catching_up: matches!(self.phase, Phase::CatchingUp(_)),
            restarting: !self.mates.is_empty(),
        }
    }

    /// `None` while the engine counts members.
    pub(super) fn vote_outcome(&self) -> Option<Outcome> {
        self.election.as_ref()?.outcome()
    }

    pub(super) fn is_voter(&self, id: NodeId) -> bool {
        self.election
            .as_ref()
            .is_some_and(|election| election.seated_at(id).is_some())
    }

    pub(super) fn recount(&mut self, now: Instant, id: NodeId) {
        self.vote(now, |election, fleet| election.on_member_changed(fleet, id));
    }

    pub(super) fn on_vote_timer(&mut self, now: Instant) {
        let query_at = self
            .election
            .as_ref()
            .and_then(|election| election.query_at());
        let neighbours = match query_at.is_some_and(|at| at <= now) {
            true => self
                .companions(now)
                .unwrap_or_else(|| self.refreshed_rings().beside().to_vec()),
            false => Vec::new(),
        };
        self.vote(now, |election, fleet| election.on_timer(fleet, &neighbours));
    }

    pub(super) fn sweep_votes(&mut self, now: Instant) {
        // In a cluster larger than the neighbourhood, a small side is slow to reach the voters with
        // its probes. Its own silent neighbours show sooner that it may be a minority.
        if self.roster.present() > OBSERVERS_MAX + 1 && self.is_doubtful(now) {
            self.vote(now, Election::on_neighbours_silent);
        }
        // Stale rings and a joiner's rings lead to cold connections; a later sweep is soon enough.
        let is_warm = !self.rings.is_stale() && !self.newcomer.is_new(now);
        let neighbours =
            is_warm.then(|| smallvec::SmallVec::<[NodeId; 8]>::from(self.rings.beside()));
        self.vote(now, |election, fleet| {
            election.on_sweep(fleet, neighbours.as_deref());
        });
    }

    /// Gives up quorum if the node was paused for long enough to have been declared failed.
    pub(super) fn check_for_pause(&mut self, now: Instant) {
        if self
            .timers
            .next()
            .is_some_and(|due| now.since(due) >= self.config.suspicion_min)
        {
            self.handle_pause(now);
        }
    }

    /// Reports that the driver may have been paused for [`Config::suspicion_min`]. The node has no
    /// quorum until other members confirm it.
    pub fn handle_pause(&mut self, now: Instant) {
        self.vote(now, |election, _| election.on_pause());
        let counts_members =
            self.vote_outcome().is_none() || matches!(self.config.quorum, QuorumRule::Static(_));
        if counts_members && self.roster.present() > 1 {
            self.watch.doubt(now);
            self.update_quorum();
        }
    }

    // ---- leaving ----

    /// Whether the members that stay still have to vote this node out.
    pub(super) fn must_hand_over(&self) -> bool {
        let others = self.roster.present() - usize::from(self.is_present(self.me));
        let outcome = self
            .vote_outcome()
            .filter(|outcome| others > 0 && outcome.confirmed);
        outcome.is_some_and(|outcome| self.is_voter(self.me) || !outcome.shared)
    }

    pub(super) fn is_resigning(&self) -> bool {
        self.election.as_deref().is_some_and(Election::is_resigning)
    }

    /// Continues a leave or a change of cluster that waited for the vote.
    fn end_handover(&mut self, now: Instant) {
        let timer = if self.is_departing() {
            Timer::Leave
        } else {
            Timer::Join
        };
        let waits = self.is_departing() || self.is_resigning();
        if waits && self.timers.is_set(timer) && !self.must_hand_over() {
            self.timers.set(timer, now);
        }
    }
}
