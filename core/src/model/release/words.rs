//! The codec of a version, such as `0.4.0+maintenance+nonvoter+pause10000+keys`.
//!
//! Each part of the state that is not at its default is one word, which follows the release as build metadata.

use strum::VariantArray;

use super::{AnnouncedState, Instances, Pause, Status};

const SEPARATOR: u8 = b'+';
const NONVOTER: &str = "nonvoter";
/// Precedes a [`Pause`] in milliseconds.
const PAUSE: &str = "pause";
const RESTORING: &str = "restore";
const WITHHELD: [&str; 2] = ["out0", "out1"];
const NEW: &str = "new";
const LACKS: &str = "lacks";
/// Counts only as the last word, so a new word must precede it.
const KEYS: &str = "keys";

/// Splits a version into its release and its words.
pub(super) fn split(version: &str) -> (&str, &str) {
    // For a few bytes, a scan is much cheaper than a pattern search.
    let end = version.bytes().position(|byte| byte == SEPARATOR);
    version.split_at(end.unwrap_or(version.len()))
}

/// Whether a release precedes the words.
pub(super) fn has_release(version: &str) -> bool {
    version.bytes().next().is_some_and(|byte| byte != SEPARATOR)
}

pub(super) fn encode(release: &str, state: AnnouncedState) -> String {
    let pause = (state.pause.millis > 0).then(|| format!("{PAUSE}{}", state.pause.millis));
    let instances = match state.instances {
        Instances::Tagged => None,
        Instances::Restoring => Some(RESTORING),
        Instances::Withheld(flag) => Some(WITHHELD[usize::from(flag)]),
    };
    let words = [
        state.status.map(Status::as_str),
        state.is_worker.then_some(NONVOTER),
        pause.as_deref(),
        instances,
        state.is_new.then_some(NEW),
        state.lacks_keys.then_some(LACKS),
        state.holds_keys.then_some(KEYS),
    ];
    let mut version = release.to_owned();
    for word in words.into_iter().flatten() {
        version.push(SEPARATOR.into());
        version.push_str(word);
    }
    version
}

/// Reads the state from any text. Unknown words are skipped, because a later release may add some.
pub(super) fn decode(version: &str) -> AnnouncedState {
    let mut state = AnnouncedState::default();
    for word in version.as_bytes().split(|&byte| byte == SEPARATOR).skip(1) {
        let is = |known: &str| word == known.as_bytes();
        state.holds_keys = is(KEYS);
        if is(NONVOTER) {
            state.is_worker = true;
        } else if is(NEW) {
            state.is_new = true;
        } else if is(LACKS) {
            state.lacks_keys = true;
        } else if is(RESTORING) {
            state.instances = Instances::Restoring;
        } else if WITHHELD.into_iter().any(is) {
            state.instances = Instances::Withheld(is(WITHHELD[1]));
        } else if let Some(digits) = word.strip_prefix(PAUSE.as_bytes()) {
            state.pause = decode_pause(digits).unwrap_or(state.pause);
        } else if state.status.is_none() {
            let mut statuses = Status::VARIANTS.iter().copied();
            state.status = statuses.find(|status| is(status.as_str()));
        }
    }
    state
}

fn decode_pause(digits: &[u8]) -> Option<Pause> {
    str::from_utf8(digits).ok()?.parse().ok().map(Pause::capped)
}

impl Status {
    /// The word in a version, which the HTTP API and the metrics show too.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Maintenance => "maintenance",
            Self::Unready => "unready",
            Self::CheckFailing => "check-failing",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::model::config::Config;
    use crate::model::release::Version;

    /// Every state, with no pause and with the longest.
    fn states() -> impl Iterator<Item = AnnouncedState> {
        use Instances::{Restoring, Tagged, Withheld};
        let statuses = Status::VARIANTS.iter().copied().map(Some).chain([None]);
        statuses.flat_map(|status| {
            (0..128).map(move |flags| AnnouncedState {
                status,
                is_worker: flags & 1 != 0,
                is_new: flags & 2 != 0,
                lacks_keys: flags & 4 != 0,
                holds_keys: flags & 8 != 0,
                pause: Pause::capped(if flags & 16 == 0 { 0 } else { u128::MAX }),
                instances: [Tagged, Restoring, Withheld(false), Withheld(true)][flags / 32],
            })
        })
    }

    #[test]
    fn every_state_is_read_as_it_was_written() {
        for state in states() {
            assert_eq!(Version::local(state).state(), state);
            let later = encode("0.9.0+resting", state);
            assert_eq!(decode(&later), state, "{later}");
        }
    }

    #[test]
    fn the_longest_version_of_this_release_fits_into_64_bytes() {
        let versions = states().map(Version::local);
        let longest = versions.max_by_key(|it| it.as_str().len()).unwrap();
        assert_eq!(
            split(longest.as_str()).1,
            "+check-failing+nonvoter+pause60000+restore+new+lacks+keys"
        );
        assert!(longest.as_str().len() <= 64, "{longest}");
    }

    #[test]
    fn words_count_in_any_order_except_that_keys_must_be_last() {
        let usual = decode("0.3.0+unready+nonvoter+pause4000+out1+new+lacks+keys");
        assert_eq!(
            decode("0.3.0+lacks+new+out1+pause4000+nonvoter+unready+keys"),
            usual
        );
        assert!(!decode("0.3.0+keys+new").holds_keys);
        assert!(!decode("keys").holds_keys);
    }

    #[test]
    fn only_a_pause_above_the_default_is_announced() {
        for (millis, word) in [
            (1000, ""),
            (3000, ""),
            (3001, "+pause3001"),
            (3_600_000, "+pause60000"),
        ] {
            let config = Config {
                suspicion_min: Duration::from_millis(millis),
                ..Config::lan()
            };
            let state = AnnouncedState {
                pause: Pause::of(&config),
                ..AnnouncedState::default()
            };
            assert_eq!(encode("", state), word);
        }
    }

    #[test]
    fn a_claimed_pause_is_capped_and_a_malformed_one_is_ignored() {
        for (version, millis) in [
            ("0.3.0+pause10000+keys", 10_000),
            ("0.3.0+pause60001", 60_000),
            ("0.3.0+pause99999999999999999999", 60_000),
            ("0.3.0+pause", 0),
            ("0.3.0+pause-1", 0),
            ("0.3.0+pause4000+paused", 4000),
        ] {
            let pause = decode(version).pause;
            assert_eq!(pause, Pause { millis }, "{version}");
        }
    }
}
