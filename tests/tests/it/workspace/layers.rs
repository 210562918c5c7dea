//! Dependencies between a crate's top-level modules run one way.
//!
//! Every `crate::` and `super::` path counts, including grouped imports and names that the crate
//! root re-exports. Comments, strings and `#[cfg(test)]` items do not.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// Each crate's layers, lowest first. A module may use only modules of lower layers. If one child
/// of a module is listed, all its children must be listed. Modules that `&` joins may use each other.
const CRATES: &[(&str, &[&[&str]])] = &[
    (
        "transport",
        &[
            &[
                "host::excerpt",
                "host::filesystem",
                "host::shortage",
                "host::text",
                "host::warning",
            ],
            &["host::atomic_file", "host::file_watch", "host::runtime"],
            &["host"],
            &["credentials::secret"],
            &["credentials::security"],
            &["credentials::identity"],
            &["credentials::ca", "credentials::store"],
            &["credentials"],
            &["net::failure", "net::network", "net::port_map"],
            &["net::address"],
            &["net::faults", "net::peer", "net::reachability"],
            &["net"],
            &["error", "options"],
            &["view"],
            &["storage"],
            &["links::shared::command", "links::shared::recent_calls"],
            &["links::quic & links::shared & links::shared::input"],
            &["links::crash_hints"],
            &["links::diagnose"],
            &["links::rpc"],
            &["links"],
            &["elections", "seeds"],
            &["driver"],
            &["services"],
            &["node"],
            &["harness"],
        ],
    ),
    (
        "core",
        &[
            &["model::setting_names", "model::sizes"],
            &[
                "model::config",
                "model::dial_policy",
                "model::limit",
                "model::name",
                "model::tags",
                "model::time",
            ],
            &["model::release", "model::seed"],
            &[
                "model::hazard",
                "model::id_map",
                "model::member",
                "model::uncertainty",
            ],
            &["model::identity"],
            &["model"],
            &["wire"],
            &["members"],
            &["voting"],
            &["context", "codec"],
            // Only the components of a join know each other.
            &["joining::formation"],
            &["joining::meeting"],
            &[
                "detector",
                "gossip::anti_entropy",
                "gossip::dissemination",
                "joining::lifecycle",
                "partition::diagnosis",
                "partition::reconnect",
                "partition::retraction",
                "partition::roll_call",
            ],
            &["gossip", "joining", "partition"],
            &["quorum"],
            // The membership engine and the services do not know each other.
            &["engine", "services"],
            &["sim"],
        ],
    ),
    (
        "cli",
        &[
            &["text"],
            &[
                "host::environment",
                "host::logging",
                "host::orphans",
                "host::registry",
                "host::signals",
                "host::tls",
                "host::token",
            ],
            &["host::paths", "host::supervision"],
            &["host"],
            &["model"],
            &["config"],
            &["exit", "member_filter"],
            &["args"],
            &[
                "agent::borrowed_port",
                "agent::dashboard",
                "agent::events",
                "agent::holders",
                "agent::stored_state",
                "agent::systemd",
            ],
            &[
                "agent::checks",
                "agent::conditions",
                "agent::discovery",
                "agent::dns",
                "agent::epmd",
                "agent::handlers",
            ],
            &[
                "agent::api",
                "agent::credentials",
                "agent::expected_size",
                "agent::start",
            ],
            &["agent::preflight"],
            &["agent::reread"],
            &["agent & agent::banner", "client"],
            &["commands"],
            &["fuzzing"],
        ],
    ),
];

#[test]
fn modules_use_only_lower_layers() {
    for (name, layers) in CRATES {
        let src = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("..")
            .join(name)
            .join("src");
        let read = |file: &str| std::fs::read_to_string(src.join(file)).ok();
        let found = violations(&read, layers);
        assert!(found.is_empty(), "in {name}: {found:#?}");
    }
}

#[test]
fn every_form_of_an_upward_dependency_is_found() {
    let check = |low: &str| {
        let read = |file: &str| match file {
            "lib.rs" => Some("mod low; mod high; pub use high::{A, b::B as C};".into()),
            "high/mod.rs" => Some("use crate::low::X;".into()),
            "low/child.rs" => Some("use super::super::high;".into()),
            "low.rs" => Some(low.into()),
            _ => None,
        };
        violations(&read, &[&["low"], &["high"]]).len()
    };
    for source in [
        "use crate::high::A;",
        "use crate::{low::X, {high::{self, A}}};",
        "use super::high as other;",
        "use crate::C;",
        "use crate::*;",
        "mod child;",
        "mod inline { use super::super::A; }",
        "fn f() { println!(\"{}\", crate::high::f::<u8>()); }",
        "#[cfg(test)] mod tests {} use crate::A;",
    ] {
        assert_eq!(check(source), 1, "{source}");
    }
    for source in [
        "/// [`crate::high`]\npub(crate) const S: &str = \"crate::high\";",
        "#[cfg(test)] mod child;",
        "mod inline { use super::high; }",
    ] {
        assert_eq!(check(source), 0, "{source}");
    }
}

#[test]
fn the_children_of_a_module_can_be_layered() {
    let check = |low: &str| {
        let read = |file: &str| match file {
            "lib.rs" => Some("mod group; pub use group::high;".into()),
            "group.rs" => Some(format!("mod high {{ use super::low::X; }} {low}")),
            _ => None,
        };
        violations(&read, &[&["group::low"], &["group::high"], &["group"]]).len()
    };
    assert_eq!(check("mod low {}"), 0);
    for source in [
        "mod low { use super::high::A; }",
        "mod low { use crate::high::A; }",
        "mod low {} mod unlisted {}",
    ] {
        assert_eq!(check(source), 1, "{source}");
    }
}

/// Reads a file, given its path relative to `src`.
type Read<'a> = &'a dyn Fn(&str) -> Option<String>;

fn violations(read: Read<'_>, layers: &[&[&str]]) -> BTreeSet<String> {
    let mut graph = Graph::default();
    graph.scan(read, &[], source(read, "lib"));
    let listed = layers
        .concat()
        .into_iter()
        .flat_map(|entry| entry.split(" & "));
    let listed: BTreeSet<_> = listed.map(String::from).collect();
    let parent = |module: &str| {
        module
            .rsplit_once("::")
            .map(|(parent, _)| parent.to_owned())
    };
    let parents: BTreeSet<_> = listed.iter().map(|module| parent(module)).collect();
    graph
        .modules
        .retain(|module| parents.contains(&parent(module)));
    let mut found: BTreeSet<_> = graph
        .modules
        .symmetric_difference(&listed)
        .map(|module| format!("{module} must be both in the crate and in the table"))
        .collect();
    // The layer and entry of the innermost listed module on a path.
    let place = |path: &[String]| {
        (1..=path.len()).rev().find_map(|length| {
            let name = path[..length].join("::");
            let is_entry = |entry: &&&str| entry.split(" & ").any(|module| module == name);
            let mut layers = layers.iter().enumerate();
            layers.find_map(|(layer, entries)| Some((layer, *entries.iter().find(is_entry)?)))
        })
    };
    for (module, path) in &graph.uses {
        let start = graph
            .exports
            .get(&path[0])
            .map_or(&path[..1], Vec::as_slice);
        let used = [start, &path[1..]].concat();
        if used[0] == "*" {
            found.insert(format!("{} uses *", module.join("::")));
        } else if let Some(((own_layer, own), (layer, other))) = place(module).zip(place(&used))
            && other != own
            && layer >= own_layer
        {
            found.insert(format!("{} uses {other}", module.join("::")));
        }
    }
    found
}

fn source(read: Read<'_>, module: &str) -> TokenStream {
    let text = read(&format!("{module}.rs")).or_else(|| read(&format!("{module}/mod.rs")));
    text.expect(module).parse().expect(module)
}

#[derive(Default)]
struct Graph {
    modules: BTreeSet<String>,
    /// Names that the root imports, each with the path that it comes from.
    exports: BTreeMap<String, Vec<String>>,
    /// A module's path, and a path from the crate root that the module refers to.
    uses: Vec<(Vec<String>, Vec<String>)>,
}

impl Graph {
    fn scan(&mut self, read: Read<'_>, module: &[String], stream: TokenStream) {
        use TokenTree::{Group, Ident};

        let tokens: Vec<_> = stream.into_iter().collect();
        let mut rest = &tokens[..];
        while !rest.is_empty() {
            rest = match rest {
                [hash, Group(attribute), item @ ..]
                    if is(hash, '#') && attribute.to_string().replace(' ', "") == "[cfg(test)]" =>
                {
                    after_item(item)
                }
                [Ident(keyword), Ident(name), body, tail @ ..] if keyword == "mod" => {
                    let child = [module, &[name.to_string()]].concat();
                    self.modules.insert(child.join("::"));
                    let body = match body {
                        Group(inline) => inline.stream(),
                        _ => source(read, &child.join("/")),
                    };
                    self.scan(read, &child, body);
                    tail
                }
                [Ident(keyword), tree @ ..] if keyword == "use" && module.is_empty() => {
                    let (paths, tail) = expand(tree);
                    for mut path in paths {
                        path.retain(|part| part != "crate" && part != "self");
                        let name = path[path.len() - 1].clone();
                        assert_ne!(name, "*", "a glob in the crate root hides dependencies");
                        self.exports.insert(name, path);
                    }
                    tail
                }
                [Ident(start), ..]
                    if !module.is_empty() && (start == "crate" || start == "super") =>
                {
                    let (paths, tail) = expand(rest);
                    let used = paths.iter().filter_map(|path| from_root(module, path));
                    self.uses.extend(used.map(|path| (module.to_vec(), path)));
                    tail
                }
                [Group(group), tail @ ..] => {
                    self.scan(read, module, group.stream());
                    tail
                }
                _ => &rest[1..],
            };
        }
    }
}

/// Expands a path or `use` tree into plain paths, and returns the tokens after it. An alias
/// becomes the last segment.
fn expand(tokens: &[TokenTree]) -> (Vec<Vec<String>>, &[TokenTree]) {
    match tokens {
        [TokenTree::Group(group), tail @ ..] => {
            let inner: Vec<_> = group.stream().into_iter().collect();
            let trees = inner.split(|token| is(token, ','));
            (trees.flat_map(|tree| expand(tree).0).collect(), tail)
        }
        [segment, a, b, tail @ ..] if is(a, ':') && is(b, ':') => {
            let (mut paths, tail) = expand(tail);
            for path in &mut paths {
                path.insert(0, segment.to_string());
            }
            (paths, tail)
        }
        [name, TokenTree::Ident(keyword), alias, tail @ ..] if keyword == "as" => {
            (vec![vec![name.to_string(), alias.to_string()]], tail)
        }
        [name, tail @ ..] => (vec![vec![name.to_string()]], tail),
        [] => (Vec::new(), tokens),
    }
}

/// A `crate::` or `super::` path as seen from the crate root.
fn from_root(module: &[String], path: &[String]) -> Option<Vec<String>> {
    let levels = path.iter().take_while(|part| *part == "super").count();
    let absolute = match levels {
        0 => path[1..].to_vec(),
        _ => [
            &module[..module.len().checked_sub(levels)?],
            &path[levels..],
        ]
        .concat(),
    };
    (path.len() > levels.max(1)).then_some(absolute)
}

fn after_item(tokens: &[TokenTree]) -> &[TokenTree] {
    let end = tokens.iter().position(|token| match token {
        TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
        other => is(other, ';'),
    });
    end.map_or(&[], |end| &tokens[end + 1..])
}

fn is(token: &TokenTree, symbol: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == symbol)
}
