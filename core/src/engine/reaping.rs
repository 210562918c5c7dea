//! Gives up on absent members: reaps failed and left ones, and fails those unseen since a restart.

use std::collections::BTreeMap;
use std::time::Duration;

use super::merge::Gossip;
use super::{Engine, KnownPeer};
use crate::context::decision_log::What;
use crate::context::output::{Event, MemberEvent};
use crate::members::absentees::Absentees;
use crate::model::member::{Member, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::partition::reconnect::{self, Redial, UnseenStep};

impl Engine {
    /// Reaps the members whose autoclean time is over, on a side that has quorum and stays up.
    ///
    /// If quorum is counted from the member list, members lost to a partition are kept: a majority that
    /// reaped them could split again, and both parts would have quorum. Voting needs no such exception.
    pub(super) fn reap(&mut self, now: Instant) {
        let (quorum, cx, evidence) = self.quorum_at(now);
        if !quorum.begin_reaping(&cx, evidence) {
            return;
        }
        let retains =
            !self.quorum.is_voting() && self.partitions.retains_lost(&self.shared.at(now));
        for id in self.shared.roster.reapable(now) {
            if retains && self.partitions.reachability().lost.contains(&id) {
                continue;
            }
            let (quorum, cx, evidence) = self.quorum_at(now);
            let fleet = evidence.fleet(&cx);
            if quorum
                .voting()
                .is_some_and(|it| it.is_handing_over(fleet, id))
            {
                continue;
            }
            let Some(member) = self.shared.roster.reap(now, id) else {
                continue;
            };
            self.partitions.on_member_gone(id);
            let name = member.profile.name.clone();
            let life = member.standing.life;
            let cx = &mut self.shared.at(now);
            cx.mark_changed(id);
            cx.record(id, life, What::Forgotten);
            cx.emit(Event::MemberForgotten(MemberEvent { name, life }));
            self.recount(now, id);
        }
        self.partitions.schedule(&mut self.shared.at(now));
        self.update_quorum(now);
    }

    /// The reaped members that the node still knows, each with how often it is dialed.
    pub fn reaped(&self, now: Instant) -> impl Iterator<Item = (&KnownPeer, Redial)> {
        let roster = &self.shared.roster;
        let live = roster.members().filter(|(_, member)| member.is_present());
        let holders: BTreeMap<_, _> = live
            .map(|(id, member)| (member.profile.address, id))
            .collect();
        roster.reaped().map(move |(entry, may_return)| {
            let holder = |address| holders.get(&address).copied();
            let redial = if !may_return || !self.config().autoheal {
                Redial::Never
            } else if reconnect::non_member_address(roster, entry.address, holder).is_none() {
                Redial::Rarely
            } else {
                Redial::of(self.config(), roster, entry, now)
            };
            (entry, redial)
        })
    }

    /// The last states of those [`Engine::reaped`] members that were reaped within `period`. The cost does not
    /// grow with the number of running members.
    #[doc(hidden)]
    pub fn reaped_within(&self, now: Instant, period: Duration) -> Vec<State> {
        let roster = &self.shared.roster;
        let is_recent = |entry: &&KnownPeer| {
            let recorded = roster.reaped_members().get(entry.name.id());
            recorded.is_some_and(|it| now.since(it.listed) < period)
        };
        let recent = roster.reaped().map(|(entry, _)| entry).filter(is_recent);
        recent.map(|entry| entry.standing.state).collect()
    }

    /// The record of reaped members, and the members that may vote if the cluster has workers. Store both
    /// after an [`Output::StoreReaped`](crate::Output::StoreReaped).
    pub fn reaped_record(&self) -> (&Absentees, Option<&Absentees>) {
        let roster = &self.shared.roster;
        (roster.reaped_members(), roster.recorded_voters())
    }

    /// Takes the stored [`Engine::reaped_record`] of this cluster, before any other input. Without it, the
    /// node keeps dialing its stored members as if they had just been reaped.
    pub fn restore_reaped(&mut self, now: Instant, members: Absentees, voters: Option<Absentees>) {
        self.shared.roster.restore_record(now, members, voters);
    }

    /// Every member that is not running: reaped, failed, left, or not seen since this node started.
    #[doc(hidden)]
    pub fn absentees(&self) -> Absentees {
        let me = self.shared.local.id();
        self.shared.roster.absentees(me, Absentees::default())
    }

    /// Those of the [`Engine::absentees`] that may vote.
    #[doc(hidden)]
    pub fn absent_voters(&self) -> Absentees {
        self.shared.roster.absent_voters(self.shared.local.id())
    }

    /// Records the [`Engine::absentees`] of other members of this cluster.
    #[doc(hidden)]
    pub fn learn_absentees(&mut self, theirs: Absentees) {
        let me = self.shared.local.id();
        self.shared.roster.learn_absentees(me, theirs);
    }

    // ---- unseen members ----

    pub(super) fn on_unseen_timer(&mut self, now: Instant) {
        let cx = &mut self.shared.at(now);
        match self.reconnect.on_unseen_timer(cx) {
            None => {}
            Some(UnseenStep::CheckPorts(ids)) => ids
                .into_iter()
                .for_each(|id| self.detector.check_port(cx, id)),
            Some(UnseenStep::Fail {
                ids,
                since,
                checked,
            }) => {
                ids.into_iter()
                    .for_each(|id| self.fail_unseen(now, id, since, checked));
                self.shared.roster.clear_unseen();
                self.partitions.schedule(&mut self.shared.at(now));
            }
        }
    }

    fn fail_unseen(&mut self, now: Instant, id: NodeId, since: Instant, checked: Instant) {
        let cx = &mut self.shared.at(now);
        let crashed = reconnect::had_crashed(cx, id);
        let refused = self.detector.is_port_closed(id, checked);
        let Some(record) = reconnect::failure_record(cx, id, since, refused) else {
            return;
        };
        cx.record(id, record.standing().life, What::Missed { refused });
        self.merge(now, &record, None, Gossip::Skip);
        if crashed {
            self.partitions.on_member_gone(id);
        }
        let cx = &mut self.shared.at(now);
        let failed = cx.roster.member(id).is_some_and(Member::is_failed);
        if failed && let Some(member) = cx.member_event(id) {
            cx.emit(Event::MemberFailed { member, refused });
        }
    }
}
