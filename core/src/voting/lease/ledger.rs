//! What a voter stores about leases, and the rule by which it consents. Time is kept by `grantor`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{DERIVED_FLOOR_MAX, ELECTIONS_MAX, Earlier, ElectionName, Lease, Refusal};
use crate::model::name::NodeName;

/// Maximum number of names whose tokens are remembered. A new voter set starts with none.
const NAMES_MAX: usize = 4 * ELECTIONS_MAX;

/// The token of a lease from another history. Any granted lease supersedes such a lease, but a
/// claim does not.
const FOREIGN_TOKEN: u64 = 1;

/// Part of the [`VoteRecord`](crate::voting::VoteRecord). Records of 0.1.2 have only the first three fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::voting) struct Ledger {
    /// The highest token consented to under the current voter set. `None` if that is unknown.
    tokens: Option<BTreeMap<ElectionName, u64>>,
    /// At most one lease per campaign. A name has several leases only if voters that backed
    /// different claims handed them over.
    leases: Vec<Lease>,
    /// Whether there may be leases that are not listed.
    incomplete: bool,
    /// Whether there were leases under an earlier voter set.
    #[serde(default, skip_serializing_if = "is_default")]
    used: bool,
    /// When the voter set was first known to be in use, in seconds on this node's clock.
    #[serde(default, skip_serializing_if = "is_default")]
    dated: Option<u64>,
    /// A bound on the tokens of the histories that the node was in before.
    #[serde(default, skip_serializing_if = "is_default")]
    floor: u64,
    /// `None` if only the start of the set's range bounds the earlier tokens, as in a record from
    /// before 0.1.4.
    #[serde(default, skip_serializing_if = "is_default")]
    earlier: Option<Earlier>,
    /// Whether the node has had quorum in this voter set, so that `dated` is final.
    #[serde(default, skip_serializing_if = "is_default")]
    is_dated: bool,
}

impl Ledger {
    pub(in crate::voting) fn new() -> Self {
        Self {
            tokens: Some(BTreeMap::new()),
            ..Self::default()
        }
    }

    /// The ledger to assume for a record written by version 0.1.1. That version stores no ledger, and
    /// may have erased an earlier one.
    pub(in crate::voting) fn unknown() -> Self {
        Self {
            incomplete: true,
            ..Self::default()
        }
    }

    pub(in crate::voting) fn is_unknown(&self) -> bool {
        *self == Self::unknown()
    }

    pub(in crate::voting) fn leases(&self) -> &[Lease] {
        &self.leases
    }

    pub(in crate::voting) fn is_incomplete(&self) -> bool {
        self.incomplete
    }

    pub(in crate::voting) fn has_tokens(&self) -> bool {
        self.tokens.as_ref().is_some_and(|it| !it.is_empty())
    }

    /// Whether this node has ever known of an election.
    pub(in crate::voting) fn is_used(&self) -> bool {
        self.used || self.has_tokens() || !self.leases.is_empty()
    }

    pub(in crate::voting) fn dated(&self) -> Option<u64> {
        self.dated
    }

    /// Dates the voter set, unless it has an earlier date.
    pub(in crate::voting) fn date(&mut self, seconds: Option<u64>) {
        self.dated = self.dated.into_iter().chain(seconds).min();
    }

    pub(in crate::voting) fn is_dated(&self) -> bool {
        self.is_dated
    }

    pub(in crate::voting) fn fix_date(&mut self) {
        self.is_dated = true;
    }

    /// `range` is that of the current voter set.
    pub(in crate::voting) fn earlier(&self, range: &Range<u64>) -> Earlier {
        let bound = range.start - 1;
        Earlier {
            floor: self.earlier.map_or(bound, |it| it.floor.min(bound)),
            last: self
                .earlier
                .map_or(bound, |it| it.last.max(it.floor).min(bound)),
        }
    }

    pub(in crate::voting) fn set_earlier(&mut self, earlier: Option<Earlier>) {
        self.earlier = earlier;
    }

    /// The highest token consented to under the current voter set, for any name.
    pub(in crate::voting) fn highest_token(&self) -> Option<u64> {
        Some(self.tokens.as_ref()?.values().copied().max().unwrap_or(0))
    }

    pub(in crate::voting) fn floor(&self) -> u64 {
        self.floor
    }

    pub(in crate::voting) fn raise_floor(&mut self, floor: u64) {
        self.floor = self.floor.max(floor.min(DERIVED_FLOOR_MAX));
    }

    pub(in crate::voting) fn last_token(&self, name: &ElectionName) -> u64 {
        let token = self.tokens.as_ref().and_then(|tokens| tokens.get(name));
        token.copied().unwrap_or(0)
    }

    /// Backs a claim or a renewal. `range` is that of the current voter set. A claim is refused
    /// unless its token and that whole range exceed `floor`. Returns whether the ledger must be stored
    /// before the consent is sent.
    pub(in crate::voting) fn consent(
        &mut self,
        lease: &Lease,
        range: Range<u64>,
        floor: u64,
    ) -> Result<bool, Refusal> {
        let on_name = || self.leases.iter().filter(|it| it.name == lease.name);
        if self.incomplete || !on_name().all(|other| lease.supersedes(other)) {
            return Err(Refusal::Held);
        }
        let known = on_name().find(|it| (it.campaign, it.token) == (lease.campaign, lease.token));
        let granted = known.is_some_and(|it| it.granted);
        // An inherited claim is already listed, but counts as new until this voter stores its token.
        let is_new =
            known.is_none() || (!lease.granted && self.last_token(&lease.name) < lease.token);
        if is_new && !lease.granted {
            let floor = floor.max(self.floor);
            if floor >= range.start {
                return Err(Refusal::Floor(floor));
            }
            let used = floor.max(self.earlier(&range).last);
            self.take_token(lease, used, range.end)?;
        }
        self.remove(|other| other.name == lease.name);
        self.inherit(Lease {
            granted: granted || lease.granted,
            ..lease.clone()
        });
        Ok(is_new)
    }

    fn take_token(&mut self, claim: &Lease, used: u64, end: u64) -> Result<(), Refusal> {
        let last = self.last_token(&claim.name);
        let mut names: BTreeSet<_> = self.leases.iter().map(|it| &it.name).collect();
        names.insert(&claim.name);
        match &mut self.tokens {
            _ if names.len() > ELECTIONS_MAX => Err(Refusal::Full),
            _ if claim.token <= last.max(used) => Err(Refusal::Token(last.max(used))),
            Some(tokens) if claim.token < end && (last > 0 || tokens.len() < NAMES_MAX) => {
                tokens.insert(claim.name.clone(), claim.token);
                Ok(())
            }
            _ => Err(Refusal::Exhausted),
        }
    }

    /// Backs a lease that another node backed.
    pub(in crate::voting) fn inherit(&mut self, lease: Lease) {
        let position = self
            .leases
            .binary_search_by_key(&lease.campaign, |it| it.campaign);
        let progress = |lease: &Lease| (lease.token, lease.granted);
        match position {
            Ok(index) if progress(&self.leases[index]) >= progress(&lease) => {}
            Ok(index) => self.leases[index] = lease,
            Err(index) => self.leases.insert(index, lease),
        }
    }

    /// Backs a granted lease that another voter passed on, in place of those that it supersedes.
    pub(in crate::voting) fn take_relayed(&mut self, lease: &Lease) {
        self.remove(|other| other.campaign != lease.campaign && lease.supersedes(other));
        self.inherit(lease.clone());
    }

    /// Stops backing the leases that match. Returns whether there were any.
    pub(in crate::voting) fn remove(&mut self, matches: impl Fn(&Lease) -> bool) -> bool {
        let before = self.leases.len();
        self.leases.retain(|lease| !matches(lease));
        self.leases.len() < before
    }

    pub(super) fn set_incomplete(&mut self, incomplete: bool) {
        self.incomplete = incomplete;
    }

    /// The voter set was replaced by one with a higher range of tokens.
    pub(in crate::voting) fn forget_tokens(&mut self) {
        self.used = self.is_used();
        (self.dated, self.is_dated, self.earlier) = Default::default();
        self.tokens = Some(BTreeMap::new());
    }

    /// A new ledger that keeps only this ledger's floor and the leases of `holder`.
    pub(in crate::voting) fn held_by(&self, holder: &NodeName) -> Self {
        let leases = self.leases.iter().filter(|it| it.holder == *holder);
        Self {
            leases: leases.cloned().collect(),
            floor: self.floor,
            ..Self::new()
        }
    }

    /// Marks the leases as belonging to another history. They still block claims, but not the
    /// renewals of a current holder.
    pub(in crate::voting) fn demote_leases(&mut self) {
        self.incomplete = false;
        for lease in &mut self.leases {
            (lease.token, lease.granted) = (FOREIGN_TOKEN, false);
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
