//! The seeds whose hosts are not known.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use convoke_discovery::{SEEDS_MAX, Seed};
use tracing::{info, warn};

use crate::peer::ResolveError;

/// The seeds whose hosts are not known, with the reason: [`SEEDS_MAX`] at the most, of more
/// nothing is told. Those that the source lists no longer are forgotten.
/// It is locked for one look-up at a time, and only by discovery.
#[derive(Debug, Default)]
pub(super) struct Unresolved(Mutex<BTreeMap<Seed, String>>);

impl Unresolved {
    /// Takes the outcome of a proposal, and logs it where it is news.
    pub(super) fn take(&self, seed: &Seed, outcome: Result<(), ResolveError>) {
        match outcome {
            Ok(()) => {
                if self.reasons().remove(seed).is_some() {
                    info!(%seed, "seed resolves again");
                }
            }
            Err(error) => {
                let (reason, mut reasons) = (error.to_string(), self.reasons());
                if reasons.len() >= SEEDS_MAX && !reasons.contains_key(seed) {
                    return;
                }
                let before = reasons.insert(seed.clone(), reason);
                drop(reasons);
                if before.is_none() {
                    warn!(%seed, %error, "skipping seed until it resolves");
                }
            }
        }
    }

    pub(super) fn all(&self) -> Vec<(Seed, String)> {
        self.reasons().clone().into_iter().collect()
    }

    /// Forgets the seeds that are none any more.
    pub(super) fn keep(&self, seeds: &[Seed]) {
        let seeds: BTreeSet<&Seed> = seeds.iter().collect();
        self.reasons().retain(|seed, _| seeds.contains(seed));
    }

    fn reasons(&self) -> MutexGuard<'_, BTreeMap<Seed, String>> {
        // Each change is a single call: a panic elsewhere leaves the map whole.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seed(n: usize) -> Seed {
        format!("a@h{n}.invalid").parse().unwrap()
    }

    fn lost(n: usize) -> ResolveError {
        ResolveError::Host {
            name: format!("a@h{n}.invalid").parse().unwrap(),
            cause: String::new(),
        }
    }

    #[test]
    fn there_is_room_for_a_pass_and_what_is_listed_no_longer_makes_some() {
        let unresolved = Unresolved::default();
        for n in 0..2 * SEEDS_MAX {
            unresolved.take(&seed(n), Err(lost(n)));
        }
        assert_eq!(unresolved.reasons().len(), SEEDS_MAX);
        unresolved.keep(&[seed(0), seed(2 * SEEDS_MAX)]);
        assert_eq!(unresolved.reasons().len(), 1);
        let late = seed(2 * SEEDS_MAX);
        unresolved.take(&late, Err(lost(1)));
        assert!(unresolved.reasons().contains_key(&late));
        unresolved.take(&late, Ok(()));
        assert_eq!(unresolved.all(), [(seed(0), lost(0).to_string())]);
    }
}
