//! Reconnection: reaching members again after a partition or a restart.
//!
//! Invariants:
//!
//! 1. The whole cluster contacts each lost member at a rate that does not depend on the cluster's
//!    size.
//! 2. Without autoheal, reconnection does not merge two sides of a partition.
//! 3. Reconnection only makes contact. A member comes back by refuting its failure itself, or
//!    through a [retraction](crate::partition::retraction).

mod failed;
mod rejoin;
mod unseen;

use std::time::Duration;

use crate::context::{Context, Timer};
use crate::model::time::Instant;
use crate::wire::message::{Message, Packet};
use failed::FailedContacts;
pub use failed::Redial;
pub(crate) use failed::non_member_address;
use rejoin::Rejoin;
use unseen::UnseenWait;
pub(crate) use unseen::{UnseenStep, failure_record, had_crashed};

/// When a one-way partition heals, an ack from a failed member starts anti-entropy with probability
/// `SYNC_SAMPLE / live members`.
const SYNC_SAMPLE: usize = 64;

#[derive(Debug)]
pub(crate) struct Reconnect {
    failed: FailedContacts,
    rejoin: Rejoin,
    unseen: UnseenWait,
}

impl Reconnect {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            failed: FailedContacts::default(),
            rejoin: Rejoin::default(),
            unseen: UnseenWait::new(now),
        }
    }

    /// Schedules the first attempt to contact failed members.
    pub(crate) fn start(&self, cx: &mut Context<'_>) {
        FailedContacts::schedule(cx);
    }

    /// Starts looking for the cluster that the node was in before its restart.
    pub(crate) fn begin_rejoin(&mut self, cx: &mut Context<'_>) {
        self.failed.has_restarted = true;
        cx.timers.set(Timer::Rejoin, cx.now);
    }

    pub(crate) fn is_rejoining(&self, cx: &Context<'_>) -> bool {
        cx.timers.is_set(Timer::Rejoin)
    }

    /// A node that `withholds` its declarations asks no failed member to refute.
    pub(crate) fn on_reconnect_timer(&mut self, cx: &mut Context<'_>, withholds: bool) {
        self.failed.on_timer(cx, withholds);
    }

    pub(crate) fn on_rejoin_timer(&mut self, cx: &mut Context<'_>) {
        self.rejoin.on_timer(cx);
    }

    pub(crate) fn on_unseen_timer(&mut self, cx: &mut Context<'_>) -> Option<UnseenStep> {
        self.unseen.step(cx)
    }

    /// Restarts the wait for the remaining unseen members.
    pub(crate) fn on_unseen_appeared(&mut self, now: Instant) {
        self.unseen = UnseenWait::new(now);
    }

    pub(crate) fn on_stall(&mut self, stall: Duration, now: Instant) {
        self.unseen.on_stall(stall, now);
    }

    /// Whether to sync with a failed member that sent `packet` across a one-way partition. An ack shows
    /// that the member receives packets again. A sync is then needed because the refutations that it
    /// missed are no longer gossiped.
    pub(crate) fn should_sync(&self, cx: &mut Context<'_>, packet: &Packet) -> bool {
        let is_ack = |message: &Message| matches!(message, Message::Ack(_));
        packet.messages.iter().any(is_ack) && cx.is_sampled(SYNC_SAMPLE)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::context::fixture::{Fixture, contact, failed, id, life};
    use crate::context::output::Target;
    use crate::members::KnownPeer;
    use crate::model::member::Standing;
    use crate::wire::message::Rumor;

    /// A node that knows `live` members, and `unseen` more from storage.
    fn restarted(live: u8, unseen: u8) -> (Fixture, Reconnect) {
        let mut node = Fixture::new(live);
        for n in live..live + unseen {
            node.shared.roster.expect(id(n));
            node.shared.roster.remember(KnownPeer {
                name: contact(n).name,
                address: contact(n).address,
                standing: Standing::alive(life()),
                forgotten: false,
                crashed: false,
            });
        }
        let mut reconnect = Reconnect::new(node.now);
        assert_eq!(reconnect.on_unseen_timer(&mut node.cx()), None);
        (node, reconnect)
    }

    fn step(node: &mut Fixture, reconnect: &mut Reconnect) -> Option<UnseenStep> {
        node.expire(Timer::Unseen);
        reconnect.on_unseen_timer(&mut node.cx())
    }

    #[test]
    fn a_failed_member_is_asked_to_refute_only_with_autoheal() {
        for autoheal in [true, false] {
            let (mut node, mut reconnect) = restarted(3, 0);
            node.shared.config.autoheal = autoheal;
            node.apply(&Rumor::Failed(failed(1, 2)));
            reconnect.on_reconnect_timer(&mut node.cx(), false);
            let sent = node.take().sent;
            assert_eq!(
                matches!(&sent[..], [(_, Message::Ping(ping))] if ping.suspect.is_some()),
                autoheal
            );
        }
    }

    #[test]
    fn a_rejoin_asks_by_name_first_and_then_by_address() {
        let (mut node, mut reconnect) = restarted(1, 1);
        for target in [
            Target::Node(contact(1)),
            Target::Address(contact(1).address),
        ] {
            reconnect.on_rejoin_timer(&mut node.cx());
            assert_eq!(node.take().sent[0].0, target);
        }
    }

    #[test]
    fn a_rejoin_keeps_asking_for_a_member_with_a_host_name_by_that_name_too() {
        let (mut node, mut reconnect) = restarted(1, 0);
        let peer = KnownPeer {
            name: "app@db.example".parse().unwrap(),
            address: contact(1).address,
            standing: Standing::alive(life()),
            forgotten: false,
            crashed: false,
        };
        let targets = [Target::Node(peer.contact()), Target::Address(peer.address)];
        node.shared.roster.expect(peer.name.id());
        node.shared.roster.remember(peer);
        for target in targets.iter().cycle().take(5) {
            reconnect.on_rejoin_timer(&mut node.cx());
            assert_eq!(node.take().sent[0].0, *target);
        }
    }

    #[test]
    fn unseen_members_fail_after_their_ports_were_checked_in_rounds() {
        let (mut node, mut reconnect) = restarted(2, 250);
        for count in [100, 100, 50] {
            let step = step(&mut node, &mut reconnect);
            assert_matches!(step, Some(UnseenStep::CheckPorts(ids)) if ids.len() == count);
        }
        let last = step(&mut node, &mut reconnect);
        assert_matches!(last, Some(UnseenStep::Fail { ids, .. }) if ids.len() == 250);
    }

    #[test]
    fn being_alone_a_pause_and_an_appearance_each_prolong_the_wait() {
        let (mut node, mut reconnect) = restarted(1, 3);
        assert_eq!(step(&mut node, &mut reconnect), None);
        let (mut node, mut reconnect) = restarted(2, 3);
        node.now += Duration::from_secs(10);
        reconnect.on_stall(Duration::from_secs(10), node.now);
        assert_eq!(step(&mut node, &mut reconnect), None);
        assert!(step(&mut node, &mut reconnect).is_some());
        reconnect.on_unseen_appeared(node.now);
        assert_eq!(step(&mut node, &mut reconnect), None);
    }
}
