//! Reads a running agent's configuration again, for a reload and to foresee its next start.

use std::path::Path;

use super::preflight;
use crate::conditions::NextStart;
use crate::config::{self, ConfigError, Effective, Sources};
use crate::paths::Places;

/// `file` is the file that the agent started with. If that can no longer be seen, the defaults must not
/// replace it.
pub(super) fn load(sources: &Sources, file: Option<&Path>) -> Result<Effective, ConfigError> {
    let effective = config::load(sources)?;
    match effective.hidden_file.clone().filter(|_| file.is_some()) {
        Some(problem) => Err(ConfigError {
            problems: vec![problem],
        }),
        None => Ok(effective),
    }
}

pub(super) fn next_start(sources: &Sources, running: &Effective) -> NextStart {
    let (sources, file) = (sources.clone(), running.file.clone());
    NextStart::follow(move || match load(&sources, file.as_deref()) {
        Ok(effective) => {
            let secret = Places::of_process().secret_file();
            let fatal = preflight::run(&effective, Some(&secret)).fatal;
            (!fatal.is_empty()).then(|| fatal.join("\n"))
        }
        Err(error) => Some(error.to_string()),
    })
}
