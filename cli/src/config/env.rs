//! Configuration from the environment. Every key has a variable: `node.name` is
//! `CONVOKE_NODE_NAME`.

use std::ffi::OsStr;
use std::path::PathBuf;

use super::error::{ConfigError, Problem, nearest};
use super::key;
use super::origin::Origin;
use super::screen::{self, Content, LINE_ENDS};
use super::value::{Raw, read};
use super::{Assignment, Effective, emqx, service_links};
use crate::host::environment::Environment;

const PREFIX: &str = "CONVOKE_";
/// The variable that names the configuration file.
const CONFIG: &str = "CONVOKE_CONFIG";
/// `CONVOKE_` variables that are not configuration keys. Client commands read some of them. The
/// others are set for event handlers and for the command that `lead` runs.
const CLIENT: [&str; 9] = [
    "CONVOKE_URL",
    "CONVOKE_TOKEN",
    "CONVOKE_CA_FILE",
    "CONVOKE_EVENT",
    "CONVOKE_EVENT_NAME",
    "CONVOKE_EVENT_NODE",
    "CONVOKE_EVENT_SEQUENCE",
    "CONVOKE_ELECTION",
    "CONVOKE_FENCING_TOKEN",
];
/// Turns on epmd mode.
const EPMD: &str = "WITH_EPMD";
/// The directories of the default data directory and secret file.
const BASE_DIRECTORIES: [&str; 2] = ["XDG_STATE_HOME", "XDG_CONFIG_HOME"];

impl Environment {
    /// The configuration file that the environment names.
    ///
    /// # Errors
    /// If its name is in quotes, or has a comment.
    pub(super) fn file(&self) -> Result<Option<PathBuf>, ConfigError> {
        let text = self.text(CONFIG).unwrap_or_default();
        let checked = word(CONFIG, text).and_then(|raw| screen::clean(Content::Path, &raw));
        let origin = Origin::Environment(CONFIG.into());
        checked.map_err(|reason| ConfigError::of(origin, reason.into()))?;
        Ok(self.path(CONFIG))
    }

    /// The keys that the environment sets. An empty variable counts as unset.
    pub(super) fn assignments(&self, problems: &mut Vec<Problem>) -> Vec<Assignment> {
        let mut found: Vec<_> = self.epmd(problems).into_iter().collect();
        for (variable, value) in self.variables() {
            let origin = Origin::Environment(variable.clone());
            let text = value.to_string_lossy();
            let is_empty = text.trim_matches(LINE_ENDS).is_empty();
            if BASE_DIRECTORIES.contains(&variable.as_str()) && !is_empty {
                let reason = read::<PathBuf>(&Raw::Word(text.into())).err();
                problems.extend(reason.map(|reason| Problem::of(origin, reason)));
            } else if is_ours(variable, value) {
                let key = key::all().iter().find(|key| key.variable() == *variable);
                let Some(key) = key else {
                    problems.push(unknown(variable, origin));
                    continue;
                };
                let text = value.to_str().ok_or("the value is not UTF-8");
                match text.and_then(|text| word(key.path, text)) {
                    Ok(_) if is_empty => {}
                    Ok(raw) => found.push(Assignment { key, raw, origin }),
                    Err(reason) => problems.push(Problem::of_key(origin, key.path, reason.into())),
                }
            }
        }
        found
    }

    /// Checks for unknown `CONVOKE_` variables, which are usually typos.
    ///
    /// # Errors
    /// One problem for each unknown variable.
    pub(crate) fn check_names(&self) -> Result<(), ConfigError> {
        let unknown_names = self
            .variables()
            .filter(|(name, value)| is_ours(name, value))
            .map(|(name, _)| name)
            .filter(|name| !key::all().iter().any(|key| key.variable() == **name));
        let problems: Vec<Problem> = unknown_names
            .map(|name| unknown(name, Origin::Environment(name.clone())))
            .collect();
        match problems.is_empty() {
            true => Ok(()),
            false => Err(ConfigError::new(problems)),
        }
    }

    /// Warns of variables that were probably meant for this node, but do not do what the user would expect.
    pub(super) fn warnings(&self, effective: &Effective) -> Vec<Problem> {
        let warning = |name: &String| {
            let message = self.warning(name, effective)?;
            Some(Problem::of(Origin::Environment(name.clone()), message))
        };
        self.variables()
            .map(|(name, _)| name)
            .filter_map(warning)
            .collect()
    }

    fn warning(&self, name: &str, effective: &Effective) -> Option<String> {
        let value = self.text(name)?;
        if is_tolerated(name) && !is_link(name, value.as_ref()) {
            return Some("has no effect: to choose the address or port, set node.listen (CONVOKE_NODE_LISTEN)".into());
        }
        let key = emqx_key(name).filter(|key| effective.origin(key.path) == Origin::Default)?;
        Some(format!("has no effect: set {} instead", key.variable()))
    }

    fn epmd(&self, problems: &mut Vec<Problem>) -> Option<Assignment> {
        let origin = Origin::Environment(EPMD.into());
        let is_on = read(&Raw::Word(self.text(EPMD)?.into())).unwrap_or_else(|reason| {
            problems.push(Problem::of(origin.clone(), reason));
            false
        });
        let key = key::find("node.port_mapping").expect("the key exists: it is in the list");
        let raw = Raw::Word("epmd".into());
        is_on.then_some(Assignment { key, raw, origin })
    }
}

fn word(path: &str, text: &str) -> Result<Raw, &'static str> {
    screen::comment(path, text).map(|()| Raw::Word(text.to_owned()))
}

fn is_ours(name: &str, value: &OsStr) -> bool {
    name.starts_with(PREFIX)
        && name != CONFIG
        && !CLIENT.contains(&name)
        && !is_link(name, value)
        && !is_tolerated(name)
}

fn is_link(name: &str, value: &OsStr) -> bool {
    service_links::matches(name, &value.to_string_lossy())
}

/// Platforms set these variables for a service named `convoke`, so they must not prevent a start.
fn is_tolerated(name: &str) -> bool {
    name == "CONVOKE_PORT"
        || name.starts_with("CONVOKE_PORT_")
        || name.starts_with("CONVOKE_SERVICE_")
}

/// The key that corresponds to one of EMQX's variables, such as `EMQX_CLUSTER__NAME`.
fn emqx_key(variable: &str) -> Option<&'static key::Key> {
    match variable.strip_prefix("EMQX_")? {
        "NODE_NAME" | "NAME" | "HOST" => key::find("node.name"),
        name => emqx::equivalent(&name.to_lowercase().replace("__", ".")),
    }
}

fn unknown(variable: &str, origin: Origin) -> Problem {
    let variables: Vec<String> = key::all().iter().map(key::Key::variable).collect();
    let near = nearest(
        variable,
        variables
            .iter()
            .map(String::as_str)
            .chain([CONFIG])
            .chain(CLIENT),
    );
    // The nearest name would invite the secret itself as the value of a path.
    let holds_secret = variable.ends_with("_SECRET") || variable.ends_with("_COOKIE");
    let hint = match near.filter(|_| !holds_secret) {
        Some(near) => format!(": did you mean {near}?"),
        None if holds_secret || variable.contains("_SECRET_") => {
            ": the secret is read only from a file: unset this variable, and set CONVOKE_SECURITY_SECRET_FILE to the file's path".to_owned()
        }
        None => String::new(),
    };
    Problem::of(origin, format!("unknown variable{hint}"))
}
