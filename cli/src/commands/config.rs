//! `convoke config`: checks, shows or imports a configuration without starting a node.

use std::io::Write;
use std::path::Path;

use anyhow::Context as _;

use crate::agent::preflight;
use crate::args::{ConfigCommand, StartArgs};
use crate::config::{self, ConfigError, Effective, Problem, Sources};
use crate::exit::Exit;
use crate::host::environment::Environment;
use crate::host::logging::{print_error, print_warning};
use crate::host::paths::Places;

pub(super) fn run(command: &ConfigCommand, out: &mut dyn Write) -> anyhow::Result<()> {
    match command {
        ConfigCommand::Check { file: Some(file) } => {
            let effective = config::check_file(file).map_err(Exit::from)?;
            check(&effective, None)?;
            Ok(writeln!(out, "{} is valid.", file.display())?)
        }
        ConfigCommand::Check { file: None } => {
            let effective = load(&StartArgs::default())?;
            check(&effective, Some(&Places::of_process().secret_file()))?;
            let file = effective
                .file
                .as_deref()
                .map_or_else(|| "no file".into(), Path::to_string_lossy);
            Ok(writeln!(
                out,
                "The configuration is valid (environment and {file})."
            )?)
        }
        ConfigCommand::Show(args) => {
            let effective = load(args)?;
            effective.warnings.iter().for_each(warn);
            Ok(write!(
                out,
                "{}",
                config::show(&effective, &Places::of_process())
            )?)
        }
        ConfigCommand::Import { file } => import(file, out),
        ConfigCommand::Default => Ok(write!(out, "{}", config::template())?),
    }
}

/// Prints the warnings. Fails on what a start would refuse.
fn check(effective: &Effective, default_secret: Option<&Path>) -> Result<(), Exit> {
    effective.warnings.iter().for_each(warn);
    let findings = preflight::run(effective, default_secret);
    // Without a file argument, the check is of a start on this host and by this user.
    let is_exact = default_secret.is_some();
    let is_fatal = |it: &Problem| is_exact && findings.fatal.contains(&it.to_string());
    let (fatal, warnings): (Vec<_>, Vec<_>) = findings.warnings.into_iter().partition(is_fatal);
    warnings.iter().for_each(warn);
    let problems = [findings.errors, fatal].concat();
    match problems.is_empty() {
        true => Ok(()),
        false => Err(ConfigError::new(problems).into()),
    }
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
