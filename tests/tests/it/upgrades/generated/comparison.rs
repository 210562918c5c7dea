//! Gives one configuration file to two binaries, and finds where the second breaks with the first.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use convoke_tests::{Fleet, Launch, Run, run};
use toml::Value;

use super::file::File;
use crate::upgrades::compatibility::configuration::parse;

/// The exit code of a configuration error.
const REFUSED: i32 = 78;
/// The defaults that have changed on purpose: a key, its value in the release, and its value now.
const NEW_DEFAULTS: &[(&str, i64, i64)] = &[("detector.rumors_max", 16_384, 131_072)];

pub(super) struct Comparison {
    pub(super) released: Launch,
    pub(super) current: Launch,
    pub(super) exceptions: Vec<Exception>,
    /// Where the file is written.
    pub(super) path: PathBuf,
}

/// Settings that the current build refuses or reads differently, on purpose.
///
/// A file that has all these lines is compared without them, so they hide no other difference.
#[derive(Clone, Copy)]
pub(super) struct Exception {
    /// Whole lines, as a failure prints them.
    pub(super) lines: &'static [&'static str],
    /// The wrong result that the previous release gives.
    pub(super) corrects: &'static str,
}

impl Comparison {
    pub(super) fn release_accepts(&self, file: &File) -> bool {
        self.write(&file.lines());
        self.is_accepted()
    }

    /// Returns whether the release accepts these lines, or a difference that is no exception.
    pub(super) fn compare(&self, lines: &[String]) -> Result<bool, String> {
        let outcome = self.compare_exactly(lines);
        let has = |line: &&str| lines.iter().any(|it| it == line);
        let mut exceptions = self.exceptions.iter();
        match exceptions.find(|it| !it.lines.is_empty() && it.lines.iter().all(has)) {
            Some(exception) if outcome.is_err() => {
                let mut rest = lines.to_vec();
                rest.retain(|line| !exception.lines.contains(&line.as_str()));
                if self.compare(&rest)? {
                    Ok(true)
                } else {
                    outcome
                }
            }
            _ => outcome,
        }
    }

    /// Fails unless the lines of each exception make a difference, and none of them can be left out.
    pub(super) fn check_exceptions(&self) -> Result<(), String> {
        for exception in &self.exceptions {
            let differs_without = |omitted: Option<&str>| {
                let lines = exception.lines.iter().filter(|it| Some(**it) != omitted);
                let lines: Vec<_> = lines.map(ToString::to_string).collect();
                self.compare_exactly(&lines).is_err()
            };
            if !differs_without(None) {
                return Err(format!("stale: {}", exception.corrects));
            }
            if let Some(line) = exception.lines.iter().find(|it| differs_without(Some(it))) {
                return Err(format!("does not need {line}: {}", exception.corrects));
            }
        }
        Ok(())
    }

    fn compare_exactly(&self, lines: &[String]) -> Result<bool, String> {
        self.write(lines);
        if !self.is_accepted() {
            return Ok(false);
        }
        let succeeded = |run: Run| match run.code {
            Some(0) => Ok(run.stdout),
            _ => Err(format!("only the release accepts the file: {}", run.stderr)),
        };
        succeeded(self.config(&self.current, &["check"]))?;
        let show = |launch| self.config(launch, &["show", "--config"]);
        let mut released = values(&show(&self.released).expect_code(0).stdout);
        for &(key, before, now) in NEW_DEFAULTS {
            if !lines.iter().any(|line| line.starts_with(key))
                && let Some(Some(value)) = released.get_mut(key)
                && *value == Value::Integer(before)
            {
                *value = Value::Integer(now);
            }
        }
        let current = values(&succeeded(show(&self.current))?);
        let changes: Vec<_> = (released.iter())
            .filter(|(key, value)| current.get(*key) != Some(value))
            .map(|(key, value)| format!("{key} was {value:?}, and is {:?}", current.get(key)))
            .collect();
        changes.is_empty().then_some(true).ok_or(changes.join("\n"))
    }

    fn write(&self, lines: &[String]) {
        fs::write(&self.path, lines.join("\n")).expect("the folder is writable");
    }

    /// Whether the release accepts the file that was written last.
    fn is_accepted(&self) -> bool {
        let checked = self.config(&self.released, &["check"]);
        assert_matches!(checked.code, Some(0 | REFUSED), "{checked:?}");
        checked.code == Some(0)
    }

    fn config(&self, launch: &Launch, args: &[&str]) -> Run {
        run(launch.command(&["config"]).args(args).arg(&self.path))
    }
}

/// The effective values in the output of `config show`, which lists a key without one in a comment.
fn values(shown: &str) -> BTreeMap<String, Option<Value>> {
    let comments = shown.lines().filter_map(|line| line.strip_prefix("# "));
    let unset = comments.filter_map(|line| line.split_once(" (not set)"));
    let set = parse(shown).into_iter().map(|(key, it)| (key, Some(it)));
    set.chain(unset.map(|(key, _)| (key.to_owned(), None)))
        .collect()
}

const NAME: &str = r#"cluster.name = "shop""#;
const LEVEL: &str = r#"log.level = "debug""#;
const FORMAT: &str = r#"log.format = "json""#;

/// Compares the current build with itself. Variables make the second ignore `NAME` and `LEVEL`.
fn with_overrides(lines: &'static [&'static str]) -> Comparison {
    let fleet = Fleet::new();
    let current = fleet.launch(1).env("CONVOKE_CLUSTER_NAME", "convoke");
    let exception = Exception {
        lines,
        corrects: "the example",
    };
    Comparison {
        released: fleet.launch(1),
        current: current.env("CONVOKE_LOG_LEVEL", "info"),
        exceptions: vec![exception],
        path: fleet.folder().join("example.toml"),
    }
}

#[test]
fn an_exception_hides_no_other_difference() {
    let mut comparison = with_overrides(&[NAME]);
    let file = |lines: [&str; 2]| lines.map(String::from);
    assert_eq!(comparison.compare(&file([NAME, FORMAT])), Ok(true));
    assert_eq!(comparison.compare(&file([NAME, "a = 1"])), Ok(false));
    let difference = comparison.compare(&file([NAME, LEVEL])).unwrap_err();
    assert!(difference.starts_with("log.level was"), "{difference}");
    let other_value = file([r#"cluster.name = "bank""#, FORMAT]);
    let difference = comparison.compare(&other_value).unwrap_err();
    assert!(difference.starts_with("cluster.name was"), "{difference}");

    comparison.current = comparison.current.env("CONVOKE_CLUSTER_EXPECT", "3");
    let difference = comparison.compare(&[]).unwrap_err();
    assert!(difference.contains("expect was None"), "{difference}");
    comparison.current = comparison.current.env("CONVOKE_CLUSTER_EXPECT", "0");
    let difference = comparison.compare(&file([NAME, FORMAT])).unwrap_err();
    assert!(difference.starts_with("only the release"), "{difference}");
}

#[test]
fn an_exception_that_is_stale_or_too_broad_is_reported() {
    let check = |lines| with_overrides(lines).check_exceptions();
    assert_eq!(check(&[NAME]), Ok(()));
    assert_eq!(check(&[FORMAT]), Err("stale: the example".into()));
    let too_broad = format!("does not need {FORMAT}: the example");
    assert_eq!(check(&[NAME, FORMAT]), Err(too_broad));
}
