//! The detector's profile, targets and explicit values.

use convoke_core::config::{ProbeTargets, Tuning};

use super::*;

#[test]
fn explicit_detector_values_override_the_profile_from_any_source() {
    let text = "[detector]\nsuspicion_max = \"20s\"\nprofile = \"wan\"\n";
    let engine = from_text(text).unwrap().settings.engine();
    let expected = EngineConfig {
        suspicion_max: Duration::from_secs(20),
        ..EngineConfig::wan()
    };
    assert_eq!(engine, expected);
    let late = load_from(text, &[("CONVOKE_DETECTOR_PROFILE", "local")], &[]).unwrap();
    let expected = EngineConfig {
        suspicion_max: Duration::from_secs(20),
        ..EngineConfig::local()
    };
    assert_eq!(late.settings.engine(), expected);
    let all =
        from_text("[detector]\nprobe_targets = \"all\"\n[cluster]\nautoclean = \"1m\"").unwrap();
    assert_eq!(all.settings.engine().probe_targets, ProbeTargets::All);
    assert_eq!(
        all.settings.engine().autoclean,
        Some(Duration::from_secs(60))
    );
}

/// The `lan` profile tuned to these targets, in milliseconds.
fn lan(detect_within: Option<u64>, tolerate_pause: Option<u64>) -> EngineConfig {
    let tuning = Tuning {
        detect_within: detect_within.map(Duration::from_millis),
        tolerate_pause: tolerate_pause.map(Duration::from_millis),
    };
    EngineConfig::lan().tuned(tuning).unwrap()
}

#[test]
fn detector_timers_are_derived_from_the_targets() {
    let engine = |text: &str| {
        let effective = from_text(&format!("[detector]\n{text}")).unwrap();
        effective.settings.engine()
    };
    assert_eq!(engine("detect_within = \"2.5s\""), lan(Some(2500), None));
    assert_eq!(engine("tolerate_pause = \"10s\""), lan(None, Some(10_000)));
    assert_eq!(
        engine("tolerate_pause = \"1s\"\ndetect_within = \"2500ms\""),
        lan(Some(2500), Some(1000))
    );
    assert_eq!(
        engine("detect_within = \"5s\"\ntolerate_pause = \"3s\""),
        EngineConfig::lan()
    );
    let variables = [("CONVOKE_DETECTOR_DETECT_WITHIN", "4s")];
    let flags = [("detector.tolerate_pause", "2s")];
    let mixed = load_from("[detector]\nprofile = \"local\"", &variables, &flags).unwrap();
    let tuning = mixed.settings.tuning;
    assert_eq!(
        Ok(mixed.settings.engine()),
        EngineConfig::local().tuned(tuning)
    );
}

#[test]
fn targets_override_the_profile_and_explicit_values_override_targets() {
    let lines = [
        "suspicion_max = \"20s\"",
        "detect_within = \"9s\"",
        "profile = \"wan\"",
    ];
    let tuning = Tuning {
        detect_within: Some(Duration::from_secs(9)),
        tolerate_pause: None,
    };
    let expected = EngineConfig {
        suspicion_max: Duration::from_secs(20),
        ..EngineConfig::wan().tuned(tuning).unwrap()
    };
    assert_ne!(expected.suspicion_min, EngineConfig::wan().suspicion_min);
    for order in [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ] {
        let text = order.map(|line| lines[line]).join("\n");
        let effective = from_text(&format!("[detector]\n{text}")).unwrap();
        assert_eq!(effective.settings.engine(), expected, "{text}");
    }
}

#[test]
fn targets_account_for_the_explicit_values_that_they_do_not_set() {
    let fast = "[detector]\ndetect_within = \"1s\"\n";
    let found = problem(fast);
    assert_eq!(
        found,
        "c.toml:2:17: detector.detect_within: 1s is too short: the minimum is 1.48s with a probe timeout of 200ms"
    );
    let engine = from_text(&format!("{fast}probe_timeout_min = \"100ms\""))
        .unwrap()
        .settings
        .engine();
    assert!(engine.detect_within() <= Duration::from_secs(1));
    assert_eq!(engine.probe_timeout_min, Duration::from_millis(100));
}

#[test]
fn contradictory_targets_are_refused_with_the_possible_values() {
    let targets = "[detector]\ntolerate_pause = \"3s\"\ndetect_within = \"3s\"";
    let expected = "detector.detect_within: 3s is too short to tolerate a pause of 3s: raise detect_within to at least 3.88s, or lower tolerate_pause to at most 2.12s";
    assert_eq!(problem(targets), format!("c.toml:3:17: {expected}"));
    let variables = [("CONVOKE_DETECTOR_DETECT_WITHIN", "3s")];
    let error = load_from("[detector]\ntolerate_pause = \"3s\"", &variables, &[]).unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("environment CONVOKE_DETECTOR_DETECT_WITHIN: {expected}")
    );
    let found = problem("[detector]\ntolerate_pause = \"16m\"");
    assert!(found.ends_with("expected \"10ms\" to \"15m\""), "{found}");
}

#[test]
fn show_names_the_origin_of_derived_values() {
    let shown = |text: &str| {
        let places = Places::of(Environment::of(&[]), true);
        let shown = show(&from_text(&format!("[detector]\n{text}")).unwrap(), &places);
        shown.parse::<toml::Table>().expect("the output is TOML");
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        shown.lines().map(words).collect::<Vec<_>>()
    };
    let cases: [(&str, &[&str]); 5] = [
        (
            "",
            &[
                "detector.detect_within = \"5s\" # default",
                "detector.tolerate_pause = \"3s\" # default",
                "detector.probe_interval = \"1s\" # default",
            ],
        ),
        (
            "profile = \"wan\"",
            &[
                "detector.profile = \"wan\" # c.toml:2:11",
                "detector.detect_within = \"12s 300ms\" # from the values below",
                "detector.suspicion_min = \"8s\" # from detector.profile",
                "detector.fanout = 4 # default",
            ],
        ),
        (
            "detect_within = \"2500ms\"",
            &[
                "detector.detect_within = \"2s 500ms\" # c.toml:2:17",
                "detector.tolerate_pause = \"1s 290ms\" # from the values below",
                "detector.probe_interval = \"340ms\" # from detector.detect_within",
                "detector.suspicion_min = \"1s 290ms\" # from detector.detect_within",
                "detector.probe_timeout_min = \"200ms\" # default",
            ],
        ),
        (
            "detect_within = \"4s\"\ntolerate_pause = \"2s\"\nsuspicion_max = \"20s\"",
            &[
                "detector.probe_interval = \"1s\" # from detector.detect_within",
                "detector.suspicion_min = \"2s\" # from detector.tolerate_pause",
                "detector.suspicion_max = \"20s\" # c.toml:4:17",
                "detector.cut_window = \"4s\" # from detector.tolerate_pause",
            ],
        ),
        (
            "tolerate_pause = \"2s\"",
            &[
                "detector.detect_within = \"4s\" # from the values below",
                "detector.tolerate_pause = \"2s\" # c.toml:2:18",
                "detector.probe_interval = \"1s\" # default",
            ],
        ),
    ];
    for (text, expected) in cases {
        let shown = shown(text);
        for line in expected {
            assert!(
                shown.iter().any(|shown| shown == line),
                "{line}\n{shown:#?}"
            );
        }
    }
}
