//! How the keys and values of EMQX 4 and 5 correspond to Convoke's.

use std::time::Duration;

use super::key::{self, Key};
use super::value::Raw;

/// The key of the Erlang cookie. Its value is a secret, and is never printed.
pub(super) const COOKIE: &str = "node.cookie";
/// The nodes that a replicant follows if no strategy finds them.
pub(super) const CORE_NODES: &str = "cluster.core_nodes";

/// The Convoke key with the same meaning as this EMQX key, if there is one.
pub(super) fn equivalent(path: &str) -> Option<&'static Key> {
    match path {
        "cluster.discovery_strategy" => key::find("cluster.discovery"),
        "cluster.dns.type" => key::find("cluster.dns.record_type"),
        _ if !is_clustering(path) || advice(path).is_some() => None,
        _ => key::find(&path.replace(".ssl_options.", ".ssl.")),
    }
}

/// Whether a key is EMQX's `node` or `cluster` section, or is in one of them.
pub(super) fn is_clustering(path: &str) -> bool {
    matches!(path.split('.').next(), Some("node" | "cluster"))
}

/// Whether a key makes the node a `core` or a `replicant`.
pub(super) fn is_role(path: &str) -> bool {
    matches!(path, "node.role" | "node.db_role")
}

/// Whether EMQX 4 lacks this key.
pub(super) fn is_of_version_5(path: &str) -> bool {
    let keys = [
        CORE_NODES,
        "cluster.discovery_strategy",
        "cluster.dns.record_type",
    ];
    is_role(path) || keys.contains(&path)
}

/// Advice on what to use instead of an EMQX key that has no direct equivalent.
pub(super) fn advice(path: &str) -> Option<&'static str> {
    Some(match path {
        COOKIE => {
            "nodes share a secret file instead: create it with `convoke secret generate` and set security.secret_file"
        }
        "node.data_dir" => "Convoke needs a data directory of its own",
        "cluster.proto_dist" | "node.proto_dist" | "node.ssl_dist_optfile" => {
            "nodes always use QUIC with mutual TLS"
        }
        "node.dist_net_ticktime" => "tune failure detection with detector.detect_within",
        "node.dist_bind_address" | "node.dist_use_interface" => "set node.listen instead",
        _ if is_role(path) => {
            "set cluster.voter = false on a replicant, and nothing on a core node"
        }
        CORE_NODES => "workers find the voters through cluster.discovery",
        _ => return None,
    })
}

/// Whether the text has a HOCON substitution, an environment variable or a template field.
pub(super) fn is_placeholder(text: &str) -> bool {
    text.contains("${") || text.contains("{{")
}

/// Joins words into one value. Returns `None` if the whitespace between them makes the value ambiguous:
/// EMQX 4 keeps whitespace, EMQX 5 drops it, and it often means that a quote, comma or `=` is missing.
pub(super) fn join(words: &[String]) -> Option<String> {
    let text = words.concat();
    let is_clear = words.len() <= 1
        || is_placeholder(&text)
        || words.iter().all(|word| duration(word).is_some());
    is_clear.then_some(text)
}

/// Reads `24H`, `1.5d` or `1w2d`, rounded to milliseconds. `M` is a minute and `f` a fortnight.
pub(super) fn duration(text: &str) -> Option<Duration> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let (mut rest, mut millis) = (text, 0.0);
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c| !is_number(c))?);
        let unit;
        (unit, rest) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        let unit_millis = match unit.to_ascii_lowercase().as_str() {
            "ms" => 1,
            "s" => 1000,
            "m" => 60_000,
            "h" => 3_600_000,
            "d" => 86_400_000,
            "w" => 7 * 86_400_000,
            "f" => 14 * 86_400_000,
            _ => return None,
        };
        millis += number.parse::<f64>().ok()? * f64::from(unit_millis);
    }
    // The cast saturates, at a value that is beyond every key's range.
    (!text.is_empty()).then(|| Duration::from_millis(millis.round() as u64))
}

/// Why a value is ambiguous. Such a value stops an import only if its setting would be converted.
#[derive(Clone, Copy)]
pub(super) enum Unclear {
    SeveralWords,
    Quotes,
    TripleQuotes,
}

impl Unclear {
    /// Why `raw`, or an entry of it if it is a list, is ambiguous. The parsers store this reason in
    /// place of an ambiguous value.
    pub(super) fn of(raw: &Raw) -> Option<Self> {
        match raw {
            Raw::List(items) => items.iter().find_map(Self::of),
            _ => [Self::SeveralWords, Self::Quotes, Self::TripleQuotes]
                .into_iter()
                .find(|unclear| Raw::from(*unclear) == *raw),
        }
    }

    pub(super) fn message(self) -> &'static str {
        match self {
            Self::SeveralWords => {
                "the value has several parts: write it as one quoted string, or add the missing `=` or comma"
            }
            Self::Quotes => {
                "the value has a missing closing quote or text outside its quotes: write it as one quoted string"
            }
            Self::TripleQuotes => {
                "releases of EMQX differ on backslashes and quotes in triple quotes: write an ordinary quoted string"
            }
        }
    }
}

impl From<Unclear> for Raw {
    fn from(unclear: Unclear) -> Self {
        Self::Other(unclear.message())
    }
}
