//! The moves between clusters that the engine has reported.
//!
//! A move must reach the services together with the members of the new cluster, so it travels in the view.
//! A reader may skip views, so each view sums up all moves since the process started.

use convoke_core::output::Keys;

/// Every [`Output::Moved`](convoke_core::Output::Moved) of this process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Moves {
    count: u32,
    pub(crate) entries: Entries,
}

/// How often this process has entered a cluster, by what became of its keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Entries {
    demoted: u32,
    pub(crate) replaced: u32,
}

impl Moves {
    pub(super) fn record(&mut self, keys: Keys) {
        self.count += 1;
        self.entries.count(keys);
    }

    /// What to do with the keys to follow all moves after `earlier`. `None` if the node has not moved.
    pub(crate) fn since(self, earlier: Self) -> Option<Keys> {
        if self.count == earlier.count {
            None
        } else if self.entries.replaced != earlier.entries.replaced {
            // A replacement leaves nothing to demote, whichever came first.
            Some(Keys::Replaced)
        } else if self.entries.demoted != earlier.entries.demoted {
            Some(Keys::Demoted)
        } else {
            Some(Keys::Kept)
        }
    }
}

impl Entries {
    pub(crate) fn count(&mut self, keys: Keys) {
        self.demoted += u32::from(keys == Keys::Demoted);
        self.replaced += u32::from(keys == Keys::Replaced);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_that_skips_views_gets_the_strongest_effect_of_the_moves_that_it_missed() {
        let effects = [Keys::Kept, Keys::Demoted, Keys::Replaced];
        for first in effects {
            for second in effects {
                let mut moves = Moves::default();
                moves.record(first);
                let between = moves;
                moves.record(second);
                assert_eq!(moves.since(Moves::default()), Some(first.max(second)));
                assert_eq!(moves.since(between), Some(second));
                assert_eq!(moves.since(moves), None);
            }
        }
    }
}
