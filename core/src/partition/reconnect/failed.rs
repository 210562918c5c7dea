//! Contacting failed and reaped members, so that a partition heals by itself.
//!
//! A node takes a turn every 0.5 to 1.5 times `heal_interval`: every 2.5 to 7.5 s by default, plus up
//! to 2 s of timer slack. In a large cluster only a sample of the nodes use their turn, so that each
//! lost member is contacted about six times a second, whatever the size.
//!
//! Dials to a host that has gone for good are wasted. A reaped member that has probably gone is
//! therefore contacted 64 times less often, and so is a failed member whose address a running member
//! has taken. [`Redial`] has the cases. A dial by address alone costs more still, so it is rationed for
//! reaped members, except in the first 64 intervals (five minutes) after a restart.

use std::net::SocketAddr;

use crate::context::output::{Class, Target};
use crate::context::{Context, Purpose, Timer};
use crate::members::{KnownPeer, Roster};
use crate::model::config::{Config, QuorumRule, SplitBrain};
use crate::model::member::{Instance, Standing, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Contact, Intent, Message, Ping};

/// Every nth attempt goes to the address book instead of a failed member.
const ADDRESS_BOOK_EVERY: u32 = 4;
/// Nodes that are dialed [rarely](Redial::Rarely) get their turn in every nth `heal_interval`. Most have gone for
/// good, and an unanswered dial costs as much as half a minute of probes.
const DEPARTED_EVERY: u64 = 64;
/// Approximate number of times that the whole cluster tries each lost member per `heal_interval`. More
/// would hardly heal sooner, and each failed dial delays the next dial.
const ATTEMPTS_PER_MEMBER: usize = 30;
/// Of the attempts to dial a reaped member by its address alone, every nth is made. Such a dial costs a whole
/// handshake, which is 30 times as much as the reset probes before a dial by name.
const BY_ADDRESS_EVERY: u32 = 32;
/// Maximum number of address changes to follow.
const MOVES_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct FailedContacts {
    intervals: u64,
    attempts: u32,
    attempts_by_address: u32,
    /// The node was a member before this process started.
    pub(super) has_restarted: bool,
}

impl FailedContacts {
    pub(super) fn schedule(cx: &mut Context<'_>) {
        let delay = cx.config.heal_interval.mul_f64(0.5 + cx.rng.f64());
        cx.timers.set(Timer::Reconnect, cx.now + delay);
    }

    pub(super) fn on_timer(&mut self, cx: &mut Context<'_>, withholds: bool) {
        Self::schedule(cx);
        let roster = cx.roster;
        self.intervals += 1;
        let (intervals, config, now) = (self.intervals, cx.config, cx.now);
        let fits = |entry: &KnownPeer| {
            // Nodes that stopped together have stored each other as left, so a node that has just
            // started also tries members that left.
            let may_restart_too = !entry.forgotten && intervals < DEPARTED_EVERY;
            Redial::of(config, roster, entry, now) == Redial::Often
                || may_restart_too
                || intervals.is_multiple_of(DEPARTED_EVERY)
        };
        let lost = roster.failed() + roster.contactable().filter(|it| fits(it)).count();
        if !cx.config.autoheal
            || cx.local.is_leaving()
            || !cx.is_sampled(ATTEMPTS_PER_MEMBER * lost / cx.overload.dial_factor() as usize)
        {
            return;
        }
        self.attempts = self.attempts.wrapping_add(1);
        // This takes a pass over the members, so only the chosen node is checked.
        let is_skipped = |address| {
            !intervals.is_multiple_of(DEPARTED_EVERY)
                && non_member_address(roster, address, |at| roster.present_at(at)).is_none()
        };
        let failed = roster.failed_by_number(cx.rng.usize(..roster.failed().max(1)));
        if (failed.is_none() || self.attempts.is_multiple_of(ADDRESS_BOOK_EVERY))
            && let Some(entry) = roster.random_known_peer(cx.rng, fits)
        {
            if !(entry.forgotten && is_skipped(entry.address)) {
                self.contact_stored(cx, &entry.contact(), entry.standing, entry.forgotten);
            }
            return;
        }
        if let Some((id, standing)) = failed
            && let Some((member, contact)) = roster.member(id).zip(roster.contact(id))
        {
            let standing = if withholds {
                Standing::alive(standing.life)
            } else {
                standing
            };
            if member.profile.instance == Instance::UNKNOWN {
                self.contact_stored(cx, &contact, standing, false);
            } else if !is_skipped(contact.address) {
                ping(cx, &contact, standing);
            }
        }
    }

    /// Contacts a node known only from storage. Addresses get reassigned, so half of the attempts ask
    /// whichever node listens there now.
    fn contact_stored(
        &mut self,
        cx: &mut Context<'_>,
        contact: &Contact,
        standing: Standing,
        is_reaped: bool,
    ) {
        let by_address = cx.rng.bool();
        let roster = cx.roster;
        if by_address
            && let Some(address) =
                non_member_address(roster, contact.address, |at| roster.present_at(at))
        {
            // Rule: reaped-addresses-are-dialed-rarely
            if !is_reaped || self.may_dial_reaped_address() {
                cx.request_join(Target::Address(address), Intent::Return);
            }
        } else {
            ping(cx, contact, standing);
        }
    }

    /// A reaped member that runs at another address can still dial this node by name, unless this node has
    /// moved too. That takes a restart, so only the first minutes after one are worth every attempt.
    fn may_dial_reaped_address(&mut self) -> bool {
        self.attempts_by_address = self.attempts_by_address.wrapping_add(1);
        (self.has_restarted && self.intervals < DEPARTED_EVERY)
            // This is the only turn of those that are dialed rarely anyway.
            || self.intervals.is_multiple_of(DEPARTED_EVERY)
            || self.attempts_by_address.is_multiple_of(BY_ADDRESS_EVERY)
    }
}

/// How often a node dials a reaped member, so that a partition heals by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Redial {
    /// As often as a failed member, because it may be behind a partition.
    Often,
    /// 64 times less often: its process has ended, a running member has its address, or it was reaped over
    /// two days ago under a rule that lets only one side of a partition reap. It makes contact itself if it runs.
    Rarely,
    /// It is in another cluster, or autoheal is off.
    Never,
}

impl Redial {
    pub(crate) fn of(config: &Config, roster: &Roster, entry: &KnownPeer, now: Instant) -> Self {
        let has_ended = entry.standing.state == State::Left || (entry.forgotten && entry.crashed);
        // Rule: departed-members-are-contacted-rarely
        match has_ended || (reaps_on_one_side(config) && roster.is_long_gone(entry.name.id(), now))
        {
            true => Self::Rarely,
            false => Self::Often,
        }
    }

    /// The word, as in the HTTP API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Often => "often",
            Self::Rarely => "rarely",
            Self::Never => "never",
        }
    }
}

/// Whether at most one side of a partition can reap. The other sides then keep dialing their failed members.
/// A static quorum may hold on several sides.
fn reaps_on_one_side(config: &Config) -> bool {
    match config.split_brain {
        SplitBrain::KeepMajority | SplitBrain::KeepOldest | SplitBrain::DownAll => true,
        SplitBrain::Off | SplitBrain::StaticQuorum(_) => config.quorum == QuorumRule::Majority,
    }
}

/// Finds an address, starting from `address`, that no live member uses. If a live member has taken the
/// address, that member's former address is tried next, and so on. After a restart that shuffled the
/// addresses, such a chain ends at a lost member. `holder` finds the live member at an address.
pub(crate) fn non_member_address(
    roster: &Roster,
    mut address: SocketAddr,
    holder: impl Fn(SocketAddr) -> Option<NodeId>,
) -> Option<SocketAddr> {
    for _ in 0..MOVES_MAX {
        let Some(id) = holder(address) else {
            return Some(address);
        };
        address = roster
            .former_address(id)
            .filter(|&former| former != address)?;
    }
    None
}

/// Pings a node. Unless the node is listed as live, the ping carries a suspicion, which makes a
/// running node refute at once.
fn ping(cx: &mut Context<'_>, contact: &Contact, standing: Standing) {
    let seq = cx.request(contact.id(), Purpose::Contact);
    let suspect = (!standing.is_present()).then_some(standing.life);
    cx.reply(
        contact,
        Class::Datagram,
        [Message::Ping(Ping::new(seq, suspect))],
    );
}
