//! The last phase of a join: from a used grant until the member list is complete.
//!
//! A grant names only some members of a large cluster. The engine drives the rest in these steps:
//!
//! 1. `begin_catch_up` enters the phase, and the engine merges the grant's members.
//! 2. `on_grant_merged` announces the local node to the seed, which only then lists it.
//! 3. At each [`Timer::Join`], the engine syncs its list with the member that `next_source` names, and pings the
//!    seed, whose ack carries its *fingerprint*: a hash of its member list.
//! 4. `end_catch_up` follows when that fingerprint equals the local one, or when [`CatchUp::outcome`] finds that
//!    the list is complete or the time is up.
//!
//! [`CatchUp`] paces the syncs. Only an explicit join has a deadline there, and only it reports a result.

use crate::context::output::{Class, Target};
use crate::context::{Context, Timer};
use crate::joining::lifecycle::catch_up::CatchUp;
use crate::joining::lifecycle::join::Joining;
use crate::joining::lifecycle::{Grant, MembershipLifecycle, Phase};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Message;

impl MembershipLifecycle {
    pub(crate) fn catching_up_since(&self) -> Option<Instant> {
        match &self.phase {
            Phase::CatchingUp(catch_up) => Some(catch_up.began()),
            _ => None,
        }
    }

    /// Whether a large member list is being fetched. Any other sync would fetch the same records.
    pub(crate) fn is_fetching(&self, cx: &Context<'_>) -> bool {
        matches!(&self.phase, Phase::CatchingUp(catch_up) if catch_up.is_large(cx))
    }

    /// Enters the phase, and returns whether it did. The caller then merges the grant's members and calls
    /// [`Self::on_grant_merged`].
    pub(crate) fn begin_catch_up(
        &mut self,
        grant: &Grant,
        changed_cluster: bool,
        now: Instant,
    ) -> bool {
        // An automatic grant must not displace a join, leave or catch-up that is in progress.
        let begins = grant.is_explicit() || self.is_idle();
        if begins {
            // A join that follows its seed uses several grants, and reports the strongest effect.
            self.keys = self.keys.max(grant.keys);
            self.phase = Phase::CatchingUp(Box::new(CatchUp::new(grant, changed_cluster, now)));
        }
        begins
    }

    /// Announces the local node to the seed, and has the timer check at once whether members are missing.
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

    /// The member to sync with next, preferably one of the joiner's bootstrap `peers`, to which it has
    /// connections anyway. Also sets the timer for the step after that.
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

    /// Handles a new entry in the member list, in any phase.
    pub(crate) fn on_member_added(&mut self, cx: &mut Context<'_>, id: NodeId) {
        self.crossings.forget(id);
        match &mut self.phase {
            Phase::CatchingUp(catch_up) => catch_up.on_member_added(cx),
            // The join went the other way, and its target has arrived.
            Phase::Joining(joining) if joining.awaited() == Some(id) => self.end_join(cx, Ok(())),
            _ => {}
        }
    }

    /// Handles a peer whose fingerprint equals the local one. Only the seed's ends the catch-up, because
    /// another joiner may have the same incomplete list.
    pub(crate) fn on_agreement(&mut self, cx: &mut Context<'_>, peer: NodeId) {
        if matches!(&self.phase, Phase::CatchingUp(catch_up) if catch_up.seed().id() == peer) {
            self.end_catch_up(cx, true);
        }
    }

    /// Handles a peer that reports being in another cluster. If it is the seed of an explicit join, the join
    /// starts again, because the command was to join that node, wherever it is now.
    pub(crate) fn on_peer_moved(&mut self, cx: &mut Context<'_>, id: NodeId) {
        if let Phase::CatchingUp(catch_up) = &self.phase
            && let Some(deadline) = catch_up.deadline().filter(|_| catch_up.seed().id() == id)
        {
            catch_up.resume(cx);
            let seed = catch_up.seed().clone();
            // Once the node has left its former cluster, a failure has to be reported as an incomplete join.
            self.phase = Phase::Joining(if catch_up.has_changed_cluster() {
                Joining::confirm(cx, seed, deadline)
            } else {
                Joining::begin(cx, Target::Node(seed), deadline)
            });
        }
    }

    /// Ends the phase, if the node is in it. `complete` is false if the time ran out.
    pub(super) fn end_catch_up(&mut self, cx: &mut Context<'_>, complete: bool) {
        let Phase::CatchingUp(catch_up) = std::mem::take(&mut self.phase) else {
            return;
        };
        match catch_up.deadline() {
            // A seed that was alone may be joining another cluster, and nobody else knows of this node. The join
            // succeeds only when a second grant shows that the seed lists it.
            Some(deadline) if complete && catch_up.has_moved_to_lone_seed() => {
                catch_up.resume(cx);
                let seed = catch_up.seed().clone();
                self.phase = Phase::Joining(Joining::confirm(cx, seed, deadline));
            }
            _ => catch_up.finish(cx, complete.then_some(self.keys)),
        }
    }
}
