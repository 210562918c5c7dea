//! The voter set, its version, and which subsets of it are quorums.

use std::cmp::{Ordering, Reverse};
use std::ops::Range;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::model::config::{Config, QuorumRule, QuorumTie, SplitBrain};
use crate::model::identity::Identity;
use crate::model::member::{Instance, Life, Profile};
use crate::model::name::{NodeId, NodeName};
pub use crate::model::sizes::VOTERS_MAX;
use crate::model::time::Instant;

/// The number of fencing tokens that one voter set can give for a name.
pub(super) const TOKENS_PER_SET: u64 = 1_000_000;
/// The latest clock reading that is used for tokens, in the year 2128. A wrong clock can therefore
/// use up at most 56% of the tokens below 2⁵³.
pub(super) const CLOCK_SECONDS_MAX: u64 = 5_000_000_000;

/// A member, as it was when it was voted in.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Voter {
    pub(super) name: NodeName,
    pub(super) life: Life,
    /// Orders voters by age. Refutations and tag changes do not affect it.
    pub(super) instance: Instance,
}

/// Identifies a voter set. Nodes adopt the greatest version they hear of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Version {
    /// Raised when voting is suspended for data without a voter set. A stored proposal may also raise it.
    pub(super) generation: u32,
    /// When the first set of this history was formed. `None`: the node has no set.
    pub(super) founded: Option<Instance>,
    /// Rises with each vote in this history, by one unless the vote also raises the tokens. It is 0
    /// for a node that started alone.
    pub(super) epoch: u64,
    /// Separates two sets of one epoch, which only `force-leave` can produce.
    digest: u64,
}

/// The members that quorum is counted against.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct VoterSet {
    pub(super) version: Version,
    /// Whether quorums follow `keep-oldest`. It is voted on like the voters, because the quorums of
    /// that policy need not intersect majorities.
    pub(super) keep_oldest: bool,
    /// Sorted by id. A voter's index is its seat.
    #[serde(deserialize_with = "well_formed")]
    pub(super) voters: Vec<Voter>,
}

/// A subset of one voter set, by seat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Seats(u128);

impl Voter {
    pub(super) fn of(profile: &Profile) -> Self {
        Self {
            name: profile.name.clone(),
            life: profile.life,
            instance: profile.instance,
        }
    }

    pub(super) fn id(&self) -> NodeId {
        self.name.id()
    }

    /// Whether these can be the voters of a set.
    pub(super) fn are_well_formed(voters: &[Self]) -> bool {
        (1..=VOTERS_MAX).contains(&voters.len()) && voters.is_sorted_by(|a, b| a.id() < b.id())
    }

    /// Sort key: the oldest voter comes first.
    pub(super) fn seniority(&self) -> (u64, NodeId) {
        (self.instance.started_ms(), self.id())
    }
}

impl Version {
    /// The version of a node that has no set.
    pub(super) fn none(generation: u32) -> Self {
        Self {
            generation,
            ..Self::default()
        }
    }

    /// The same version, with `now` as its founding time unless a vote has already started its
    /// history. Time spent running alone therefore does not make a history older.
    pub(super) fn found(self, now: Instant, random: u64) -> Self {
        let now_ms = (now.as_micros() / 1000).min(CLOCK_SECONDS_MAX * 1000);
        let founded = self
            .founded
            .filter(|_| self.epoch > 0)
            .or(Some(Instance::new(now_ms, random)));
        Self { founded, ..self }
    }

    pub(super) fn next(self) -> Self {
        Self {
            epoch: self.epoch.saturating_add(1),
            ..self
        }
    }

    /// The earliest version, starting at this one, whose tokens all exceed `floor`. The range is
    /// raised by skipping epochs, because every node derives it from the version.
    pub(super) fn above(self, floor: u64) -> Self {
        let missing = floor.saturating_sub(self.tokens().start - 1);
        Self {
            epoch: self.epoch.saturating_add(missing.div_ceil(TOKENS_PER_SET)),
            ..self
        }
    }

    pub(super) fn identity(self) -> Option<Identity> {
        self.founded.filter(|_| self.epoch > 0).map(Identity)
    }

    /// The range of fencing tokens that no earlier set can have reached. It starts from the founding
    /// time in microseconds, and stays below 2⁵³, which JSON numbers hold exactly. The set also gives
    /// the lower tokens that earlier sets are known not to have reached.
    pub(super) fn tokens(self) -> Range<u64> {
        let founded = self.founded.map_or(0, |it| it.started_ms() / 1000);
        let first = founded
            .saturating_add(self.epoch)
            .saturating_mul(TOKENS_PER_SET);
        first.saturating_add(1)..first.saturating_add(TOKENS_PER_SET)
    }
}

/// A voted set wins over that of a lone node, and an older history over a younger one.
impl Ord for Version {
    fn cmp(&self, other: &Self) -> Ordering {
        let key = |v: &Self| {
            (
                v.generation,
                v.epoch > 0,
                v.founded.map(Reverse),
                v.epoch,
                v.digest,
            )
        };
        key(self).cmp(&key(other))
    }
}

impl PartialOrd for Version {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl VoterSet {
    pub(super) fn new(version: Version, keep_oldest: bool, mut voters: Vec<Voter>) -> Self {
        voters.sort_unstable_by_key(Voter::id);
        let bytes = postcard::to_vec(&(keep_oldest, &voters)).expect("a Vec takes every byte");
        let version = Version {
            digest: xxh3_64(&bytes),
            ..version
        };
        Self {
            version,
            keep_oldest,
            voters,
        }
    }

    pub(super) fn seat(&self, id: NodeId) -> Option<usize> {
        self.voters.binary_search_by_key(&id, Voter::id).ok()
    }

    pub(super) fn voter(&self, id: NodeId) -> Option<&Voter> {
        self.seat(id).map(|seat| &self.voters[seat])
    }

    /// The seats of the voters that match.
    pub(super) fn seats(&self, matches: impl Fn(&Voter) -> bool) -> Seats {
        let mut seats = Seats::default();
        for (seat, voter) in self.voters.iter().enumerate() {
            seats.set(seat, matches(voter));
        }
        seats
    }

    pub(super) fn seated(&self, seats: Seats) -> impl Iterator<Item = &Voter> {
        let all = self.voters.iter().enumerate();
        all.filter_map(move |(seat, voter)| seats.contains(seat).then_some(voter))
    }

    /// Whether `side` is a quorum of `base`, which holds the voters that no operator has removed.
    pub(super) fn is_quorum(&self, side: Seats, base: Seats, tie: QuorumTie) -> bool {
        match self.keep_oldest {
            true => self.wins_by_age(side, base),
            false => self.is_majority(side, base, tie),
        }
    }

    /// The quorums of `keep-oldest`: the oldest voter with any other voter, or all voters except
    /// the oldest.
    pub(super) fn wins_by_age(&self, side: Seats, base: Seats) -> bool {
        match (side.and(base).len(), base.len()) {
            (here, all) if here == all => true,
            (_, ..=2) => self.has_oldest(side, base),
            // The side without the oldest must hold all other voters, even removed ones. A removed
            // voter may still run beside the oldest, and the two would be a quorum.
            (here, _) => {
                here + 1 == self.voters.len() || (here >= 2 && self.has_oldest(side, base))
            }
        }
    }

    /// Whether `side` is more than half of `base`, or wins the tie. Nodes may differ in `tie`.
    pub(super) fn is_majority(&self, side: Seats, base: Seats, tie: QuorumTie) -> bool {
        match (side.and(base).len() * 2).cmp(&base.len()) {
            Ordering::Greater => true,
            Ordering::Equal if base.len() == 0 => true,
            Ordering::Equal => tie == QuorumTie::Oldest && self.has_oldest(side, base),
            Ordering::Less => false,
        }
    }

    /// Whether `side` could lose quorum through so few failures that no node would see several of
    /// them. That is so once a third of the voters are missing, or the oldest under `keep-oldest`.
    pub(super) fn is_near_loss(&self, side: Seats, base: Seats) -> bool {
        side.and(base).len() * 3 <= base.len() * 2
            || (self.keep_oldest && !self.has_oldest(side, base))
    }

    /// Whether `side` has quorum and stays up under the configured rule and policy.
    pub(super) fn serves(&self, side: Seats, config: &Config) -> bool {
        let (all, tie) = (self.all(), config.quorum_tie);
        self.is_quorum(side, all, tie)
            && (config.quorum != QuorumRule::Majority || self.is_majority(side, all, tie))
            && (config.split_brain != SplitBrain::DownAll || all.without(side).len() <= 1)
    }

    /// How many voters `side` can lose and still serve. Assumes the worst order, which is oldest
    /// first. `None` if `side` does not serve.
    pub(super) fn margin(&self, mut side: Seats, config: &Config) -> Option<usize> {
        let mut seats: Vec<_> = (0..self.voters.len()).collect();
        seats.retain(|&seat| side.contains(seat));
        seats.sort_by_cached_key(|&seat| self.voters[seat].seniority());
        let serves = self.serves(side, config);
        let survived = seats.into_iter().take_while(|&seat| {
            side.set(seat, false);
            self.serves(side, config)
        });
        serves.then(|| survived.count())
    }

    pub(super) fn all(&self) -> Seats {
        Seats((1 << self.voters.len()) - 1)
    }

    fn has_oldest(&self, side: Seats, base: Seats) -> bool {
        let oldest = |seats| self.seated(seats).map(Voter::seniority).min();
        oldest(side.and(base)) == oldest(base)
    }
}

impl Seats {
    pub(super) fn set(&mut self, seat: usize, taken: bool) {
        self.0 = self.0 & !(1 << seat) | u128::from(taken) << seat;
    }

    pub(super) fn contains(self, seat: usize) -> bool {
        self.0 >> seat & 1 == 1
    }

    pub(super) fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(super) fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub(super) fn len(self) -> usize {
        self.0.count_ones() as usize
    }
}

fn well_formed<'de, D: serde::Deserializer<'de>>(input: D) -> Result<Vec<Voter>, D::Error> {
    let voters = Vec::<Voter>::deserialize(input)?;
    if Voter::are_well_formed(&voters) {
        return Ok(voters);
    }
    Err(serde::de::Error::custom(format_args!(
        "expected 1 to {VOTERS_MAX} distinct voters, sorted by id"
    )))
}
