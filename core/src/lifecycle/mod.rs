//! The lifecycle: how the local node joins and leaves a cluster, and admits other nodes.
//!
//! ```text
//!   Idle ─ join ─▶ Joining ─ granted ─▶ PreparingJoin ─ prepared ─▶ CatchingUp ─▶ Idle
//!   Idle ─ leave ─▶ PreparingLeave ─ prepared ─▶ Leaving ─▶ Idle, alone
//! ```
//!
//! Invariants:
//!
//! 1. At most one join or leave is in progress, and each ends with a signal.
//! 2. The old cluster is left only after the new one has granted the join and the application has
//!    prepared, so a refusal changes nothing.
//! 3. Only the answer to a pending request can move the node to another cluster.

mod admit;
mod catch_up;
mod join;
pub(crate) mod leave;
mod name_check;
#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::context::{Context, Timer};
use crate::formation::{Formation, is_member};
use crate::member::Fingerprint;
use crate::message::{
    Contact, Intent, JoinGranted, JoinRefused, JoinRequest, Message, Refusal, SeqNo,
};
use crate::name::NodeId;
use crate::output::{Change, Class, JoinError, LeaveError, Signal, Target};
use crate::time::Instant;
pub(crate) use admit::Applicant;
use admit::Conditions;
use catch_up::CatchUp;
use join::Joining;
pub use leave::Departure;
use leave::Leaving;
use name_check::NameChecks;

#[derive(Debug, Default)]
pub(crate) struct Lifecycle {
    phase: Phase,
    name_checks: NameChecks,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Idle,
    Joining(Joining),
    PreparingJoin(Box<Grant>),
    CatchingUp(Box<CatchUp>),
    PreparingLeave,
    Leaving(Leaving),
}

/// A granted join request.
#[derive(Debug)]
pub(crate) struct Grant {
    pub(crate) message: JoinGranted,
    pub(crate) seed: Contact,
    /// How long the seed took to answer.
    pub(crate) latency: Duration,
    /// The seed's fingerprint when it answered.
    fingerprint: Fingerprint,
    /// The deadline of an explicit join.
    deadline: Option<Instant>,
}

impl Grant {
    /// Whether an operator or the application asked for it.
    pub(crate) fn is_explicit(&self) -> bool {
        self.deadline.is_some()
    }
}

/// The change that the application has prepared for.
#[derive(Debug)]
pub(crate) enum Prepared {
    SwitchCluster(Box<Grant>),
    Leave,
}

impl Lifecycle {
    /// Extends a join's deadline by a local pause.
    pub(crate) fn on_stall(&mut self, cx: &mut Context<'_>, stall: Duration) {
        match &mut self.phase {
            Phase::Joining(joining) => joining.on_stall(cx, stall),
            Phase::CatchingUp(catch_up) => catch_up.on_stall(stall),
            _ => {}
        }
    }

    pub(crate) fn is_catching_up(&self) -> bool {
        matches!(self.phase, Phase::CatchingUp(_))
    }

    pub(crate) fn is_preparing_join(&self) -> bool {
        matches!(self.phase, Phase::PreparingJoin(_))
    }

    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.phase, Phase::Idle)
    }

    /// Whether a command is in progress. An automatic catch-up is not one: nobody waits for it, so
    /// an accepted command ends it.
    fn is_busy(&self) -> bool {
        match &self.phase {
            Phase::Idle => false,
            Phase::CatchingUp(catch_up) => catch_up.deadline().is_some(),
            _ => true,
        }
    }

    /// Ends any join, catch-up or leave in progress, because the node stops being a member.
    pub(crate) fn abort(&mut self, cx: &mut Context<'_>) {
        match std::mem::take(&mut self.phase) {
            Phase::Idle => {}
            Phase::PreparingLeave | Phase::Leaving(_) => cx.signal(Signal::LeaveEnded),
            _ => cx.signal(Signal::JoinEnded(Err(JoinError::Busy))),
        }
    }

    /// Takes the change that waited for the application.
    pub(crate) fn on_prepared(&mut self) -> Option<Prepared> {
        match std::mem::take(&mut self.phase) {
            Phase::PreparingJoin(grant) => return Some(Prepared::SwitchCluster(grant)),
            Phase::PreparingLeave => return Some(Prepared::Leave),
            other => self.phase = other,
        }
        None
    }

    // ---- joining ----

    pub(crate) fn join(&mut self, cx: &mut Context<'_>, target: Target) -> Result<(), JoinError> {
        if self.is_busy() {
            return Err(JoinError::Busy);
        }
        if cx.local.is(&target) {
            return Err(JoinError::Myself);
        }
        if is_member(cx, &target) {
            return Err(JoinError::AlreadyInCluster);
        }
        self.end_catch_up(cx, true);
        self.phase = Phase::Joining(Joining::begin(cx, target, cx.now + cx.config.join_timeout));
        Ok(())
    }

    pub(crate) fn on_unreachable(&mut self, cx: &mut Context<'_>, to: &Target, cause: &str) {
        self.step_join(cx, |joining, cx| joining.on_unreachable(cx, to, cause));
    }

    /// Advances an explicit join, and ends it on an error.
    fn step_join(
        &mut self,
        cx: &mut Context<'_>,
        step: impl FnOnce(&mut Joining, &mut Context<'_>) -> Result<(), JoinError>,
    ) {
        if let Phase::Joining(joining) = &mut self.phase
            && let Err(error) = step(joining, cx)
        {
            self.end_join(cx, Err(error));
        }
    }

    fn end_join(&mut self, cx: &mut Context<'_>, result: Result<(), JoinError>) {
        if let Phase::Joining(joining) = std::mem::take(&mut self.phase) {
            cx.requests.close(joining.seq());
        }
        cx.timers.stop(Timer::Join);
        cx.signal(Signal::JoinEnded(result));
    }

    /// The deadline of the explicit join that `seq` belongs to.
    fn explicit_deadline(&self, seq: SeqNo) -> Option<Instant> {
        match &self.phase {
            Phase::Joining(joining) if joining.seq() == seq => Some(joining.deadline()),
            _ => None,
        }
    }

    /// Returns a grant for the current cluster, to be applied at once. A grant for another cluster
    /// waits for [`Self::on_prepared`].
    pub(crate) fn on_granted(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        from: &Contact,
        fingerprint: Fingerprint,
        message: JoinGranted,
    ) -> Option<Grant> {
        let Some(request) = cx
            .requests
            .close(message.seq)
            .filter(|_| !cx.local.is_leaving())
        else {
            cx.stats.unbelieved += 1;
            return None;
        };
        let is_early = formation.awaits_discovery(cx.now);
        let requests = &mut formation.requests;
        let proposal = requests.take(message.seq);
        let grant = Grant {
            deadline: self.explicit_deadline(message.seq),
            message,
            seed: from.clone(),
            latency: cx.now.since(request.sent),
            fingerprint,
        };
        let (explicit, is_idle) = (grant.is_explicit(), self.is_idle());
        if proposal.is_some_and(|asked| {
            !requests.on_granted(cx, asked, from, &grant.message, is_idle, is_early)
        }) {
            return None;
        }
        let changes_sides = explicit && is_from_removed_side(cx, &grant);
        if grant.message.cluster == cx.local.cluster() && !changes_sides {
            return (explicit || !stays_apart(cx, from.id())).then_some(grant);
        }
        if explicit || (proposal.is_some() && cx.local.has_discovery() && is_idle) {
            self.phase = Phase::PreparingJoin(Box::new(grant));
            cx.timers.stop(Timer::Join);
            cx.signal(Signal::Prepare(Change::Join));
        }
        None
    }

    /// Whether a refusal of an automatic rejoin says that the local node was removed. A node that was
    /// itself removed here has no say: it is on a side that removed this one.
    pub(crate) fn is_removal(
        &self,
        cx: &mut Context<'_>,
        from: NodeId,
        refused: &JoinRefused,
    ) -> bool {
        matches!(refused.refusal, Refusal::Removed { admission }
            if self.explicit_deadline(refused.seq).is_none()
                && cx.requests.close(refused.seq).is_some()
                && cx.roster.tombstone(from).is_none()
                && admission >= cx.local.life().admission)
    }

    pub(crate) fn on_refused(
        &mut self,
        cx: &mut Context<'_>,
        from: &Contact,
        refused: JoinRefused,
    ) {
        let JoinRefused { seq, refusal } = refused;
        let explicit = self.explicit_deadline(seq).is_some();
        if explicit {
            self.step_join(cx, |joining, cx| joining.on_refused(cx, from, &refusal));
        }
        if explicit || !refusal.is_ordinary() {
            let (peer, by_us) = (from.clone(), false);
            cx.signal(Signal::Refused {
                peer,
                by_us,
                refusal,
            });
        }
    }

    /// Returns whether catching up needs another sync: see [`Self::next_source`].
    pub(crate) fn on_join_timer(&mut self, cx: &mut Context<'_>) -> bool {
        let Phase::CatchingUp(catch_up) = &self.phase else {
            self.step_join(cx, Joining::on_timer);
            return false;
        };
        let outcome = catch_up.outcome(cx);
        outcome
            .map(|complete| self.end_catch_up(cx, complete))
            .is_none()
    }

    // ---- catching up ----

    /// Whether a large member list is being fetched. Any other sync would fetch the same records.
    pub(crate) fn is_fetching(&self, cx: &Context<'_>) -> bool {
        matches!(&self.phase, Phase::CatchingUp(catch_up) if catch_up.is_large(cx))
    }

    /// Starts catching up, unless the grant is automatic and a command is in progress. The caller
    /// then merges the grant's members and calls [`Self::on_grant_merged`].
    pub(crate) fn begin_catch_up(
        &mut self,
        grant: &Grant,
        changed_cluster: bool,
        now: Instant,
    ) -> bool {
        let begins = grant.is_explicit() || self.is_idle();
        if begins {
            self.phase = Phase::CatchingUp(Box::new(CatchUp::new(grant, changed_cluster, now)));
        }
        begins
    }

    pub(crate) fn on_grant_merged(&mut self, cx: &mut Context<'_>) {
        if let Phase::CatchingUp(catch_up) = &mut self.phase {
            catch_up.on_grant_merged(cx);
            cx.reply(
                catch_up.seed(),
                Class::Reliable,
                [Message::Rumor(cx.local.alive_rumor())],
            );
            cx.timers.set(Timer::Join, cx.now);
        }
    }

    /// The member to sync with next, preferably one of `peers`.
    pub(crate) fn next_source(
        &mut self,
        cx: &mut Context<'_>,
        peers: Option<&[NodeId]>,
    ) -> Option<NodeId> {
        let Phase::CatchingUp(catch_up) = &mut self.phase else {
            return None;
        };
        Some(catch_up.next_source(cx, peers)).filter(|&source| source != cx.me)
    }

    pub(crate) fn ping_seed(&self, cx: &mut Context<'_>) {
        if let Phase::CatchingUp(catch_up) = &self.phase {
            catch_up.ping_seed(cx);
        }
    }

    pub(crate) fn on_member_added(&mut self, cx: &mut Context<'_>, id: NodeId) {
        match &mut self.phase {
            Phase::CatchingUp(catch_up) => catch_up.on_member_added(cx),
            Phase::Joining(joining) if joining.awaited() == Some(id) => self.end_join(cx, Ok(())),
            _ => {}
        }
    }

    /// Handles a peer that showed the local fingerprint.
    pub(crate) fn on_agreement(&mut self, cx: &mut Context<'_>, peer: NodeId) {
        if matches!(&self.phase, Phase::CatchingUp(catch_up) if catch_up.seed().id() == peer) {
            self.end_catch_up(cx, true);
        }
    }

    /// Follows the seed of an explicit join if it has moved to another cluster.
    pub(crate) fn on_peer_moved(&mut self, cx: &mut Context<'_>, id: NodeId) {
        if let Phase::CatchingUp(catch_up) = &self.phase
            && let Some(deadline) = catch_up.deadline().filter(|_| catch_up.seed().id() == id)
        {
            catch_up.resume(cx);
            let seed = Target::Node(catch_up.seed().clone());
            self.phase = Phase::Joining(Joining::begin(cx, seed, deadline));
        }
    }

    fn end_catch_up(&mut self, cx: &mut Context<'_>, complete: bool) {
        if let Phase::CatchingUp(catch_up) = std::mem::take(&mut self.phase) {
            catch_up.finish(cx, complete);
        }
    }

    // ---- admitting ----

    /// Returns the applicant if it is to be granted now. `closed`: see [`Conditions::closed`].
    pub(crate) fn on_join_request(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        from: &Contact,
        request: JoinRequest,
        closed: bool,
    ) -> Option<Applicant> {
        if request.profile.name != from.name {
            cx.stats.unbelieved += 1;
            return None;
        }
        let contact = from.clone();
        let applicant = self.screen(cx, formation, Applicant { contact, request }, closed)?;
        if applicant.request.intent == Intent::Return
            && applicant.request.cluster != cx.local.cluster()
        {
            cx.reply(from, Class::Reliable, [Message::WrongCluster]);
            return None;
        }
        if applicant.is_on_other_side(cx) {
            return None;
        }
        let Some(holder) = applicant.name_holder(cx) else {
            return Some(applicant);
        };
        self.name_checks.start(cx, applicant, holder);
        None
    }

    pub(crate) fn on_name_check_ack(&mut self, cx: &mut Context<'_>, from: &Contact) {
        self.name_checks.on_ack(cx, from);
    }

    /// Returns the applicant to grant, now that its name's holder has not answered.
    pub(crate) fn on_name_check_timer(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        id: NodeId,
        closed: bool,
    ) -> Option<Applicant> {
        let applicant = self.name_checks.take(id)?;
        self.screen(cx, formation, applicant, closed)
    }

    /// Refuses the applicant if there is a reason to, and otherwise returns it.
    fn screen(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        applicant: Applicant,
        closed: bool,
    ) -> Option<Applicant> {
        let Applicant { contact, request } = &applicant;
        let (busy, yields) = match &self.phase {
            Phase::Idle | Phase::CatchingUp(_) => (false, false),
            Phase::Joining(joining) => {
                // When nodes join each other in a cycle, the one with the lowest cluster id admits
                // its applicant.
                let yields = joining.yields_to(cx, contact, request);
                let is_lower = request.cluster < cx.local.cluster();
                (is_lower && !yields && joining.awaited().is_none(), yields)
            }
            Phase::PreparingJoin(_) | Phase::PreparingLeave | Phase::Leaving(_) => (true, false),
        };
        let Some(refusal) = applicant.refusal(
            cx,
            Conditions {
                busy,
                yields,
                closed,
            },
        ) else {
            return Some(applicant);
        };
        let joins_instead =
            refusal == Refusal::SmallerCluster && request.intent == Intent::Discovered;
        applicant.refuse(cx, refusal);
        if joins_instead && self.is_idle() {
            let target = Target::Node(applicant.contact);
            formation.requests.ask(cx, target, false);
        }
        None
    }

    // ---- leaving ----

    /// Asks the application to prepare for a leave. A node that is `rejoining` has a cluster to
    /// leave, although it has not reached any member.
    pub(crate) fn prepare_leave(
        &mut self,
        cx: &mut Context<'_>,
        rejoining: bool,
    ) -> Result<(), LeaveError> {
        if self.is_busy() {
            return Err(LeaveError::Busy);
        }
        if cx.roster.present() + cx.roster.failed() <= 1 && !rejoining {
            return Err(LeaveError::NotInCluster);
        }
        self.end_catch_up(cx, true);
        self.phase = Phase::PreparingLeave;
        cx.signal(Signal::Prepare(Change::Leave));
        Ok(())
    }

    /// Aborts a join. A leave in preparation ends together with the shutdown.
    pub(crate) fn prepare_shutdown(&mut self, cx: &mut Context<'_>) {
        if !matches!(self.phase, Phase::PreparingLeave) {
            self.abort(cx);
        }
    }

    pub(crate) fn begin_leave(
        &mut self,
        cx: &mut Context<'_>,
        departure: Departure,
        neighbors: &[NodeId],
    ) {
        self.phase = Phase::Leaving(Leaving::begin(cx, departure, neighbors));
    }

    /// Returns whether it is the member's first acknowledgment.
    pub(crate) fn on_leave_ack(&mut self, cx: &mut Context<'_>, from: NodeId) -> bool {
        match &mut self.phase {
            Phase::Leaving(leaving) => leaving.on_ack(cx, from),
            _ => false,
        }
    }

    pub(crate) fn retry_leave(&self, cx: &mut Context<'_>) {
        if let Phase::Leaving(leaving) = &self.phase {
            leaving.retry(cx);
        }
    }

    /// Makes sure that these members know of a leave in progress, so that none votes this node in.
    pub(crate) fn tell_of_leave(&self, cx: &mut Context<'_>, members: &[NodeId]) {
        if let Phase::Leaving(leaving) = &self.phase {
            leaving.tell(cx, members);
        }
    }

    pub(crate) fn tell_other_leavers(&mut self, cx: &mut Context<'_>) {
        if let Phase::Leaving(leaving) = &mut self.phase {
            leaving.tell_other_leavers(cx);
        }
    }

    /// The departure to complete, once the leave has nothing left to wait for.
    pub(crate) fn leave_outcome(&self, cx: &Context<'_>, hand_over: Duration) -> Option<Departure> {
        match &self.phase {
            Phase::Leaving(leaving) => leaving.outcome(cx, hand_over),
            _ => None,
        }
    }

    /// Continues a leave or a change of cluster that was waiting for the local node to be voted out.
    pub(crate) fn on_handed_over(&self, cx: &mut Context<'_>, resigning: bool) {
        let leaving = cx.local.is_leaving();
        let timer = if leaving { Timer::Leave } else { Timer::Join };
        if (leaving || resigning) && cx.timers.is_set(timer) {
            cx.timers.set(timer, cx.now);
        }
    }

    #[cfg(feature = "sim")]
    pub(crate) fn limit(&self) -> crate::limit::Limit {
        self.name_checks.limit()
    }
}

/// Whether the local node and `id` are on different sides of a partition, which only an operator
/// may merge.
fn stays_apart(cx: &Context<'_>, id: NodeId) -> bool {
    let is_apart =
        cx.roster.present() > 1 && !cx.roster.is_present(id) && !cx.roster.is_awaited(id);
    !cx.config.autoheal && is_apart
}

/// Whether the seed's side and the local side have removed each other. Such sides are separate
/// clusters, although they share an id. A seed that joined its side after the removals has no tombstone
/// here, so the grant's admission and members are checked too.
fn is_from_removed_side(cx: &Context<'_>, grant: &Grant) -> bool {
    let (seed, granted) = (grant.seed.id(), &grant.message);
    let was_removed_there = granted.admission > cx.local.life().admission;
    let lists_removed_member = (granted.members.iter())
        .any(|member| cx.roster.tombstone(member.id()) >= Some(member.life.admission));
    !cx.roster.is_present(seed)
        && (cx.roster.tombstone(seed).is_some() || (was_removed_there && lists_removed_member))
}
