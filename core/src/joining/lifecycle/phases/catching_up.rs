//! From a grant until the member list is complete.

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
            self.keys = self.keys.max(grant.keys);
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
        self.crossings.forget(id);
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
            let seed = catch_up.seed().clone();
            self.phase = Phase::Joining(if catch_up.has_changed_cluster() {
                Joining::confirm(cx, seed, deadline)
            } else {
                Joining::begin(cx, Target::Node(seed), deadline)
            });
        }
    }

    pub(super) fn end_catch_up(&mut self, cx: &mut Context<'_>, complete: bool) {
        let Phase::CatchingUp(catch_up) = std::mem::take(&mut self.phase) else {
            return;
        };
        match catch_up.deadline() {
            Some(deadline) if complete && catch_up.has_moved_to_lone_seed() => {
                catch_up.resume(cx);
                let seed = catch_up.seed().clone();
                self.phase = Phase::Joining(Joining::confirm(cx, seed, deadline));
            }
            _ => catch_up.finish(cx, complete.then_some(self.keys)),
        }
    }
}
