//! A voter's side of elections: until when it backs each lease of its [`Ledger`].
//!
//! A voter refuses the holder while it backs a rival's claim with a higher token. It remembers released
//! claims, so that a late request or a vote revives none. A dead candidate releases nothing, so its
//! claim stays for one lease.

use std::collections::BTreeMap;

use super::message::{from_millis, to_millis};
use super::{
    ELECTIONS_MAX, ElectionName, Handover, LEASE_MAX, Lease, LeaseMessage, Ledger, Refusal, Request,
};
use crate::model::time::Instant;
use crate::voting::message::outbox::Outbox;
use crate::voting::paxos::record::VoteRecord;
use crate::wire::message::Contact;

/// Maximum number of releases that are remembered. Forgetting one can only delay the next grant.
const RELEASES_MAX: usize = 4 * ELECTIONS_MAX;

#[derive(Debug, Default)]
pub(in crate::voting) struct Grantor {
    /// Keyed by campaign id.
    backings: BTreeMap<u64, Backing>,
    /// When an incomplete ledger becomes complete, because any lease missing from it has expired.
    complete_at: Option<Instant>,
    /// For each name, the highest token that was granted and then released.
    released: BTreeMap<ElectionName, u64>,
    /// For each campaign, the highest token that it has given up. A late request or handover may
    /// still list that token.
    withdrawn: BTreeMap<u64, u64>,
    /// A claim's token must exceed this: see [`super::floor`].
    floor: u64,
    /// The ledger has changes that can wait for a later write.
    is_dirty: bool,
}

#[derive(Debug, Default)]
struct Backing {
    until: Instant,
    /// The first revision of the record that lists the lease, once one does.
    revision: Option<u64>,
    /// A consent that waits for that revision.
    unsent: Option<Unsent>,
}

#[derive(Debug)]
struct Unsent {
    to: Contact,
    serial: u32,
    is_provisional: bool,
}

impl Grantor {
    /// Backs each stored lease for a full term, because it may have been renewed just before the restart.
    pub(in crate::voting) fn new(now: Instant, ledger: &Ledger, floor: u64) -> Self {
        let mut grantor = Self {
            complete_at: ledger.is_incomplete().then(|| now + LEASE_MAX),
            floor,
            ..Self::default()
        };
        for lease in ledger.leases() {
            grantor.extend(lease.campaign, now + lease.term()).revision = Some(0);
        }
        grantor
    }

    /// Assumes that no history was lost.
    #[cfg(feature = "sim")]
    pub(in crate::voting) fn forget_floor(&mut self) {
        self.floor = 0;
    }

    pub(in crate::voting) fn floor(&self) -> u64 {
        self.floor
    }

    pub(in crate::voting) fn deadline(&self) -> Option<Instant> {
        self.backings
            .values()
            .map(|it| it.until)
            .chain(self.complete_at)
            .min()
    }

    pub(in crate::voting) fn released(&self, name: &ElectionName) -> u64 {
        self.released.get(name).copied().unwrap_or(0)
    }

    /// The highest token that is known to have ended, for this lease's name or for its campaign.
    fn ended(&self, lease: &Lease) -> u64 {
        let withdrawn = self.withdrawn.get(&lease.campaign).copied();
        self.released(&lease.name).max(withdrawn.unwrap_or(0))
    }

    /// Decides on a request. [`Self::take_consents`] yields a consent once it is stored.
    pub(in crate::voting) fn on_request(
        &mut self,
        now: Instant,
        (record, outbox): (&mut VoteRecord, &mut Outbox),
        from: &Contact,
        request: &Request,
        is_provisional: bool,
    ) -> Result<(), Refusal> {
        let lease = &request.lease;
        self.note_released(record.ledger_mut(), &lease.name, request.released);
        self.expire(now, record.ledger_mut());
        if lease.token <= self.ended(lease) {
            return Err(Refusal::Token(self.ended(lease)));
        }
        let is_listed = record.ledger().leases().contains(lease);
        let is_new = record.consent(lease, self.floor)?;
        self.is_dirty |= !is_listed && !is_new;
        let backing = self.extend(lease.campaign, now + lease.term());
        if is_new || backing.revision.is_none() {
            backing.revision = Some(outbox.on_record_changed());
        }
        if (backing.unsent.as_ref()).is_none_or(|it| it.serial < request.serial) {
            backing.unsent = Some(Unsent {
                to: from.clone(),
                serial: request.serial,
                is_provisional,
            });
        }
        Ok(())
    }

    pub(in crate::voting) fn on_release(&mut self, ledger: &mut Ledger, lease: &Lease) {
        self.is_dirty |= ledger.remove(|other| lease.supersedes(other));
        if lease.granted {
            self.note_released(ledger, &lease.name, lease.token);
            return;
        }
        if self.withdrawn.len() == RELEASES_MAX {
            self.withdrawn.clear();
        }
        let token = self.withdrawn.entry(lease.campaign).or_default();
        *token = lease.token.max(*token);
    }

    /// Backs a lease whose renewal another voter has passed on.
    pub(in crate::voting) fn on_relay(
        &mut self,
        now: Instant,
        ledger: &mut Ledger,
        lease: &Lease,
        remaining_ms: u32,
    ) {
        if self.back(ledger, lease, now + from_millis(remaining_ms)) {
            ledger.take_relayed(lease);
        }
    }

    fn note_released(&mut self, ledger: &mut Ledger, name: &ElectionName, token: u64) {
        if token > self.released(name) {
            if self.released.len() == RELEASES_MAX {
                self.released.clear();
            }
            self.released.insert(name.clone(), token);
            self.is_dirty |= ledger.remove(|lease| lease.name == *name && lease.token <= token);
        }
    }

    /// Stops backing the leases whose time has passed.
    pub(in crate::voting) fn expire(&mut self, now: Instant, ledger: &mut Ledger) {
        let has_expired = |lease: &Lease| self.until(lease).is_none_or(|at| at <= now);
        let has_changed = ledger.remove(has_expired);
        self.is_dirty |= has_changed;
        let is_backed = |campaign: u64| ledger.leases().iter().any(|it| it.campaign == campaign);
        self.backings.retain(|&campaign, _| is_backed(campaign));
        if self.complete_at.take_if(|at| *at <= now).is_some() {
            ledger.set_incomplete(false);
            self.is_dirty = true;
        }
    }

    pub(in crate::voting) fn handover(&self, now: Instant, ledger: &Ledger) -> Handover {
        let remaining = |at: Option<Instant>| at.map_or(0, |at| to_millis(at.since(now)));
        let with_time = |it: &Lease| (it.clone(), remaining(self.until(it)));
        Handover {
            leases: ledger.leases().iter().map(with_time).collect(),
            unknown_ms: remaining(self.complete_at),
            earlier: None,
        }
    }

    /// Adds the leases that another node backs, each for the time that it had left on that node.
    pub(in crate::voting) fn inherit(
        &mut self,
        now: Instant,
        ledger: &mut Ledger,
        from: &Handover,
    ) {
        for (lease, remaining) in &from.leases {
            if self.back(ledger, lease, now + from_millis(*remaining)) {
                ledger.inherit(lease.clone());
            }
        }
        if from.unknown_ms > 0 {
            let at = now + from_millis(from.unknown_ms);
            self.complete_at = self.complete_at.max(Some(at));
            ledger.set_incomplete(true);
        }
    }

    /// Backs a lease until `until`, before it is added to the ledger. Returns false if the lease is
    /// known to have ended.
    fn back(&mut self, ledger: &Ledger, lease: &Lease, until: Instant) -> bool {
        if lease.token <= self.ended(lease) {
            return false;
        }
        let backing = self.extend(lease.campaign, until);
        let is_listed = |it: &Lease| it.campaign == lease.campaign && it.token >= lease.token;
        if !ledger.leases().iter().any(is_listed) {
            backing.revision = None;
        }
        true
    }

    /// Starts a write if an inherited lease is not part of any write yet.
    pub(in crate::voting) fn store_inherited(&mut self, outbox: &mut Outbox) {
        if self.backings.values().any(|it| it.revision.is_none()) {
            self.on_listed(outbox.on_record_changed());
        }
    }

    pub(in crate::voting) fn is_stored(&self, outbox: &Outbox) -> bool {
        self.backings.values().all(|it| it.is_stored(outbox))
    }

    fn on_listed(&mut self, revision: u64) {
        for backing in self.backings.values_mut() {
            backing.revision.get_or_insert(revision);
        }
    }

    fn until(&self, lease: &Lease) -> Option<Instant> {
        self.backings.get(&lease.campaign).map(|it| it.until)
    }

    fn extend(&mut self, campaign: u64, until: Instant) -> &mut Backing {
        let backing = self.backings.entry(campaign).or_default();
        backing.until = until.max(backing.until);
        backing
    }

    /// The record has a new voter set, and lists every lease as of `revision`. A lease that was
    /// stored under the previous set is still backed after a restart, so its renewals need not wait
    /// for that revision.
    pub(in crate::voting) fn on_set_changed(&mut self, revision: u64) {
        self.on_listed(revision);
        for backing in self.backings.values_mut() {
            backing.unsent = None;
        }
    }

    pub(in crate::voting) fn on_history_changed(&mut self, ledger: &mut Ledger) {
        ledger.demote_leases();
        (self.complete_at, self.released, self.withdrawn) = Default::default();
    }

    /// The consents that have reached the disk since the last call, with their recipients.
    pub(in crate::voting) fn take_consents(
        &mut self,
        record: &VoteRecord,
        outbox: &Outbox,
    ) -> Vec<(Contact, LeaseMessage)> {
        let consents = self.backings.iter_mut().filter_map(|(&campaign, backing)| {
            let is_stored = backing.is_stored(outbox);
            let unsent = backing.unsent.take_if(|_| is_stored)?;
            let consent = match unsent.is_provisional {
                true => LeaseMessage::Provisional {
                    campaign,
                    serial: unsent.serial,
                    since: record.since(),
                    successor: record.accepted().map(|it| it.set.version),
                },
                false => LeaseMessage::Answer {
                    campaign,
                    serial: unsent.serial,
                    refusal: None,
                },
            };
            Some((unsent.to, consent))
        });
        consents.collect()
    }

    /// Whether the ledger has changes whose write was deferred. Clears the flag.
    pub(in crate::voting) fn take_dirty(&mut self) -> bool {
        std::mem::take(&mut self.is_dirty)
    }
}

impl Backing {
    fn is_stored(&self, outbox: &Outbox) -> bool {
        self.revision.is_some_and(|it| outbox.is_stored(it))
    }
}
