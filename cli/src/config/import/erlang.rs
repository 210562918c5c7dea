//! Recognizes Erlang terms, such as a `sys.config` or `app.config`, which the importer does not read.

use crate::config::Origin;
use crate::config::error::ConfigError;
use crate::config::file::Document;

/// Replaces the error of an import if the file has Erlang terms.
pub(super) fn explain(error: ConfigError, document: &Document) -> ConfigError {
    if !begins_with_tuple(document.text()) {
        return error;
    }
    let message = "this looks like Erlang terms, which `config import` does not read: specify EMQX's \
        emqx.conf or cluster.conf, or copy the settings into the output of `convoke config default`";
    ConfigError::of(Origin::file(document.path()), message.into())
}

/// Whether the text begins with `{atom,` or `[{atom,`. In HOCON and JSON, no comma follows a key.
fn begins_with_tuple(text: &str) -> bool {
    let code: String = text
        .lines()
        .map(|line| line.split_once('%').map_or(line, |(code, _)| code))
        .flat_map(str::split_whitespace)
        .collect();
    let is_of_atom = |c: char| c.is_ascii_alphanumeric() || "_@'".contains(c);
    code.trim_start_matches(['\u{feff}', '['])
        .strip_prefix('{')
        .and_then(|tuple| tuple.split_once(','))
        .is_some_and(|(atom, _)| !atom.is_empty() && atom.chars().all(is_of_atom))
}
