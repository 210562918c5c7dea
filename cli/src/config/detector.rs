//! The keys of `[detector]`: the profile, two timing targets (`detect_within` and
//! `tolerate_pause`), and the settings that the engine declares.

use convoke_core::config::Tuning;

use super::key::{Key, key};

const MINUTE: u64 = 60_000;

pub(super) const PROFILE: &str = "detector.profile";
pub(super) const DETECT_WITHIN: &str = "detector.detect_within";
pub(super) const TOLERATE_PAUSE: &str = "detector.tolerate_pause";

/// The keys in the order in which they apply: the profile, the two targets, then the individual
/// settings. A later key overrides an earlier one, whichever source sets it.
pub(super) fn keys() -> Vec<Key> {
    let mut keys = vec![
        key(
            PROFILE,
            |s| &mut s.profile,
            "Timing preset: local (one machine), lan (one data center) or wan (across regions). Sets the defaults of the other detector keys.",
        ),
        key(
            DETECT_WITHIN,
            |s| &mut s.tuning.detect_within,
            "Target time from a silent crash until every node knows of it, in the typical case. Probe and suspicion timers that are not set explicitly are derived from it. A lower value increases probe traffic and, unless tolerate_pause is set, reduces pause tolerance.",
        )
        .example("\"5s\"")
        .within(10, 15 * MINUTE),
        key(
            TOLERATE_PAUSE,
            |s| &mut s.tuning.tolerate_pause,
            "Longest pause (garbage collection, VM migration) that a member survives without being declared failed. A higher value slows detection unless detect_within is also set.",
        )
        .example("\"3s\"")
        .within(10, 15 * MINUTE),
    ];
    keys.extend(engine_keys());
    keys
}

/// The keys that are derived from the targets in `tuning`, each with the key of its target.
pub(super) fn followers(tuning: Tuning) -> impl Iterator<Item = (&'static str, &'static str)> {
    let probe_keys = ["detector.probe_interval", "detector.probe_timeout_max"];
    let suspicion_keys = [
        "detector.suspicion_min",
        "detector.suspicion_max",
        "detector.silence_min",
        "detector.cut_window",
    ];
    let detect = tuning.detect_within.map(|_| DETECT_WITHIN);
    let tolerate = tuning.tolerate_pause.map(|_| TOLERATE_PAUSE);
    let probing = probe_keys.map(|key| (key, detect));
    let suspicion = suspicion_keys.map(|key| (key, tolerate.or(detect)));
    let all = probing.into_iter().chain(suspicion);
    all.filter_map(|(key, target)| Some((key, target?)))
}

macro_rules! declare_keys {
    ($(
        $(#[doc = $line:literal])+ $(#[doc(alias = $alias:literal)])?
        $name:ident: $type:ty $([$least:literal, $most:literal])?,
    )+) => {
        fn engine_keys() -> Vec<Key> {
            vec![$(
                key(
                    concat!("detector.", stringify!($name)),
                    |s| &mut s.engine.$name,
                    description(&[$($line),+]),
                )$(.within($least, $most))?
            ),+]
        }
    };
}

convoke_core::detector_settings!(declare_keys);

/// The first paragraph of a field's documentation, without links. Leaking the string is harmless,
/// because the keys are built only once.
fn description(lines: &[&str]) -> &'static str {
    let paragraph: String = lines
        .iter()
        .copied()
        .take_while(|line| !line.is_empty())
        .collect();
    paragraph
        .trim()
        .replace("[`Config::", "")
        .replace("`]", "")
        .leak()
}
