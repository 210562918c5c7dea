//! Whether one voter counts as being on this node's side.
//!
//! If a voter stopped counting at the first doubt, one lost probe or late rumor could cost quorum. If it
//! counted for too long, two sides could both have quorum. A voter in doubt therefore counts for a grace
//! period, which ends without any further message.

use crate::model::config::Config;
use crate::model::time::Instant;

/// What the member list says about a voter, and since when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Listing {
    /// It is alive and not suspected, or it is the local node.
    Healthy,
    Suspect(Instant),
    Left(Instant),
    /// An operator removed it while it still counted.
    Removed(Instant),
    /// It has failed or was reaped, or it has left or is removed, and has stopped counting.
    Gone,
    Unknown,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Facts {
    pub(super) listing: Listing,
    /// The voter set names a later version of the voter than the listing is about.
    pub(super) has_returned: bool,
    /// Until this time, the member list may lag behind the voter set.
    pub(super) learning_until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    Present,
    /// It counts for now, and has to be counted again at this time.
    Until(Instant),
    Missing,
}

pub(super) fn decide(facts: &Facts, config: &Config, now: Instant) -> Presence {
    let grace_end = match facts.listing {
        // The failure detector will report any change.
        Listing::Healthy => return Presence::Present,
        // It gets the time to refute. Waiting for its failure declaration would take too long on a
        // small side, where few nodes confirm a suspicion.
        Listing::Suspect(since) => Some(since + config.suspicion_min),
        // It stays for up to this long to be voted out, and that vote may need it.
        Listing::Left(since) => Some(since + config.suspicion_max),
        // Gossip about the removal can arrive before the set without this voter.
        Listing::Removed(since) => Some(since + config.suspicion_min),
        // The set can arrive before any gossip about this voter.
        Listing::Unknown => Some(facts.learning_until),
        // It may be running, and counted, on another side.
        Listing::Gone => None,
    };
    match grace_end {
        Some(end) if now < end => Presence::Until(end),
        // The listing is outdated, so the voter gets as long as an unknown one.
        _ if facts.has_returned && now < facts.learning_until => {
            Presence::Until(facts.learning_until)
        }
        _ => Presence::Missing,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Listing::*;
    use super::*;

    const START: Instant = Instant::ORIGIN;

    /// For how long a voter counts if no message arrives, and it is counted again only when that is due.
    fn counts_for(facts: &Facts, config: &Config) -> Duration {
        let mut now = START;
        loop {
            match decide(facts, config, now) {
                Presence::Present => return Duration::MAX,
                Presence::Missing => return now.since(START),
                Presence::Until(end) => {
                    assert!(end > now, "the timer would spin: {facts:?}");
                    now = end;
                }
            }
        }
    }

    #[test]
    fn a_voter_in_doubt_outlasts_a_tolerated_pause_and_is_missing_for_good_within_the_quorum_bound()
    {
        for config in [Config::local(), Config::lan(), Config::wan()] {
            let bound = config.quorum_overlap_max();
            for listing in [
                Healthy,
                Suspect(START),
                Left(START),
                Removed(START),
                Gone,
                Unknown,
            ] {
                for has_returned in [false, true] {
                    for learning in [config.suspicion_min, bound - config.suspicion_min * 2] {
                        let facts = Facts {
                            listing,
                            has_returned,
                            learning_until: START + learning,
                        };
                        let time = counts_for(&facts, &config);
                        if listing == Healthy {
                            assert_eq!(time, Duration::MAX);
                            continue;
                        }
                        if listing == Gone && !has_returned {
                            assert_eq!(time, Duration::ZERO);
                        } else {
                            assert!((config.suspicion_min..bound).contains(&time), "{facts:?}");
                        }
                        for seconds in 0..=bound.as_secs() {
                            let later = START + time + Duration::from_secs(seconds);
                            assert_eq!(decide(&facts, &config, later), Presence::Missing);
                        }
                    }
                }
            }
        }
    }
}
