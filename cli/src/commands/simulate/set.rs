//! `--set key=value`: overrides of scenario parameters and engine settings.
//!
//! Detector keys go through the configuration parser, so they have the same syntax, limits and
//! errors as in a file. A key without a table name is looked up among the scenario parameters
//! first, and then in `[detector]`.

use std::time::Duration;

use convoke_core::Config;
use convoke_core::sim::report::{Anomaly, Cut, Net, Params, Scenario, Script};

use super::{layout, model};
use crate::args::{ProtocolArg, SimulateArgs, share};
use crate::config::{self, Choice, Flag, Parse, Raw, nearest, show_duration};
use crate::exit::{Code, Exit};

/// Maximum length of a fault, or of a member's pause.
const DURATION_MAX: Duration = Duration::from_secs(24 * 3600);
/// Maximum number of sides of a partition.
const SIDES_MAX: usize = 64;

/// Up to this many nodes, invariants are checked at every step by default. The checks store every
/// node's view of every member, and do not affect the results.
const CHECKED_NODES_MAX: usize = 256;

/// Keys outside `[detector]` that configure the engine.
const ENGINE_KEYS: [&str; 4] = [
    "cluster.autoheal",
    "cluster.autoclean",
    "cluster.quorum",
    "cluster.quorum_tie",
];

/// The scenario parameters, each with the scenarios that use it. An empty list means all scenarios.
const PARAMETERS: [(&str, &[Scenario]); 14] = {
    use Scenario::*;
    [
        (
            "duration",
            &[
                Loss, Partition, Flapping, Churn, Steady, Anomalies, Asymmetric, Crash, MassCrash,
            ],
        ),
        (
            "share",
            &[JoinStorm, MassCrash, Asymmetric, Flapping, Churn],
        ),
        ("split", &[Partition]),
        ("cut", &[Partition, Asymmetric, Flapping]),
        ("anomalous", &[Anomalies]),
        ("stop", &[Anomalies]),
        ("run", &[Anomalies]),
        ("anomaly", &[Anomalies]),
        ("refused", &[Crash, MassCrash]),
        ("zones", &[]),
        ("round_trip", &[]),
        ("voters", &[]),
        ("cpu", &[]),
        ("checks", &[]),
    ]
};

/// The combined result of all `--set` options.
#[derive(Clone, Debug)]
pub(super) struct Overrides {
    pub(super) params: Params,
    /// The engine's configuration.
    pub(super) config: Config,
    pub(super) model: model::Timers,
    /// A warning for each setting that has no effect, or is capped.
    pub(super) warnings: Vec<String>,
}

/// Parses every `--set`.
///
/// # Errors
/// A usage error for the first invalid option, or for all invalid detector values together.
pub(super) fn overrides(args: &SimulateArgs) -> Result<Overrides, Exit> {
    let mut params = Params {
        checks: args.size() <= CHECKED_NODES_MAX,
        ..Params::default()
    };
    let mut flags = profile(args);
    let mut warnings = Vec::new();
    let mut model = model::Timers::default();
    for (key, value) in &args.set {
        if is_parameter(key) {
            parameter(&mut params, key, value, args.size())
                .map_err(|wrong| refused(key, &wrong))?;
            warnings.extend(unused_warning(key, args.scenario.scenario()));
            possible(key, &params, args.scenario.scenario())
                .map_err(|wrong| refused(key, &wrong))?;
        } else if model::KEYS.contains(&key.as_str()) {
            model
                .set(key, value)
                .map_err(|wrong| refused(key, &wrong))?;
        } else {
            flags.push(detector(key, value)?);
        }
        if !applies(key, args.protocol[0]) {
            return Err(refused(key, &inapplicable(args.protocol[0])));
        }
    }
    if let Some((key, wrong)) = layout::conflict(&params, args.net.net()) {
        return Err(refused(key, wrong));
    }
    warnings.extend(capped(&params, args));
    warnings.extend(unsplit(&params));
    let effective =
        config::from_flags(&flags).map_err(|error| Exit::new(Code::Usage, error.to_string()))?;
    let config = effective.settings.engine();
    Ok(Overrides {
        params,
        config,
        model,
        warnings,
    })
}

/// Whether a key concerns this protocol. An unknown key counts as one of Convoke's.
pub(super) fn applies(key: &str, protocol: ProtocolArg) -> bool {
    is_parameter(key) || model::KEYS.contains(&key) != (protocol == ProtocolArg::Convoke)
}

fn inapplicable(protocol: ProtocolArg) -> String {
    let remedy = match protocol {
        ProtocolArg::Convoke => "--protocol lifeguard".to_owned(),
        ProtocolArg::Lifeguard | ProtocolArg::Swim => {
            format!(
                "--protocol convoke; the models take {}",
                model::KEYS.join(" and ")
            )
        }
    };
    let (protocol, _) = crate::args::word(&protocol);
    format!("this key does not apply to {protocol}: remove it, or use {remedy}")
}

/// Whether a key sets a scenario parameter, and not a protocol's setting.
fn is_parameter(key: &str) -> bool {
    PARAMETERS.iter().any(|(name, _)| *name == key)
}

/// `--net wan` selects the `wan` detector profile, unless `--set` names another.
fn profile(args: &SimulateArgs) -> Vec<Flag> {
    let wan = args.net.net() == Net::Wan;
    let profile = Flag {
        key: "detector.profile".into(),
        value: "wan".into(),
        flag: "--net".into(),
    };
    wan.then_some(profile).into_iter().collect()
}

fn refused(key: &str, wrong: &str) -> Exit {
    Exit::new(Code::Usage, format!("--set {key}: {wrong}"))
}

/// Turns a configuration key into a flag, if it applies to this simulation.
fn detector(key: &str, value: &str) -> Result<Flag, Exit> {
    let within = format!("detector.{key}");
    let path = if config::paths().any(|path| path == within) {
        within
    } else {
        key.to_owned()
    };
    let known = config::paths().any(|candidate| candidate == path);
    let tunes = path.starts_with("detector.") || ENGINE_KEYS.contains(&path.as_str());
    match (known, tunes) {
        (false, _) => Err(refused(key, &unknown(key))),
        (true, false) => Err(refused(
            key,
            "this key does not apply to simulations: use a scenario parameter or a \
             [detector] key",
        )),
        (true, true) => Ok(Flag {
            key: path,
            value: value.to_owned(),
            flag: "--set".into(),
        }),
    }
}

fn unknown(key: &str) -> String {
    let detector = || config::paths().filter_map(|path| path.strip_prefix("detector."));
    let parameters = PARAMETERS.iter().map(|(name, _)| *name);
    let full = config::paths().filter(|path| path.starts_with("detector."));
    let of_model = model::KEYS
        .into_iter()
        .find(|it| it.strip_prefix("model.") == Some(key));
    let all = parameters.chain(detector()).chain(full).chain(model::KEYS);
    match of_model.or_else(|| nearest(key, all)) {
        Some(near) => format!("unknown key: did you mean {near}?"),
        None => {
            let names: Vec<&str> = PARAMETERS.iter().map(|(name, _)| *name).collect();
            format!(
                "unknown key: the scenario parameters are {}; the models take {}; \
                 `convoke config default` lists the [detector] keys",
                names.join(", "),
                model::KEYS.join(" and ")
            )
        }
    }
}

/// A warning if the scenario does not use this parameter.
fn unused_warning(key: &str, scenario: Scenario) -> Option<String> {
    let (_, listen) = PARAMETERS.iter().find(|(name, _)| *name == key)?;
    if listen.is_empty() || listen.contains(&scenario) {
        return None;
    }
    let all = <crate::args::ScenarioArg as clap::ValueEnum>::value_variants().iter();
    let listen: Vec<String> = all
        .filter(|arg| listen.contains(&arg.scenario()))
        .map(|arg| crate::args::word(arg).0)
        .collect();
    Some(format!(
        "--set {key} has no effect here: it applies to {}",
        listen.join(", ")
    ))
}

/// The link failure modes that a scenario supports, with the default mode first. May be empty.
const fn cuts(scenario: Scenario) -> &'static [Cut] {
    match scenario {
        Scenario::Partition => &[Cut::Both, Cut::OneWay, Cut::Pairs, Cut::Lossy],
        Scenario::Asymmetric => &[Cut::Lossy, Cut::OneWay],
        Scenario::Flapping => &[Cut::Both, Cut::OneWay],
        _ => &[],
    }
}

/// Checks that the scenario supports the requested link failure mode.
fn possible(key: &str, params: &Params, scenario: Scenario) -> Result<(), String> {
    let cuts = cuts(scenario);
    match params.cut.filter(|cut| !cuts.contains(cut)) {
        Some(cut) if key == "cut" && !cuts.is_empty() => {
            let word = |cut: Cut| {
                let word = Cut::WORDS.iter().find(|(_, other)| *other == cut);
                word.map_or_default(|(word, _)| *word)
            };
            let known: Vec<&str> = cuts.iter().map(|cut| word(*cut)).collect();
            Err(format!(
                "{} does not support {:?}: expected {} (default){}",
                self::word(scenario),
                word(cut),
                known[0],
                known[1..]
                    .iter()
                    .map(|word| format!(" or {word}"))
                    .collect::<String>()
            ))
        }
        _ => Ok(()),
    }
}

/// A warning if `share` would stop every node at once.
fn capped(params: &Params, args: &SimulateArgs) -> Option<String> {
    let fate = match (args.scenario.scenario(), args.scenario.script()) {
        (Scenario::MassCrash, _) => "crash",
        (_, Script::Operation(_)) => "stop at once",
        _ => return None,
    };
    let share = params.share?;
    let all = (args.size() as f64 * share).round() as usize >= args.size();
    all.then(|| {
        format!(
            "--set share: {} of the {} nodes will {fate}; one must survive as an observer",
            args.size() - 1,
            args.size()
        )
    })
}

fn unsplit(params: &Params) -> Option<String> {
    let is_unused = params.split.is_some() && params.cut == Some(Cut::Pairs);
    is_unused.then(|| "--set split has no effect with cut=pairs".to_owned())
}

/// A scenario's name on the command line, such as `mass-crash`.
fn word(scenario: Scenario) -> String {
    use clap::ValueEnum as _;
    let args = crate::args::ScenarioArg::value_variants();
    let found = args.iter().find(|arg| arg.scenario() == scenario);
    found.map_or_default(|arg| crate::args::word(arg).0)
}

fn parameter(params: &mut Params, key: &str, value: &str, nodes: usize) -> Result<(), String> {
    match key {
        "duration" => params.duration = Some(duration(value)?),
        "share" => params.share = Some(of_members(value)?),
        "split" => params.split = Some(split(value, nodes)?),
        "cut" => params.cut = Some(choice(value)?),
        "anomalous" => params.anomalous = Some(anomalous(value, nodes)?),
        "stop" => params.stop = Some(duration(value)?),
        "run" => params.run = Some(duration(value)?),
        "anomaly" => params.anomaly = Some(choice(value)?),
        "refused" => params.refused = switch(value)?,
        "zones" => params.zones = Some(layout::zones(value, nodes)?),
        "round_trip" => params.round_trip = Some(layout::round_trip(value)?),
        "voters" => params.voters = Some(layout::voters(value, nodes)?),
        "cpu" => params.cpu = Some(switch(value)?),
        _ => params.checks = switch(value)?,
    }
    Ok(())
}

fn duration(value: &str) -> Result<Duration, String> {
    let duration = read::<Duration>(value)?;
    if duration.is_zero() || duration > DURATION_MAX {
        return Err(format!(
            "{:?} is out of range: expected more than 0s and at most {}",
            show_duration(duration),
            show_duration(DURATION_MAX)
        ));
    }
    Ok(duration)
}

fn of_members(value: &str) -> Result<f64, String> {
    share(value).filter(|share| *share > 0.0).ok_or_else(|| {
        format!("expected a fraction of the members such as 0.1 or 10%, found {value:?}")
    })
}

fn split(value: &str, nodes: usize) -> Result<Vec<u32>, String> {
    let parts: Option<Vec<u32>> = value
        .split(':')
        .map(|part| part.trim().parse().ok().filter(|part| *part > 0))
        .collect();
    let wrong = || format!("expected a size ratio such as 1:1, 9:1 or 2:1:1, found {value:?}");
    let parts = parts.filter(|parts| parts.len() > 1).ok_or_else(wrong)?;
    let most = nodes.min(SIDES_MAX);
    if parts.len() > most {
        return Err(format!(
            "cannot split {nodes} nodes into {} sides: the maximum is {most}",
            parts.len()
        ));
    }
    Ok(parts)
}

fn anomalous(value: &str, nodes: usize) -> Result<usize, String> {
    let most = nodes - 1;
    let number = value.parse().ok().filter(|n| (1..=most).contains(n));
    number.ok_or_else(|| format!("expected a number of members, 1 to {most}, found {value:?}"))
}

fn choice<T: Choice>(value: &str) -> Result<T, String> {
    read(value)
}

fn switch(value: &str) -> Result<bool, String> {
    Ok(choice::<Switch>(value)? == Switch::On)
}

pub(super) fn read<T: Parse>(value: &str) -> Result<T, String> {
    T::parse(&Raw::Word(value.to_owned())).map_err(|reason| {
        let separator = if reason.is_empty() { "" } else { ": " };
        format!(
            "expected {}, found {value:?}{separator}{reason}",
            T::expects()
        )
    })
}

impl Choice for Cut {
    const WORDS: &'static [(&'static str, Self)] = &[
        ("both", Self::Both),
        ("one-way", Self::OneWay),
        ("pairs", Self::Pairs),
        ("lossy", Self::Lossy),
    ];
}

impl Choice for Anomaly {
    const WORDS: &'static [(&'static str, Self)] =
        &[("io-block", Self::IoBlock), ("freeze", Self::Freeze)];
}

/// The value of an `on` or `off` parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Switch {
    On,
    Off,
}

impl Choice for Switch {
    const WORDS: &'static [(&'static str, Self)] = &[("on", Self::On), ("off", Self::Off)];
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{NetArg, ScenarioArg};

    fn args(scenario: ScenarioArg, set: &[(&str, &str)]) -> SimulateArgs {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        SimulateArgs {
            scenario,
            nodes: vec![100],
            seeds: 1,
            first_seed: 1,
            protocol: vec![ProtocolArg::Convoke],
            loss: Vec::new(),
            net: NetArg::Lan,
            set: set.iter().map(owned).collect(),
            json: false,
            plot: None,
            force: false,
        }
    }

    fn wrong(key: &str, value: &str) -> String {
        let exit = overrides(&args(ScenarioArg::Crash, &[(key, value)])).expect_err(value);
        assert_eq!(exit.code, Code::Usage);
        exit.message
    }

    #[test]
    fn without_overrides_the_defaults_apply() {
        let overrides = overrides(&args(ScenarioArg::Crash, &[])).unwrap();
        let checked = Params {
            checks: true,
            ..Params::default()
        };
        assert_eq!(overrides.params, checked);
        assert_eq!(overrides.config, Config::lan());
        let mut large = args(ScenarioArg::Crash, &[]);
        large.nodes = vec![CHECKED_NODES_MAX + 1];
        assert!(!super::overrides(&large).unwrap().params.checks);
    }

    #[test]
    fn scenario_parameters_are_parsed() {
        let set = [
            ("duration", "1m"),
            ("share", "10%"),
            ("split", "2:1:1"),
            ("cut", "one-way"),
            ("anomalous", "8"),
            ("stop", "2s"),
            ("run", "64ms"),
            ("anomaly", "freeze"),
            ("refused", "on"),
            ("zones", "3"),
            ("round_trip", "40ms"),
            ("voters", "5"),
            ("cpu", "off"),
            ("checks", "off"),
        ];
        let overrides = overrides(&args(ScenarioArg::Anomalies, &set)).unwrap();
        let expected = Params {
            duration: Some(Duration::from_secs(60)),
            share: Some(0.1),
            split: Some(vec![2, 1, 1]),
            cut: Some(Cut::OneWay),
            anomalous: Some(8),
            stop: Some(Duration::from_secs(2)),
            run: Some(Duration::from_millis(64)),
            anomaly: Some(Anomaly::Freeze),
            refused: true,
            zones: Some(3),
            round_trip: Some(Duration::from_millis(40)),
            voters: Some(5),
            cpu: Some(false),
            checks: false,
        };
        assert_eq!(overrides.params, expected);
        let warnings = overrides.warnings.join("\n");
        assert_eq!(overrides.warnings.len(), 4, "{warnings}");
        assert!(warnings.contains("--set share has no effect here: it applies to join-storm,"));
    }

    #[test]
    fn detector_keys_need_no_table_and_the_last_one_wins() {
        let set = [
            ("suspicion_min", "1s"),
            ("detector.suspicion_min", "2s"),
            ("cluster.autoclean", "never"),
        ];
        let config = overrides(&args(ScenarioArg::Crash, &set)).unwrap().config;
        assert_eq!(config.suspicion_min, Duration::from_secs(2));
        assert_eq!(config.autoclean, None);
    }

    #[test]
    fn the_wan_network_defaults_to_the_wan_profile() {
        let mut args = args(ScenarioArg::Crash, &[]);
        args.net = NetArg::Wan;
        assert_eq!(overrides(&args).unwrap().config, Config::wan());
        args.set = vec![("profile".into(), "lan".into())];
        assert_eq!(overrides(&args).unwrap().config, Config::lan());
    }

    #[test]
    fn an_invalid_override_is_refused_with_the_expected_form() {
        for (key, value, expected) in [
            ("suspicon_min", "2s", "did you mean suspicion_min?"),
            (
                "detector.suspicon_min",
                "2s",
                "did you mean detector.suspicion_min?",
            ),
            ("durration", "2s", "did you mean duration?"),
            ("colour", "red", "parameters are duration, share,"),
            ("node.name", "a@b", "does not apply to simulations"),
            (
                "suspicion_min",
                "soon",
                "detector.suspicion_min: expected a duration",
            ),
            ("suspicion_min", "1ms", "out of range"),
            (
                "suspicion_min",
                "1m",
                "must not exceed detector.suspicion_max",
            ),
            ("duration", "60", "expected a duration such as \"200ms\""),
            ("duration", "0s", "more than 0s"),
            ("duration", "25h", "at most 24h"),
            ("share", "0", "such as 0.1 or 10%"),
            ("share", "2", "such as 0.1 or 10%"),
            ("split", "9", "such as 1:1, 9:1"),
            ("split", "9:0", "such as 1:1, 9:1"),
            ("cut", "onee-way", "did you mean \"one-way\"?"),
            ("anomalous", "100", "1 to 99"),
            ("anomaly", "stop", "\"io-block\" or \"freeze\""),
            ("zones", "1", "a number of zones, 2 to 64"),
            ("zones", "65", "a number of zones, 2 to 64"),
            ("voters", "0", "a number of voters, 1 to 100"),
            ("voters", "101", "a number of voters, 1 to 100"),
            ("round_trip", "3s", "at most 2s"),
            ("round_trip", "5ms", "such as --set zones=3"),
            ("cpu", "yes", "\"on\" or \"off\""),
        ] {
            let message = wrong(key, value);
            assert!(message.contains(expected), "{key}={value}: {message}");
            assert!(message.contains("--set"), "{key}={value}: {message}");
        }
        let many = vec!["1"; 65].join(":");
        assert!(wrong("split", &many).contains("the maximum is 64"));
    }

    #[test]
    fn an_unsupported_link_failure_mode_is_refused() {
        let cut = |scenario, cut: &str| overrides(&args(scenario, &[("cut", cut)]));
        assert!(cut(ScenarioArg::Partition, "pairs").is_ok());
        assert!(cut(ScenarioArg::Flapping, "one-way").is_ok());
        assert_eq!(cut(ScenarioArg::Crash, "pairs").unwrap().warnings.len(), 1);
        let refusal = cut(ScenarioArg::Asymmetric, "both").unwrap_err();
        assert_eq!(
            refusal.message,
            "--set cut: asymmetric does not support \"both\": expected lossy (default) or \
             one-way"
        );
        assert!(cut(ScenarioArg::Flapping, "lossy").is_err());
    }

    #[test]
    fn a_mass_crash_of_all_nodes_leaves_one() {
        let warnings = |share| {
            let set = [("share", share)];
            overrides(&args(ScenarioArg::MassCrash, &set))
                .unwrap()
                .warnings
        };
        assert_eq!(warnings("99%"), [""; 0]);
        let expected =
            "--set share: 99 of the 100 nodes will crash; one must survive as an observer";
        assert_eq!(warnings("0.999"), [expected]);
        let scale_in = overrides(&args(ScenarioArg::ScaleIn, &[("share", "1")])).unwrap();
        assert_eq!(
            scale_in.warnings,
            [expected.replace("crash", "stop at once")]
        );
    }

    #[test]
    fn baselines_take_parameters_but_no_detector_keys() {
        let mut args = args(ScenarioArg::Steady, &[("duration", "1m")]);
        args.protocol = vec![ProtocolArg::Swim];
        assert!(overrides(&args).is_ok());
        args.set = vec![("suspicion_min".into(), "2s".into())];
        let message = overrides(&args).unwrap_err().message;
        assert!(message.contains("does not apply to swim"), "{message}");
    }

    #[test]
    fn every_listed_parameter_is_handled() {
        for (key, _) in PARAMETERS {
            let mut params = Params::default();
            let value = match key {
                "split" => "1:1",
                "cut" => "both",
                "anomaly" => "freeze",
                "refused" | "cpu" | "checks" => "on",
                "share" | "anomalous" | "voters" => "1",
                "zones" => "2",
                _ => "1s",
            };
            parameter(&mut params, key, value, 2).expect(key);
            assert_ne!(params, Params::default(), "{key}");
        }
    }
}
