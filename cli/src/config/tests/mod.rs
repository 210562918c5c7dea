//! Tests of the configuration, by subject, and their shared helpers.

mod errors;
mod keys;
mod sources;
mod tuning;
mod validation;
mod variables;

use std::time::Duration;

use convoke_core::Config as EngineConfig;

use super::*;
use crate::host::paths::Places;

const FILE: &str = "c.toml";

/// Loads a configuration from the text of a file.
fn from_text(text: &str) -> Result<Effective, ConfigError> {
    check(&Document::new(Path::new(FILE), text.to_owned()))
}

/// The single problem of a file with this text.
fn problem(text: &str) -> String {
    let error = from_text(text).expect_err(text);
    assert_eq!(error.problems.len(), 1, "{error}");
    error.to_string()
}

fn from_environment(variables: &[(&str, &str)]) -> Result<Effective, ConfigError> {
    load_from("", variables, &[])
}

/// As [`load`], with `text` written to a temporary file.
fn load_from(
    text: &str,
    variables: &[(&str, &str)],
    flags: &[(&str, &str)],
) -> Result<Effective, ConfigError> {
    let folder = tempfile::tempdir().expect("a folder for the test");
    let file = folder.path().join(FILE);
    std::fs::write(&file, text).expect("the folder is ours");
    let flag = |(key, value): &(&str, &str)| Flag {
        key: (*key).into(),
        value: (*value).into(),
        flag: "--set".into(),
    };
    load(&Sources {
        file: Some(file),
        environment: Environment::of(variables),
        flags: flags.iter().map(flag).collect(),
    })
}
