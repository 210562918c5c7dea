//! The environment variables of a process, as a value that tests can construct.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

/// A snapshot of environment variables.
#[derive(Clone, Debug, Default)]
pub(crate) struct Environment {
    variables: BTreeMap<String, OsString>,
}

impl Environment {
    /// The environment of this process.
    pub(crate) fn of_process() -> Self {
        // The first name of an environment file may begin with the file's byte order mark.
        let marks = ['\u{feff}', char::REPLACEMENT_CHARACTER];
        let named = std::env::vars_os().map(|(name, value)| {
            let name = name.to_string_lossy();
            (name.trim_start_matches(marks).to_owned(), value)
        });
        Self {
            variables: named.collect(),
        }
    }

    #[cfg(test)]
    pub(crate) fn of(variables: &[(&str, &str)]) -> Self {
        let owned = variables
            .iter()
            .map(|(name, value)| ((*name).to_owned(), OsString::from(value)));
        Self {
            variables: owned.collect(),
        }
    }

    /// The value of a variable without a final line end, unless it is unset, empty or not UTF-8.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.value(name)?.to_str()
    }

    /// The value of a variable as a path without a final line end, unless it is unset or empty.
    pub(crate) fn path(&self, name: &str) -> Option<std::path::PathBuf> {
        self.value(name).map(Into::into)
    }

    fn value(&self, name: &str) -> Option<&OsStr> {
        let bytes = self.variables.get(name)?.as_bytes();
        let last = bytes.iter().rposition(|byte| !b"\r\n".contains(byte))?;
        Some(OsStr::from_bytes(&bytes[..=last]))
    }

    /// Every variable, in the order of the names.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (&String, &OsString)> {
        self.variables.iter()
    }
}
