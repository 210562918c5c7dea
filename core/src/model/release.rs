//! The codec of a profile's version, such as `0.4.0+maintenance+nonvoter+pause10000+keys`.
//!
//! A profile has no room for a new field, and a tag would run `member-update` handlers on every node. So
//! a member appends words to its release, as build metadata.

use std::fmt;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use strum::VariantArray;

use crate::model::config::Config;

/// The word of a worker.
pub const NONVOTER: &str = "+nonvoter";
/// Precedes a [`Pause`] in milliseconds.
const PAUSE: &str = "+pause";
const RESTORING: &str = "+restore";
const WITHHELD: [&str; 2] = ["+out0", "+out1"];
const NEW: &str = "+new";
const LACKS: &str = "+lacks";
/// Always the last word.
const KEYS: &str = "+keys";
const LOCAL: &str = env!("CARGO_PKG_VERSION");

/// A parsed version. The default is that of an unknown member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Announcement {
    release: Release,
    /// What follows the release. Words of later releases are ignored.
    pub words: Words,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Release {
    /// The member is known only from storage, which keeps no versions.
    #[default]
    Unknown,
    /// It is older than the previous release, so this node cannot share a cluster with it.
    TooOld,
    Supported,
}

/// What a member says about itself. It is displayed as the suffix of a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Words {
    /// Why it is not serving.
    pub status: Option<Status>,
    /// It asks not to become a voter.
    pub is_worker: bool,
    /// How long it asks others to wait for its refutation.
    pub pause: Pause,
    /// Whether its tags have all of its services' instances.
    pub instances: Instances,
    /// It started without stored keys, so those that its earlier processes owned are void.
    pub is_new: bool,
    /// It waits for the keys of a member that is down, which a new member may not list.
    pub lacks_keys: bool,
    /// Its key-value store is not empty.
    pub holds_keys: bool,
}

/// Whether a member has instances of services that its tags do not show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Instances {
    /// It has none, and needs no word.
    #[default]
    Tagged,
    /// It has restarted, and expects held tags to return.
    Restoring,
    /// Some are out of service, and it lists them on request. The flag flips whenever that list changes,
    /// so that the profile does too.
    Withheld(bool),
}

/// A member's `suspicion_min`, if that exceeds the default. Otherwise it is zero, and has no word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pause {
    millis: u16,
}

/// Why a running member is not serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub enum Status {
    /// An operator has taken it out of service.
    Maintenance,
    /// It is still fetching the cluster's keys.
    Unready,
    /// A health check fails.
    CheckFailing,
}

/// Splits a version into its release and its words.
pub fn split(version: &str) -> (&str, &str) {
    // For a few bytes, a scan is much cheaper than a pattern search.
    let end = version.bytes().position(|byte| byte == b'+');
    version.split_at(end.unwrap_or(version.len()))
}

/// A copy of a version. The members of a large fleet mostly have the same few, which share their memory.
pub fn shared_version(version: &str) -> Arc<str> {
    static COMMON: LazyLock<[Arc<str>; 3]> = LazyLock::new(|| {
        let words = [String::new(), NONVOTER.into(), format!("{NONVOTER}{KEYS}")];
        words.map(|words| format!("{LOCAL}{words}").into())
    });
    let common = COMMON.iter().find(|it| ***it == *version);
    common.map_or_else(|| version.into(), Arc::clone)
}

impl Announcement {
    /// Reads any text.
    #[inline]
    pub fn parse(version: &str) -> Self {
        let (release, words) = split(version);
        let release = match release.as_bytes() {
            [] => Release::Unknown,
            [b'0', b'.', b'1' | b'2', b'.', ..] => Release::TooOld,
            _ => Release::Supported,
        };
        // This runs for every update, and most versions have no words.
        let words = match words {
            "" => Words::default(),
            _ => Words::parse(words.as_bytes()),
        };
        Self { release, words }
    }

    /// Whether the member runs a release that this one cannot share a cluster with.
    pub fn is_too_old(self) -> bool {
        self.release == Release::TooOld
    }

    /// Whether there is no version, so that the words say nothing either.
    pub fn is_unknown(self) -> bool {
        self.release == Release::Unknown
    }
}

impl Words {
    fn parse(text: &[u8]) -> Self {
        let mut words = Self::default();
        for word in text.split(|&byte| byte == b'+').skip(1) {
            let is_named = |status: &Status| status.as_str().as_bytes() == word;
            words.status = words
                .status
                .or(Status::VARIANTS.iter().copied().find(is_named));
            words.is_worker |= word == &NONVOTER.as_bytes()[1..];
            words.is_new |= word == &NEW.as_bytes()[1..];
            words.lacks_keys |= word == &LACKS.as_bytes()[1..];
            words.instances = Instances::parse(word).unwrap_or(words.instances);
            if let Some(digits) = word.strip_prefix(&PAUSE.as_bytes()[1..]) {
                words.pause = Pause::parse(digits).unwrap_or(words.pause);
            }
        }
        words.holds_keys = text.ends_with(KEYS.as_bytes());
        words
    }

    /// The version of a node of this build that says these words.
    pub fn version(self) -> String {
        format!("{LOCAL}{self}")
    }
}

impl fmt::Display for Words {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(status) = self.status {
            write!(f, "+{}", status.as_str())?;
        }
        f.write_str(if self.is_worker { NONVOTER } else { "" })?;
        if self.pause.millis > 0 {
            write!(f, "{PAUSE}{}", self.pause.millis)?;
        }
        f.write_str(self.instances.word())?;
        f.write_str(if self.is_new { NEW } else { "" })?;
        f.write_str(if self.lacks_keys { LACKS } else { "" })?;
        f.write_str(if self.holds_keys { KEYS } else { "" })
    }
}

impl Instances {
    const SAID: [Self; 3] = [Self::Restoring, Self::Withheld(false), Self::Withheld(true)];

    fn parse(word: &[u8]) -> Option<Self> {
        let is_named = |said: &Self| word == &said.word().as_bytes()[1..];
        Self::SAID.into_iter().find(is_named)
    }

    fn word(self) -> &'static str {
        match self {
            Self::Tagged => "",
            Self::Restoring => RESTORING,
            Self::Withheld(flag) => WITHHELD[usize::from(flag)],
        }
    }
}

impl Pause {
    /// Longer pauses count as this, so that no member can keep itself listed long after its crash.
    const MILLIS_MAX: u16 = 60_000;

    /// What a node with these settings announces.
    pub fn of(config: &Config) -> Self {
        if config.suspicion_min > Config::lan().suspicion_min {
            Self::capped(config.suspicion_min.as_millis())
        } else {
            Self::default()
        }
    }

    fn parse(digits: &[u8]) -> Option<Self> {
        str::from_utf8(digits).ok()?.parse().ok().map(Self::capped)
    }

    fn capped(millis: u128) -> Self {
        let millis = u16::try_from(millis).map_or(Self::MILLIS_MAX, |it| it.min(Self::MILLIS_MAX));
        Self { millis }
    }

    pub(crate) fn duration(self) -> Duration {
        Duration::from_millis(self.millis.into())
    }
}

impl Status {
    /// The word.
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
    use super::*;

    #[test]
    fn only_the_releases_before_0_3_0_are_too_old() {
        for (version, is_too_old) in [
            ("0.1.0", true),
            ("0.1.6+nonvoter+keys", true),
            ("0.1.11+keys", true),
            ("0.2.0+keys", true),
            ("0.3.0+keys", false),
            ("0.10.0", false),
            ("0.20.0", false),
            (LOCAL, false),
            ("my-driver", false),
            ("", false),
        ] {
            let announced = Announcement::parse(version);
            assert_eq!(announced.is_too_old(), is_too_old, "{version}");
            assert_eq!(announced.is_unknown(), version.is_empty());
        }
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
            let words = Words {
                pause: Pause::of(&config),
                ..Words::default()
            };
            assert_eq!(words.to_string(), word);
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
            let pause = Announcement::parse(version).words.pause;
            assert_eq!(pause, Pause { millis }, "{version}");
        }
    }

    #[test]
    fn all_words_are_read_as_they_were_written() {
        for status in Status::VARIANTS.iter().copied().map(Some).chain([None]) {
            for flags in 0..32 {
                let words = Words {
                    status,
                    instances: Instances::SAID.get(flags / 8).copied().unwrap_or_default(),
                    is_new: status.is_some(),
                    lacks_keys: flags & 1 != 0,
                    is_worker: flags & 1 != 0,
                    pause: Pause::capped(if flags & 4 != 0 { u128::MAX } else { 0 }),
                    holds_keys: flags & 2 != 0,
                };
                assert!(words.version().len() <= 64, "{words}");
                for version in [words.version(), format!("0.3.0+resting{words}")] {
                    assert_eq!(Announcement::parse(&version).words, words, "{version}");
                }
            }
        }
    }
}
