//! The release that a member runs, and the state that it announces with it.
//!
//! A profile has no room for a new field, and a tag would run `member-update` handlers on every node. So
//! the state travels as words after the release, which only the module `words` reads and writes.

mod words;

use std::fmt;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use strum::VariantArray;
use triomphe::HeaderSlice;

use crate::model::config::Config;

/// The release of this build.
const LOCAL: &str = env!("CARGO_PKG_VERSION");
/// The longest encoded version that a node sends, because release 0.3.0 drops packets with a longer one.
const SENT_BYTES_MAX: usize = 64;
/// The longest one that it accepts, which leaves room for the words of a later release.
const ACCEPTED_BYTES_MAX: usize = 128;

/// The Convoke release that a member runs, and the state that it announces. It is cheap to clone.
///
/// A version keeps the text that it was decoded from, so a relay passes on exactly what it has received,
/// including the words of a later release.
///
/// ```
/// use convoke_core::Version;
///
/// assert_eq!(Version::from("0.4.0+keys").release(), "0.4.0");
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Version(
    // One allocation, in which the state takes the place of the weak count of an `Arc<str>`.
    triomphe::Arc<HeaderSlice<AnnouncedState, str>>,
);

/// What a member says about itself. The default is that of a serving voter without keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AnnouncedState {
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
    /// It has none.
    #[default]
    Tagged,
    /// It has restarted, and expects held tags to return.
    Restoring,
    /// Some are out of service, and it lists them on request. The flag flips whenever that list changes,
    /// so that the profile does too.
    Withheld(bool),
}

/// A member's `suspicion_min`, if that exceeds the default. Otherwise it is zero.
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

impl Version {
    /// The version of a node of this build that announces `state`.
    #[doc(hidden)]
    pub fn local(state: AnnouncedState) -> Self {
        words::encode(LOCAL, state).into()
    }

    /// The release, such as `0.4.0`. It is empty for a member that is known only from storage.
    pub fn release(&self) -> &str {
        words::split(self.as_str()).0
    }

    /// A copy of the release. All members that run this build share one.
    #[doc(hidden)]
    pub fn shared_release(&self) -> Arc<str> {
        static SHARED: LazyLock<Arc<str>> = LazyLock::new(|| LOCAL.into());
        match self.release() {
            LOCAL => SHARED.clone(),
            other => other.into(),
        }
    }

    /// The announced state, as far as this release understands it.
    #[doc(hidden)]
    #[inline]
    pub fn state(&self) -> AnnouncedState {
        self.0.header
    }

    /// The encoded form, such as `0.4.0+nonvoter+keys`.
    #[inline]
    pub fn as_str(&self) -> &str {
        &self.0.slice
    }

    /// Whether the member runs a release that this one cannot share a cluster with.
    #[doc(hidden)]
    pub fn is_too_old(&self) -> bool {
        matches!(
            self.as_str().as_bytes(),
            [b'0', b'.', b'1' | b'2', b'.', ..]
        )
    }

    /// Whether the member is known only from storage, which keeps no versions. Its state then says nothing.
    pub(crate) fn is_unknown(&self) -> bool {
        !words::has_release(self.as_str())
    }

    /// Whether every release that may be in the cluster accepts this version.
    pub(crate) fn may_be_sent(&self) -> bool {
        self.as_str().len() <= SENT_BYTES_MAX
    }

    /// Whether the decoder accepts this version.
    pub(crate) fn is_within_bounds(&self) -> bool {
        self.as_str().len() <= ACCEPTED_BYTES_MAX
    }

    fn decode(text: &str) -> Self {
        Self(triomphe::Arc::from_header_and_str(
            words::decode(text),
            text,
        ))
    }
}

/// Decodes any text. Words that this release does not know have no effect on the state.
impl From<&str> for Version {
    fn from(text: &str) -> Self {
        // Most members of a large fleet are healthy and run this build. Sharing their few versions saves an
        // allocation for each member, and the decoding of each update.
        static COMMON: LazyLock<[Version; 8]> = LazyLock::new(|| {
            std::array::from_fn(|flags| {
                let state = AnnouncedState {
                    is_worker: flags & 1 != 0,
                    holds_keys: flags & 2 != 0,
                    is_new: flags & 4 != 0,
                    ..AnnouncedState::default()
                };
                Version::decode(&words::encode(LOCAL, state))
            })
        });
        let common = COMMON.iter().find(|version| version.as_str() == text);
        common.map_or_else(|| Self::decode(text), Self::clone)
    }
}

impl From<String> for Version {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl fmt::Debug for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl Serialize for Version {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Version {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        /// Reads the text without copying it to a `String` first.
        struct Text;

        impl Visitor<'_> for Text {
            type Value = Version;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }

            fn visit_str<E>(self, text: &str) -> Result<Version, E> {
                Ok(text.into())
            }
        }

        deserializer.deserialize_str(Text)
    }
}

impl AnnouncedState {
    /// Whether the member serves, provided that it runs. A failing check withdraws only its own tags.
    #[inline]
    pub fn is_serving(self) -> bool {
        !matches!(self.status, Some(Status::Maintenance | Status::Unready))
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

    fn capped(millis: u128) -> Self {
        let millis = u16::try_from(millis).map_or(Self::MILLIS_MAX, |it| it.min(Self::MILLIS_MAX));
        Self { millis }
    }

    pub(crate) fn duration(self) -> Duration {
        Duration::from_millis(self.millis.into())
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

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
            let decoded = Version::from(version);
            assert_eq!(decoded.is_too_old(), is_too_old, "{version}");
            assert_eq!(decoded.is_unknown(), version.is_empty());
        }
    }

    #[test]
    fn a_relay_sends_the_bytes_that_it_received() {
        for (text, release, is_worker) in [
            ("0.3.0+nonvoter+keys", "0.3.0", true),
            ("0.3.0+new+nonvoter+maintenance", "0.3.0", true),
            ("0.9.0-rc.1+resting+nonvoter+zone=é", "0.9.0-rc.1", true),
            ("0.3.0+pause0099999++keys+keys+", "0.3.0", false),
            ("+nonvoters", "", false),
            ("", "", false),
        ] {
            let received = postcard::to_vec(&text).unwrap();
            let version: Version = postcard::from_bytes(&received).unwrap();
            assert_eq!(postcard::to_vec(&version).unwrap(), received, "{text}");
            assert_eq!(version.release(), release);
            assert_eq!(&*version.shared_release(), release);
            assert_eq!(version.is_unknown(), release.is_empty());
            assert_eq!(version.state().is_worker, is_worker, "{text}");
        }
    }

    #[test]
    fn versions_that_differ_only_in_an_unknown_word_are_not_equal() {
        let [known, later] = ["0.9.0+keys", "0.9.0+resting+keys"].map(Version::from);
        assert_eq!(known.state(), later.state());
        assert_ne!(known, later);
    }

    #[test]
    fn a_version_takes_no_more_memory_than_its_text_in_an_arc() {
        assert_eq!(size_of::<Version>(), size_of::<Arc<str>>());
        let text = "0.3.0+maintenance+nonvoter";
        let common = format!("{LOCAL}+nonvoter+new+keys");
        // The first use allocates the shared versions.
        let _shared = Version::from(common.as_str());
        let typed = allocation_counter::measure(|| drop(black_box(Version::from(text))));
        let plain = allocation_counter::measure(|| drop(black_box(Arc::<str>::from(text))));
        assert_eq!(typed.count_total, 1);
        assert!(typed.bytes_total <= plain.bytes_total);
        let shared = allocation_counter::measure(|| drop(black_box(Version::from(&*common))));
        assert_eq!(shared.count_total, 0);
    }
}
