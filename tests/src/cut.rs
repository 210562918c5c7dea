//! Sets of failed links between hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;

/// A range of host numbers.
pub type Hosts = RangeInclusive<u8>;

/// The directed links that drop all packets, as pairs of sender and receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    pairs: BTreeSet<(u8, u8)>,
}

impl Cut {
    /// A partition into these sides.
    pub fn sides(sides: &[Hosts]) -> Self {
        let mut cut = Self::default();
        for (n, one) in sides.iter().enumerate() {
            for other in &sides[n + 1..] {
                cut = cut.and(&Self::between(one, other));
            }
        }
        cut
    }

    /// Drops the packets from `from` to `to`, but not those in the other direction.
    pub fn one_way(from: &Hosts, to: &Hosts) -> Self {
        let pairs = from.clone().flat_map(|a| to.clone().map(move |b| (a, b)));
        Self {
            pairs: pairs.filter(|(a, b)| a != b).collect(),
        }
    }

    /// Drops the packets between two groups in both directions.
    pub fn between(one: &Hosts, other: &Hosts) -> Self {
        Self::one_way(one, other).and(&Self::one_way(other, one))
    }

    /// The union of two sets of links.
    pub fn and(mut self, other: &Self) -> Self {
        self.pairs.extend(&other.pairs);
        self
    }

    pub(crate) fn pairs(&self) -> impl Iterator<Item = (u8, u8)> {
        self.pairs.iter().copied()
    }
}

impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut targets: BTreeMap<u8, Vec<u8>> = BTreeMap::new();
        for (from, to) in self.pairs() {
            targets.entry(from).or_default().push(to);
        }
        for (place, (from, to)) in targets.iter().enumerate() {
            let comma = if place == 0 { "" } else { ", " };
            write!(f, "{comma}{from}→{to:?}")?;
        }
        Ok(())
    }
}
