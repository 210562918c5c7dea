//! Configuration from the environment. Every key has a variable: `node.name` is
//! `CONVOKE_NODE_NAME`.

use std::ffi::OsStr;

use super::error::{ConfigError, Problem, nearest};
use super::key;
use super::origin::Origin;
use super::value::{Parse, Raw};
use super::{Assignment, Effective, emqx, service_links};
use crate::host::environment::Environment;

const PREFIX: &str = "CONVOKE_";
/// The variable that names the configuration file.
pub(super) const CONFIG: &str = "CONVOKE_CONFIG";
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

impl Environment {
    /// The keys that the environment sets. An empty variable counts as unset.
    pub(super) fn assignments(&self, problems: &mut Vec<Problem>) -> Vec<Assignment> {
        let mut found = self.epmd();
        for (variable, value) in self
            .variables()
            .filter(|(name, value)| is_ours(name, value))
        {
            let origin = Origin::Environment(variable.clone());
            match (
                key::all().iter().find(|key| key.variable() == *variable),
                value.to_str(),
            ) {
                (None, _) => problems.push(unknown(variable, origin)),
                (Some(_), Some("")) => {}
                (Some(key), Some(word)) => {
                    found.push(Assignment {
                        key,
                        raw: Raw::Word(word.to_owned()),
                        origin,
                    });
                }
                (Some(key), None) => {
                    let message = "the value is not UTF-8".to_owned();
                    problems.push(Problem {
                        origin,
                        key: Some(key.path.to_owned()),
                        message,
                    });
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
            Some(Problem {
                message: self.warning(name, effective)?,
                origin: Origin::Environment(name.clone()),
                key: None,
            })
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
        if name == EPMD
            && !self.epmd().is_empty()
            && bool::parse(&Raw::Word(value.into())) == Ok(false)
        {
            return Some(format!(
                "{value:?} turns epmd mode on: use 0 to turn it off"
            ));
        }
        let key = emqx_key(name).filter(|key| effective.origin(key.path) == Origin::Default)?;
        Some(format!("has no effect: set {} instead", key.variable()))
    }

    fn epmd(&self) -> Vec<Assignment> {
        let on = self
            .text(EPMD)
            .is_some_and(|value| !["0", "false", "no", "off"].contains(&value));
        let key = key::find("node.port_mapping").expect("the key exists: it is in the list");
        let (raw, origin) = (Raw::Word("epmd".into()), Origin::Environment(EPMD.into()));
        if on {
            vec![Assignment { key, raw, origin }]
        } else {
            Vec::new()
        }
    }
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

/// Release 0.1.0 ignored these variables whatever their value, so they must not prevent a start.
fn is_tolerated(name: &str) -> bool {
    name == "CONVOKE_PORT"
        || name.starts_with("CONVOKE_PORT_")
        || name.starts_with("CONVOKE_SERVICE_")
}

/// The key that corresponds to one of EMQX's variables, such as `EMQX_CLUSTER__NAME`.
pub(super) fn emqx_key(variable: &str) -> Option<&'static key::Key> {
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
    let message = format!("unknown variable{hint}");
    Problem {
        origin,
        key: None,
        message,
    }
}
