//! Pins the words in a profile's version to releases 0.1.5 to 0.3.0.

use convoke_core::release::{AnnouncedState, Instances, Version};

use super::serving::{KeyState, LocalState, NotServing};
use crate::harness::compatibility::golden::golden;

#[test]
fn announced_versions_match_the_release() {
    for (name, reason, holds_keys) in [
        ("version.maintenance", NotServing::Maintenance, false),
        ("version.maintenance.keys", NotServing::Maintenance, true),
        ("version.check_failing", NotServing::CheckFailing, false),
        ("version.unready", NotServing::Unready, false),
    ] {
        let released = String::from_utf8(golden(name)).unwrap();
        assert_eq!(
            NotServing::of(Version::from(&*released).state()),
            Some(reason),
            "{name}"
        );
        let is_unready = reason == NotServing::Unready;
        let local_state = LocalState {
            keys: KeyState {
                holds_keys,
                is_unready,
                ..KeyState::default()
            },
            withdrawal: (!is_unready).then_some(reason),
            ..LocalState::default()
        };
        let expected = released.replace("0.1.5", env!("CARGO_PKG_VERSION"));
        assert_eq!(local_state.version().as_str(), expected);
    }
}

#[test]
fn the_versions_of_workers_match_the_release() {
    for (name, withdrawal, holds_keys) in [
        ("version.nonvoter", None, false),
        ("version.nonvoter.keys", None, true),
        (
            "version.maintenance.nonvoter.keys",
            Some(NotServing::Maintenance),
            true,
        ),
    ] {
        let released = String::from_utf8(golden(name)).unwrap();
        assert!(Version::from(&*released).state().is_worker, "{name}");
        assert_eq!(
            NotServing::of(Version::from(&*released).state()),
            withdrawal,
            "{name}"
        );
        let local_state = LocalState {
            keys: KeyState {
                holds_keys,
                ..KeyState::default()
            },
            withdrawal,
            is_worker: true,
            ..LocalState::default()
        };
        let expected = released.replace("0.1.6", env!("CARGO_PKG_VERSION"));
        assert_eq!(local_state.version().as_str(), expected);
    }
}

#[test]
fn the_words_about_instances_match_the_release() {
    for (name, instances, holds_keys) in [
        ("version.restore", Instances::Restoring, false),
        ("version.out0", Instances::Withheld(false), false),
        ("version.out1.keys", Instances::Withheld(true), true),
    ] {
        let released = String::from_utf8(golden(name)).unwrap();
        let state = AnnouncedState {
            instances,
            holds_keys,
            ..AnnouncedState::default()
        };
        assert_eq!(Version::from(&*released).state(), state, "{name}");
        let expected = released.replace("0.3.0", env!("CARGO_PKG_VERSION"));
        assert_eq!(Version::local(state).as_str(), expected);
    }
}
