//! Rejoining after a restart: asking stored members for readmission, with backoff.
//!
//! The node asks three members at a time. Those may all be down while others run. If it has stored no
//! more than 32 running members, it therefore asks them all at once when none has answered after 0.8 s.

use std::time::Duration;

use crate::context::output::Target;
use crate::context::{Context, Timer};
use crate::members::KnownPeer;
use crate::model::member::State;
use crate::model::name::Host;
use crate::model::sizes::REJOIN_CONTACTS_MAX;
use crate::model::time::Instant;
use crate::wire::message::{Contact, Intent};

/// Number of stored members asked per attempt.
const CONTACTS: usize = 3;
const BACKOFF_MIN: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Rejoin {
    /// Zero before the first attempt.
    backoff: Duration,
    /// When the attempt with [`REJOIN_CONTACTS_MAX`] members is due, until it has been made.
    widen_at: Option<Instant>,
    /// Whether the last attempt asked for the members that have host names by their names.
    has_looked_up: bool,
}

impl Rejoin {
    pub(super) fn on_timer(&mut self, cx: &mut Context<'_>) {
        let has_peers = cx.roster.present() > 1;
        // A cluster may restart in separate groups. Without autoheal nothing else merges them, so
        // the node keeps asking while unseen members are awaited.
        let awaits =
            || !cx.config.autoheal && cx.roster.unseen().any(|id| cx.roster.is_awaited(id));
        if (has_peers && !awaits()) || cx.local.is_leaving() {
            self.backoff = Duration::ZERO;
            return;
        }
        let running = cx.roster.unseen().filter(|&id| cx.roster.is_awaited(id));
        if self.backoff.is_zero() && running.count() <= REJOIN_CONTACTS_MAX {
            self.widen_at = Some(cx.now + cx.overload.stretch(cx.config.cold_timeout()));
        }
        let is_wide = self.widen_at.take_if(|at| *at <= cx.now).is_some() && !has_peers;
        let mut contacts = pick(cx, has_peers, is_wide, self.backoff.is_zero());
        if contacts.is_empty() {
            return;
        }
        contacts.retain(|contact| contact.address != cx.local.profile().address);
        let is_first = self.backoff.is_zero();
        self.has_looked_up = is_first || !self.has_looked_up;
        for contact in contacts {
            // Addresses get reassigned, so later attempts ask whichever node listens there. But only a dial by
            // name looks up a host that has moved, and the resolver may have been failing so far.
            let has_host_name = matches!(contact.name.host(), Host::Domain(_));
            let target = if is_first || (has_host_name && self.has_looked_up) {
                Target::Node(contact)
            } else {
                Target::Address(contact.address)
            };
            cx.request_join(target, Intent::Return);
        }
        self.backoff = (self.backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
        let next = cx.now + self.backoff.mul_f64(0.5 + cx.rng.f64());
        cx.timers
            .set(Timer::Rejoin, self.widen_at.map_or(next, |at| at.min(next)));
    }
}

/// Random stored nodes. Without autoheal, they are from the node's own side if there is any.
fn pick(cx: &mut Context<'_>, has_peers: bool, is_wide: bool, is_first: bool) -> Vec<Contact> {
    let (roster, autoheal) = (cx.roster, cx.config.autoheal);
    let fits = |entry: &&KnownPeer| {
        let was_live = entry.standing.state == State::Alive;
        autoheal || (was_live && (!has_peers || roster.is_unseen(entry.name.id())))
    };
    let mut stored: Vec<_> = roster.contactable().filter(fits).collect();
    if stored.is_empty() && !has_peers {
        stored.extend(roster.contactable());
    }
    let is_recent = |entry: &&KnownPeer| !roster.is_long_gone(entry.name.id(), cx.now);
    if is_first && stored.iter().any(is_recent) {
        stored.retain(is_recent);
    }
    cx.rng.shuffle(&mut stored);
    let was_running = |entry: &&KnownPeer| roster.is_awaited(entry.name.id());
    // Most are members that were running. One may be any node, because those may all be gone.
    let (count, running) = match is_wide {
        true => (REJOIN_CONTACTS_MAX, REJOIN_CONTACTS_MAX),
        false => (CONTACTS, CONTACTS - 1),
    };
    let running: Vec<_> = stored
        .extract_if(.., |it| was_running(it))
        .take(running)
        .collect();
    let picked = running.into_iter().chain(stored).take(count);
    picked.map(KnownPeer::contact).collect()
}
