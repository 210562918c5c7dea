//! `convoke config`: what a configuration says, before a node runs on it.

use std::io::{ErrorKind, Write};
use std::path::Path;

use anyhow::Context as _;
use convoke::secret::{Keyring, KeyringError};
use convoke::security::Security;
use convoke::{Options, Secret, SecretError};

use crate::agent::credentials::is_pipe;
use crate::args::{ConfigCommand, StartArgs};
use crate::config::{self, ConfigError, Effective, Environment, Origin, Problem, Sources};
use crate::exit::Exit;
use crate::logging::print_error;
use crate::paths::Places;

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

/// Prints the warnings. Fails on an ambiguous value or credentials that a node would refuse.
fn check(effective: &Effective, default_secret: Option<&Path>) -> Result<(), Exit> {
    const SECRET_FILE: &str = "security.secret_file";
    let mut problems = effective.ambiguities.clone();
    let warnings = effective.warnings.iter();
    warnings
        .filter(|warning| !problems.contains(warning))
        .for_each(warn);

    let file = effective
        .settings
        .security
        .secret_file
        .as_deref()
        .or(default_secret)
        .filter(|_| effective.settings.security.uses_secret());
    // Reading a pipe would take the secret from the node.
    if let Some(Err(error)) = file.filter(|file| !is_pipe(file)).map(Keyring::load) {
        let problem = Problem::of_key(
            effective.origin(SECRET_FILE),
            SECRET_FILE,
            error.to_string(),
        );
        match error {
            KeyringError::File(SecretError::Missing { .. }) => {}
            // The node may run as another user.
            KeyringError::File(SecretError::Io { cause, .. })
                if cause.kind() == ErrorKind::PermissionDenied =>
            {
                warn(&problem);
            }
            _ => problems.push(problem),
        }
    }
    problems.extend(check_certificates(effective));
    problems.extend(check_https(effective));
    match problems.is_empty() {
        true => Ok(()),
        false => Err(ConfigError { problems }.into()),
    }
}

/// Only warns if the files or the node's name may be different where the node starts.
fn check_certificates(effective: &Effective) -> Option<Problem> {
    let settings = &effective.settings;
    let files = settings
        .security
        .library()
        .pki
        .filter(|_| settings.security.uses_pki())?;
    let are_present = [&files.ca, &files.cert, &files.key]
        .into_iter()
        .chain(&files.crl)
        .all(|file| file.exists());
    let is_certain = effective.origin("node.name") != Origin::Default
        && are_present
        && rustix::fs::access(&files.key, rustix::fs::Access::READ_OK).is_ok();
    let options = Options {
        security: Security::pki(files),
        ..Options::new(settings.node.name.clone(), Secret::generate())
    };
    let problem = Problem {
        origin: Origin::Default,
        key: None,
        message: options.check_credentials().err()?.to_string(),
    };
    if !is_certain {
        warn(&problem);
    }
    is_certain.then_some(problem)
}

/// Only warns of a file that cannot be read: the node may start on another host or as another user.
fn check_https(effective: &Effective) -> Option<Problem> {
    let http = &effective.settings.http;
    if http.listen == Some(config::http::Listen::Off) {
        return None;
    }
    let problem = |key, message| Problem::of_key(effective.origin(key), key, message);
    match crate::api::tls::Tls::load(http) {
        Ok(tls) => warn(&problem("http.cert", tls?.warning()?)),
        Err(error) if error.is_unreadable => {
            let message = format!("{}; a node does not start without it", error.message);
            warn(&problem(error.key, message));
        }
        Err(error) => return Some(problem(error.key, error.message)),
    }
    None
}

fn warn(warning: &Problem) {
    print_error(&format!("convoke: warning: {warning}\n"));
}

/// The report goes to stderr, so that stdout can be redirected to a file.
fn import(file: &Path, out: &mut dyn Write) -> anyhow::Result<()> {
    let imported = config::import(file).map_err(Exit::from)?;
    write!(out, "{}", imported.toml)?;
    if !imported.skipped.is_empty() {
        print_error(&format!(
            "Not carried over:\n  {}\n",
            imported.skipped.join("\n  ")
        ));
    }
    match imported.incomplete {
        None => Ok(()),
        Some(error) => {
            Err(Exit::from(error)).context("edit the converted configuration before use")
        }
    }
}

/// The configuration that `start` would use.
///
/// # Errors
/// Everything that is wrong with it, as a configuration error.
pub(super) fn load(args: &StartArgs) -> Result<Effective, Exit> {
    Ok(config::load(&sources(args))?)
}

/// Where the configuration of `start` comes from.
pub(super) fn sources(args: &StartArgs) -> Sources {
    Sources {
        file: args.config.clone(),
        environment: Environment::of_process(),
        flags: args.flags(),
    }
}
