//! A voter's side of elections: until when it backs each lease of its [`Ledger`].

use std::collections::BTreeMap;

use super::message::{from_millis, to_millis};
use super::{ELECTIONS_MAX, ElectionName, Handover, LEASE_MAX, Lease, Ledger, Refusal, Request};
use crate::message::Contact;
use crate::time::Instant;
use crate::voting::record::VoteRecord;

/// The most releases that are remembered. Forgetting one can only delay the next grant.
const RELEASES_MAX: usize = 4 * ELECTIONS_MAX;

#[derive(Debug, Default)]
pub(in crate::voting) struct Grantor {
    /// By campaign.
    expiries: BTreeMap<u64, Instant>,
    /// When the leases that the ledger may lack have all expired.
    complete_at: Option<Instant>,
    /// Consents that wait for the disk: the recipient and the serial number, by campaign.
    unsent: BTreeMap<u64, (Contact, u32)>,
    /// The highest granted token of each name that its holder has given up.
    released: BTreeMap<ElectionName, u64>,
    /// The ledger has changes that may be stored late.
    is_dirty: bool,
}

impl Grantor {
    /// Each stored lease may have been renewed just before the restart.
    pub(in crate::voting) fn new(now: Instant, ledger: &Ledger) -> Self {
        let leases = ledger.leases().iter();
        Self {
            expiries: leases.map(|it| (it.campaign, now + it.term())).collect(),
            complete_at: ledger.is_incomplete().then(|| now + LEASE_MAX),
            ..Self::default()
        }
    }

    pub(in crate::voting) fn deadline(&self) -> Option<Instant> {
        self.expiries
            .values()
            .copied()
            .chain(self.complete_at)
            .min()
    }

    pub(in crate::voting) fn released(&self, name: &ElectionName) -> u64 {
        self.released.get(name).copied().unwrap_or(0)
    }

    /// Decides on a request. Returns whether the record must be stored before the consent, which
    /// [`Self::take_consents`] then yields.
    pub(in crate::voting) fn on_request(
        &mut self,
        now: Instant,
        record: &mut VoteRecord,
        from: &Contact,
        request: &Request,
    ) -> Result<bool, Refusal> {
        let lease = &request.lease;
        self.note_released(record.ledger_mut(), &lease.name, request.released);
        self.expire(now, record.ledger_mut());
        if lease.token <= self.released(&lease.name) {
            return Err(Refusal::Token(self.released(&lease.name)));
        }
        let is_listed = record.ledger().leases().contains(lease);
        let is_new = record.consent(lease)?;
        self.is_dirty |= !is_listed && !is_new;
        self.extend(lease.campaign, now + lease.term());
        let (_, serial) = (self.unsent.entry(lease.campaign)).or_insert((from.clone(), 0));
        *serial = request.serial.max(*serial);
        Ok(is_new)
    }

    pub(in crate::voting) fn on_release(&mut self, ledger: &mut Ledger, lease: &Lease) {
        self.is_dirty |= ledger.remove(|other| lease.supersedes(other));
        if lease.granted {
            self.note_released(ledger, &lease.name, lease.token);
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
        let has_expired = |lease: &Lease| {
            self.expiries
                .get(&lease.campaign)
                .is_none_or(|&at| at <= now)
        };
        self.is_dirty |= ledger.remove(has_expired);
        let is_backed = |campaign: u64| ledger.leases().iter().any(|it| it.campaign == campaign);
        self.expiries.retain(|&campaign, _| is_backed(campaign));
        self.unsent.retain(|&campaign, _| is_backed(campaign));
        if self.complete_at.take_if(|at| *at <= now).is_some() {
            ledger.set_incomplete(false);
            self.is_dirty = true;
        }
    }

    pub(in crate::voting) fn handover(&self, now: Instant, ledger: &Ledger) -> Handover {
        let remaining = |at: Option<&Instant>| at.map_or(0, |at| to_millis(at.since(now)));
        let with_time = |it: &Lease| (it.clone(), remaining(self.expiries.get(&it.campaign)));
        Handover {
            leases: ledger.leases().iter().map(with_time).collect(),
            unknown_ms: remaining(self.complete_at.as_ref()),
        }
    }

    /// Also backs the leases of another node, for the time that they had left there.
    pub(in crate::voting) fn inherit(
        &mut self,
        now: Instant,
        ledger: &mut Ledger,
        from: &Handover,
    ) {
        for (lease, remaining) in &from.leases {
            if lease.token > self.released(&lease.name) {
                self.extend(lease.campaign, now + from_millis(*remaining));
                ledger.inherit(lease.clone());
            }
        }
        if from.unknown_ms > 0 {
            let at = now + from_millis(from.unknown_ms);
            self.complete_at = self.complete_at.max(Some(at));
            ledger.set_incomplete(true);
        }
    }

    fn extend(&mut self, campaign: u64, until: Instant) {
        let expiry = self.expiries.entry(campaign).or_default();
        *expiry = until.max(*expiry);
    }

    /// The consents given since the last call, by campaign.
    pub(in crate::voting) fn take_consents(&mut self) -> BTreeMap<u64, (Contact, u32)> {
        std::mem::take(&mut self.unsent)
    }

    /// Whether the ledger has changed in a way that needed no write at once.
    pub(in crate::voting) fn take_dirty(&mut self) -> bool {
        std::mem::take(&mut self.is_dirty)
    }
}
