//! Recognizes YAML, such as a Helm chart's values, which the importer does not read.

use crate::config::Origin;
use crate::config::error::ConfigError;
use crate::config::file::Document;

/// Replaces the error of an import if the file is YAML. Some YAML is valid HOCON, so only a file that
/// could not be imported is tested.
pub(super) fn explain(error: ConfigError, document: &Document) -> ConfigError {
    if !is_yaml(document) {
        return error;
    }
    let message = "this looks like YAML, which cannot be imported: specify EMQX's emqx.conf or \
        cluster.conf, or Serf's JSON. If the YAML embeds such a file, save that part by itself";
    ConfigError::of(Origin::file(document.path()), message.into())
}

pub(super) fn is_yaml(document: &Document) -> bool {
    let extension = document.path().extension().unwrap_or_default();
    extension == "yaml" || extension == "yml" || looks_like_yaml(document.text())
}

/// Whether every unindented line is a document marker, a list item or a key with a colon. HOCON would
/// have dots in its keys, or open a brace.
fn looks_like_yaml(text: &str) -> bool {
    let is_key = |key: &str| {
        key.chars()
            .all(|c| c.is_ascii_alphanumeric() || "_-".contains(c))
    };
    let is_yaml = |line: &str| {
        let is_pair = line.split_once(':').is_some_and(|(key, value)| {
            is_key(key) && (!value.contains('{') || value.trim() == "{}")
        });
        is_pair || line.starts_with("---") || line.starts_with("- ")
    };
    let lines = text.trim_start_matches('\u{feff}').lines();
    let mut outer = lines
        .filter(|line| !line.is_empty() && !line.starts_with([' ', '\t', '#']))
        .peekable();
    outer.peek().is_some() && outer.all(is_yaml)
}
