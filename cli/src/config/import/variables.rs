//! Recognizes EMQX's environment variables, as in an env file or a Compose file, which the importer does
//! not read.

use std::collections::BTreeMap;

use super::yaml;
use crate::config::Origin;
use crate::config::env::emqx_key;
use crate::config::error::ConfigError;
use crate::config::file::Document;

/// What precedes a variable in a shell script, a YAML list, a Containerfile, `docker run` and a unit.
const PREFIXES: [&str; 6] = ["export ", "- name: ", "- ", "ENV ", "-e ", "Environment="];

/// Replaces the error of an import if the file sets such variables, or adds to that about YAML. Values are
/// never shown, because one may be the cookie.
pub(super) fn explain(mut error: ConfigError, document: &Document) -> ConfigError {
    let lines = document.text().trim_start_matches('\u{feff}').lines();
    let names: Vec<_> = lines.filter_map(variable).collect();
    if names.is_empty() {
        return error;
    }
    let pair = |name| Some((emqx_key(name)?.variable(), name));
    let pairs: BTreeMap<_, _> = names.into_iter().filter_map(pair).collect();
    let pairs: Vec<_> = (pairs.iter())
        .map(|(ours, theirs)| format!("{ours} for {theirs}"))
        .collect();
    let fix = if pairs.is_empty() {
        "none of them has an equivalent, so specify EMQX's emqx.conf or cluster.conf".to_owned()
    } else {
        format!("in the node's environment, set {}", pairs.join(", "))
    };
    let message =
        format!("this file sets EMQX_* variables, which `config import` does not read: {fix}");
    if !yaml::is_yaml(document) {
        error.problems.clear();
    }
    let added = ConfigError::of(Origin::file(document.path()), message);
    error.problems.extend(added.problems);
    error
}

/// The name of the variable with which a line begins.
fn variable(line: &str) -> Option<&str> {
    let line = line.trim_start();
    let bare = PREFIXES.iter().find_map(|it| line.strip_prefix(it));
    let text = bare.unwrap_or(line).trim_start_matches([' ', '"', '\'']);
    let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.next().filter(|name| name.starts_with("EMQX_"))
}
