//! `convoke config`: checks, shows or imports a configuration without starting a node.

use std::io::Write;
use std::path::Path;

use anyhow::Context as _;
use serde_json::{Value, json};

use super::{print_json, print_result};
use crate::agent::preflight;
use crate::args::{ConfigCommand, StartArgs};
use crate::config::{self, ConfigError, Effective, Problem, Shown, Sources};
use crate::exit::Exit;
use crate::host::environment::Environment;
use crate::host::logging::{print_error, print_warning};
use crate::host::paths::Places;

pub(super) fn run(command: &ConfigCommand, out: &mut dyn Write) -> anyhow::Result<()> {
    match command {
        ConfigCommand::Check {
            file: Some(file),
            json,
        } => {
            let effective = config::check_file(file).map_err(Exit::from)?;
            let result = check(&effective, None)?;
            print_result(out, *json, &result, format!("{} is valid.", file.display()))
        }
        ConfigCommand::Check { file: None, json } => {
            let effective = load(&StartArgs::default())?;
            let result = check(&effective, Some(&Places::of_process().secret_file()))?;
            let file = effective
                .file
                .as_deref()
                .map_or_else(|| "no file".into(), Path::to_string_lossy);
            let text = format!("The configuration is valid (environment and {file}).");
            print_result(out, *json, &result, text)
        }
        ConfigCommand::Show { start, json } => {
            let effective = load(start)?;
            effective.warnings.iter().for_each(warn);
            let places = Places::of_process();
            if !json {
                return Ok(write!(out, "{}", config::show(&effective, &places))?);
            }
            let keys = config::shown(&effective, &places).into_iter().map(to_json);
            print_json(out, &keys.collect::<anyhow::Result<Vec<_>>>()?)
        }
        ConfigCommand::Import { file } => import(file, out),
        ConfigCommand::Default => Ok(write!(out, "{}", config::template())?),
    }
}

fn to_json(Shown { key, value, origin }: Shown) -> anyhow::Result<Value> {
    let value = value.map(|it| it.parse::<toml::Value>()).transpose();
    let value = value.with_context(|| format!("cannot write {key} as JSON"))?;
    Ok(json!({"key": key, "value": value, "origin": origin}))
}

/// Prints the warnings, and returns the result for `--json`. Fails on what a start would refuse.
fn check(effective: &Effective, default_secret: Option<&Path>) -> Result<Value, Exit> {
    effective.warnings.iter().for_each(warn);
    let findings = preflight::run(effective, default_secret);
    // Without a file argument, the check is of a start on this host and by this user.
    let is_exact = default_secret.is_some();
    let is_fatal = |it: &Problem| is_exact && findings.fatal.contains(&it.to_string());
    let (fatal, warnings): (Vec<_>, Vec<_>) = findings.warnings.into_iter().partition(is_fatal);
    warnings.iter().for_each(warn);
    let problems = [findings.errors, fatal].concat();
    if !problems.is_empty() {
        return Err(ConfigError::new(problems).into());
    }
    let warnings = effective.warnings.iter().chain(&warnings);
    let warnings: Vec<_> = warnings.map(ToString::to_string).collect();
    let file = effective.file.as_deref().map(Path::to_string_lossy);
    Ok(json!({"valid": true, "file": file, "warnings": warnings}))
}

fn warn(warning: &Problem) {
    print_warning(&format!("convoke: warning: {warning}\n"));
}

/// Fails unless the result passes `config check FILE`. The report goes to stderr, so that stdout can be
/// redirected to a file.
fn import(file: &Path, out: &mut dyn Write) -> anyhow::Result<()> {
    let imported = config::import(file).map_err(Exit::from)?;
    write!(out, "{}", imported.toml)?;
    for (heading, lines) in [
        ("Not carried over", imported.skipped),
        ("Check before you start", imported.notes),
    ] {
        if !lines.is_empty() {
            print_error(&format!("{heading}:\n  {}\n", lines.join("\n  ")));
        }
    }
    let mut problems = imported.incomplete;
    if let Some(effective) = &imported.effective {
        problems.extend(preflight::run(effective, None).errors);
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(Exit::from(ConfigError::new(problems)))
        .context("edit the converted configuration before use")
}

/// The configuration that `start` would use.
///
/// # Errors
/// A configuration error that lists the problems.
pub(super) fn load(args: &StartArgs) -> Result<Effective, Exit> {
    Ok(config::load(&sources(args))?)
}

/// The file, environment and flags from which `start` reads its configuration.
pub(super) fn sources(args: &StartArgs) -> Sources {
    Sources {
        file: args.config.clone(),
        environment: Environment::of_process(),
        flags: args.flags(),
    }
}
