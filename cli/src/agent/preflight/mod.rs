//! Finds the errors and warnings that `start` would report about addresses, certificates and other
//! files. It runs the same checks as `start`.
//!
//! A configuration is often checked on another host or as another user. So a file that cannot be
//! read here is only a warning, unless this host's agent cannot read it either. If the configuration does not set `node.name`, a certificate or
//! data directory that does not match the default name is also only a warning.

mod file_access;
mod renaming;
pub(super) mod second_secret;
pub(super) mod unnamed;

use std::io::ErrorKind::PermissionDenied;
use std::path::Path;

use convoke::secret::{Keyring, KeyringError};
use convoke::security::{ConcernKind, CredentialError};
use convoke::{Options, SecretError, StoreError};
use rustix::fs::{Access, access};
use rustix::io::Errno;

use super::credentials::is_pipe;
use crate::agent::api::tls::{FileError, Tls};
use crate::agent::{api, discovery};
use crate::config::http::Listen;
use crate::config::{Discovery, Effective, Origin, Problem, pitfalls};
use crate::host::paths::Places;
use crate::text::escape;

#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) errors: Vec<Problem>,
    pub(crate) warnings: Vec<Problem>,
    /// The errors and warnings that would stop a start on this host, as this user.
    pub(crate) fatal: Vec<String>,
}

/// `default_secret` is the secret file to check if the configuration names none.
pub(crate) fn run(effective: &Effective, default_secret: Option<&Path>) -> Findings {
    let settings = &effective.settings;
    let default_dir = || Places::of_process().data_dir(&settings.node.name);
    let data_dir = settings.node.data_dir.clone().unwrap_or_else(default_dir);
    let security = settings.security.library();
    let options = settings.options(security, Some(data_dir.clone()), None);
    let is_named = effective.origin("node.name") != Origin::Default;
    let mut findings = Findings::default();
    findings.secret(effective, default_secret);
    findings.outcome(options.check_addresses(), true);
    findings.warn_of_key(effective, "node.name", pitfalls::unfindable_name(settings));
    findings.certificates(&options, is_named);
    let stored = options.check_data_dir();
    let is_denied =
        matches!(&stored, Err(StoreError::Io { cause, .. }) if cause.kind() == PermissionDenied);
    findings.outcome(stored, is_named && !is_denied);
    // A file that is checked by itself may be shared by hosts that get their names elsewhere.
    if default_secret.is_some()
        && let Err(refusal) = unnamed::refuse_remote_seeds(effective, &data_dir)
    {
        // It is not fatal, because the agent's command line may have the name.
        findings.add(refusal.to_string(), false);
    }

    let tokens = [
        &settings.http.token_file,
        &settings.http.read_token_file,
        &settings.http.service_token_file,
    ];
    let http = api::check::check(&settings.http, &settings.node.name);
    let http = http.map(|()| None).map_err(|error| format!("{error:#}"));
    findings.outcome(http, tokens.into_iter().flatten().all(|it| is_readable(it)));

    if settings.http.listen != Some(Listen::Off) {
        match Tls::load(&settings.http) {
            Ok(tls) => {
                let warning = tls.and_then(|tls| tls.warning());
                findings.warn_of_key(effective, "http.cert", warning);
            }
            Err(error) if error.is_unreadable => {
                let message = format!("{}; a node does not start without it", error.message);
                findings.warn_of_key(effective, error.key, Some(message));
                (findings.fatal).extend(findings.warnings.last().map(Problem::to_string));
            }
            Err(FileError { key, message, .. }) => {
                let problem = Problem::of_key(effective.origin(key), key, message);
                findings.fatal.push(problem.to_string());
                findings.errors.push(problem);
            }
        }
    }

    let etcd = &settings.cluster.etcd;
    let files = discovery::etcd_tls(etcd).filter(|_| settings.cluster.discovery == Discovery::Etcd);
    if let Some(files) = files {
        let paths = [&etcd.cacertfile, &etcd.certfile, &etcd.keyfile];
        let checked = files
            .check()
            .map_err(|it| format!("cluster.etcd.ssl: {it}"));
        findings.outcome(
            checked,
            paths.into_iter().flatten().all(|it| is_readable(it)),
        );
    }
    let listeners = [
        api::tcp::address(&settings.http, &settings.node.name),
        settings.dns.address(&settings.node.name),
    ];
    if let [Some(http), Some(dns)] = listeners
        && settings.http.listen.is_some()
        && http == dns
        && http.port() != 0
    {
        let message =
            format!("http.listen and dns.listen are both {http}: give one of them another port");
        findings.outcome(Err::<Option<String>, _>(message), true);
    }
    if let Some(warning) = renaming::warning(effective, &data_dir) {
        findings.add(warning, false);
    }
    let is_agent = file_access::is_agent(effective, &data_dir);
    let denials = file_access::denials(effective, &data_dir);
    if default_secret.is_some() && denials.is_empty() {
        let secret = settings.security.secret_path();
        let is_generated = !settings.security.uses_pki() && !secret.exists();
        findings.outcome(creatable("node.data_dir", &data_dir), false);
        if is_generated {
            findings.outcome(creatable("security.secret_file", &secret), false);
        }
    }
    for denial in denials {
        // The others are about another user than the one that this process runs as.
        (findings.fatal).extend(is_agent.then(|| denial.clone()));
        findings.add(denial, true);
    }
    findings
}

impl Findings {
    fn secret(&mut self, effective: &Effective, default: Option<&Path>) {
        const KEY: &str = "security.secret_file";
        let security = &effective.settings.security;
        let file = security.secret_file.as_deref().or(default);
        // A pipe is not read, because that would consume the secret before the node gets it.
        let file = file.filter(|file| security.uses_secret() && !is_pipe(file));
        let Some(Err(error)) = file.map(Keyring::load) else {
            return;
        };
        let problem = Problem::of_key(effective.origin(KEY), KEY, error.to_string());
        let list = match error {
            // `start` generates a missing secret file, except during a change of security mode.
            KeyringError::File(SecretError::Missing { .. }) if !security.uses_pki() => return,
            KeyringError::File(SecretError::Missing { .. }) => &mut self.warnings,
            KeyringError::File(SecretError::Io { cause, .. })
                if cause.kind() == PermissionDenied =>
            {
                &mut self.warnings
            }
            _ => &mut self.errors,
        };
        self.fatal.push(problem.to_string());
        list.push(problem);
    }

    fn certificates(&mut self, options: &Options, is_named: bool) {
        match options.credential_concerns() {
            Ok(concerns) => {
                for concern in concerns {
                    let is_certain = is_named || concern.kind != ConcernKind::WrongName;
                    self.add(concern.message, concern.kind.is_error() && is_certain);
                }
            }
            Err(error) => {
                let is_unread =
                    matches!(&error, CredentialError::File { path, .. } if !is_readable(path));
                self.outcome(Err::<Option<String>, _>(error), !is_unread);
                if is_unread {
                    let skipped = "certificates and revocation lists were not checked: run this command where all their files can be read";
                    self.add(skipped.into(), false);
                }
            }
        }
    }

    /// Records a check's warnings or its error. The error fails the command if `is_certain`, and is
    /// otherwise a warning.
    fn outcome(
        &mut self,
        outcome: Result<impl IntoIterator<Item = String>, impl ToString>,
        is_certain: bool,
    ) {
        match outcome {
            Ok(warnings) => warnings.into_iter().for_each(|it| self.add(it, false)),
            Err(error) => {
                self.fatal.push(escape::message(&error.to_string()));
                self.add(error.to_string(), is_certain);
            }
        }
    }

    fn warn_of_key(&mut self, effective: &Effective, key: &'static str, message: Option<String>) {
        let problem = |message| Problem::of_key(effective.origin(key), key, message);
        self.warnings.extend(message.map(problem));
    }

    fn add(&mut self, message: String, is_error: bool) {
        let problem = Problem {
            origin: Origin::Default,
            key: None,
            message,
        };
        match is_error {
            true => self.errors.push(problem),
            false => self.warnings.push(problem),
        }
    }
}

/// Fails if this user may not write to `path`, or to the directory in which a start would create it.
fn creatable(key: &str, path: &Path) -> Result<Option<String>, String> {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.into());
    match path.ancestors().find(|it| it.exists()) {
        Some(nearest) if access(nearest, Access::WRITE_OK) == Err(Errno::ACCESS) => Err(format!(
            "{key}: this user cannot write to {}: change its owner, or choose another path",
            nearest.display()
        )),
        _ => Ok(None),
    }
}

pub(super) fn is_readable(path: &Path) -> bool {
    access(path, Access::READ_OK).is_ok()
}
