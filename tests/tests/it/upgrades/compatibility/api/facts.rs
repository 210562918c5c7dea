//! Describes each public item by facts: lines of text that state what a program can rely on.
//!
//! Some additions break programs, so they must change an existing fact. For this, an "only" fact lists all
//! variants of an exhaustive enum, all fields of a struct literal, or all required items of a trait.

use std::collections::BTreeMap;

use serde_json::Value;

use super::Listing;
use super::crates::{Crates, Id, list as each, text, variant};
use super::syntax::Syntax;

/// These structs are documented to be built with `..`, so they may gain public fields.
const EXTENSIBLE: [&str; 2] = ["convoke::EngineConfig", "convoke::Options"];
/// Marker traits that the compiler implements and that Convoke does not promise.
const UNPROMISED: [&str; 7] = [
    "Freeze",
    "RefUnwindSafe",
    "StructuralPartialEq",
    "TrivialClone",
    "Unpin",
    "UnsafeUnpin",
    "UnwindSafe",
];

/// Lists the facts about `crates`. Each item keeps its name from the oldest of `releases` that has
/// the item.
pub(super) fn list(crates: &Crates, releases: &[Listing]) -> Listing {
    let exports = crates.exports();
    let names = choose_names(crates, &exports, releases);
    let mut listing = Listing::new();
    let mut add = |path: &str, fact| listing.entry(path.to_owned()).or_default().insert(fact);
    for (path, target) in &exports {
        let name = match target {
            Ok(id) if crates.item(*id)["inner"].get("module").is_some() => "mod",
            Ok(id) => &names[id],
            Err(foreign) => foreign,
        };
        if name != path {
            add(path, format!("is {name}"));
        }
    }
    for (&owner, name) in &names {
        let syntax = Syntax {
            crates,
            names: &names,
            owner,
        };
        let item = crates.item(owner);
        for fact in describe(&syntax, item) {
            add(name, fact);
        }
        for (member, fact) in members(&syntax, item) {
            add(&format!("{name}::{member}"), fact);
        }
    }
    // A type without a documented path matters only if a documented item mentions it.
    let documented = listing.iter().filter(|(path, _)| !path.contains("::_::"));
    let mentions = String::from_iter(documented.flat_map(|(_, facts)| facts).cloned());
    for name in names
        .values()
        .filter(|name| name.contains("::_::") && !mentions.contains(*name))
    {
        listing.retain(|path, _| path != name && !path.starts_with(&format!("{name}::")));
    }
    listing
}

/// Chooses one name for each item: the public path that was released first, or the shortest if there are
/// several. A move or a new re-export then does not rename the item. A type without a public path is
/// named `crate::_::Name`.
fn choose_names(
    crates: &Crates,
    exports: &[(String, Result<Id, String>)],
    releases: &[Listing],
) -> BTreeMap<Id, String> {
    let kind = |id| variant(&crates.item(id)["inner"]).0;
    let types = crates
        .own_items()
        .filter(|&id| ["struct", "enum", "trait"].contains(&kind(id)));
    let unnamed = types.map(|id| (crates.short_name(id, &id.1.into()), id));
    let named = exports
        .iter()
        .filter_map(|(path, id)| Some((path.clone(), id.clone().ok()?)));
    let mut paths = Vec::from_iter(named.chain(unnamed).filter(|&(_, id)| kind(id) != "module"));
    paths.sort_by_cached_key(|(path, _)| {
        let age = releases.iter().take_while(|old| !old.contains_key(path));
        (
            age.count(),
            path.contains("::_::"),
            path.matches("::").count(),
            path.clone(),
        )
    });
    // Reverse the order, because the map keeps the last path inserted for each item.
    paths
        .into_iter()
        .rev()
        .map(|(path, id)| (id, path))
        .collect()
}

fn describe(syntax: &Syntax<'_>, item: &Value) -> Vec<String> {
    let (kind, inner) = variant(&item["inner"]);
    let generics = || syntax.generics(&inner["generics"]);
    let items = |ids| syntax.crates.items(syntax.owner, ids);
    let mut facts = Vec::new();
    match kind {
        "function" => {
            let is = |flag: &str| inner["header"][format!("is_{flag}")] == true;
            let prefix = ["async", "unsafe"].map(|flag| {
                if is(flag) {
                    format!("{flag} ")
                } else {
                    String::new()
                }
            });
            facts.push(format!(
                "{}fn{}{}",
                prefix.concat(),
                generics(),
                syntax.signature(&inner["sig"])
            ));
            facts.extend(is("const").then(|| "const".into()));
        }
        "constant" | "assoc_const" => facts.push(format!("const {}", syntax.ty(&inner["type"]))),
        "static" => facts.push(format!("static {}", syntax.ty(&inner["type"]))),
        "type_alias" => facts.push(format!(
            "type{} = {}",
            generics(),
            syntax.ty(&inner["type"])
        )),
        "assoc_type" => facts.push(format!(
            "type{}{}",
            generics(),
            syntax.bounded("", &inner["bounds"])
        )),
        "struct" => {
            facts.push(format!("struct{}", generics()));
            facts.extend(fields(syntax, "", item));
        }
        "enum" => {
            facts.push(format!("enum{}", generics()));
            for variant in items(&inner["variants"]) {
                facts.extend(fields(syntax, text(&variant["name"]), variant));
            }
            if is_exhaustive(item) && inner["has_stripped_variants"] == false {
                facts.push(only(items(&inner["variants"])));
            }
        }
        "trait" => {
            facts.push(format!(
                "trait{}{}",
                generics(),
                syntax.bounded("", &inner["bounds"])
            ));
            facts.extend((inner["is_dyn_compatible"] == true).then(|| "dyn".into()));
            facts.push(only(
                items(&inner["items"]).filter(|item| is_required(item)),
            ));
        }
        _ => panic!("unsupported item: {item}"),
    }
    facts.extend(impls(syntax, item).filter_map(|block| implementation(syntax, block)));
    facts
}

/// The public fields of a struct or a variant, and whether a literal can build it.
fn fields(syntax: &Syntax<'_>, label: &str, item: &Value) -> Vec<String> {
    let (form, content) = variant(&variant(&item["inner"]).1["kind"]);
    let (brackets, ids) = match (form, content) {
        (_, Value::Null) if is_exhaustive(item) && label.is_empty() => return vec!["unit".into()],
        (_, Value::Null) => return Vec::from_iter((!label.is_empty()).then(|| label.to_owned())),
        ("tuple", ids) => ("()", ids),
        (_, named) => ("{}", &named["fields"]),
    };
    let all = Vec::from_iter(syntax.crates.items(syntax.owner, ids));
    let public = all.iter().filter(|field| !field.is_null());
    let mut facts = Vec::from_iter(public.map(|field| {
        let ty = syntax.ty(&field["inner"]["struct_field"]);
        format!("{label}.{}: {ty}", text(&field["name"]))
    }));
    let is_hidden = content["has_stripped_fields"] == true || all.iter().any(|it| it.is_null());
    if is_exhaustive(item) && !is_hidden {
        facts.push(
            match EXTENSIBLE.contains(&syntax.names[&syntax.owner].as_str()) {
                true => "{..}".into(),
                false => format!("{label}{brackets} {}", only(all.into_iter())),
            },
        );
    }
    facts
}

/// The facts about the items of a trait, or about the inherent methods and constants of a type.
fn members<'a>(syntax: &Syntax<'a>, item: &'a Value) -> Vec<(&'a str, String)> {
    let inherent = impls(syntax, item).filter(|block| block["trait"].is_null());
    let mut facts = Vec::new();
    for block in inherent.chain(item["inner"].get("trait")) {
        // The `impl` header is part of a fact only if it has type arguments, as in `impl World<Engine>`,
        // because those limit where a method applies.
        let arguments = block["for"]["resolved_path"]["args"]["angle_bracketed"]["args"].as_array();
        let context =
            match arguments.is_some_and(|all| all.iter().any(|it| variant(it).0 != "lifetime")) {
                true => format!(
                    " in impl{} {}",
                    syntax.generics(&block["generics"]),
                    syntax.ty(&block["for"])
                ),
                false => String::new(),
            };
        for member in syntax.crates.items(syntax.owner, &block["items"]) {
            let named = |fact| (text(&member["name"]), fact + context.as_str());
            facts.extend(describe(syntax, member).into_iter().map(named));
        }
    }
    facts
}

/// The `impl` blocks of a type or a trait, except those that a blanket implementation gives a type.
fn impls<'a>(syntax: &Syntax<'a>, item: &'a Value) -> impl Iterator<Item = &'a Value> {
    let (crates, owner, inner) = (syntax.crates, syntax.owner, variant(&item["inner"]).1);
    let ids = inner.get("impls").or(inner.get("implementations"));
    let blocks = ids
        .into_iter()
        .flat_map(move |ids| crates.items(owner, ids));
    let blocks = blocks.map(|block| &block["inner"]["impl"]);
    blocks.filter(|block| block["blanket_impl"].is_null() && block["is_negative"] == false)
}

fn implementation(syntax: &Syntax<'_>, block: &Value) -> Option<String> {
    let name = syntax.path(Some(&block["trait"]).filter(|it| !it.is_null())?);
    if UNPROMISED.contains(&name.rsplit("::").next()?) {
        return None;
    }
    let mut fact = format!("impl{} {name}", syntax.generics(&block["generics"]));
    let ty = syntax.ty(&block["for"]);
    if ty != "Self" {
        fact += &format!(" for {ty}");
    }
    for item in syntax.crates.items(syntax.owner, &block["items"]) {
        if let Some(associated) = item["inner"].get("assoc_type") {
            fact += &format!(
                ", {} = {}",
                text(&item["name"]),
                syntax.ty(&associated["type"])
            );
        }
    }
    Some(fact)
}

fn only<'a>(items: impl Iterator<Item = &'a Value>) -> String {
    let mut names = Vec::from_iter(items.map(|item| text(&item["name"])));
    names.sort_unstable();
    format!("only [{}]", names.join(", "))
}

fn is_exhaustive(item: &Value) -> bool {
    !each(&item["attrs"]).any(|attribute| attribute == "non_exhaustive")
}

fn is_required(item: &Value) -> bool {
    match variant(&item["inner"]) {
        ("function", function) => function["has_body"] == false,
        ("assoc_const", constant) => constant["value"].is_null(),
        (_, ty) => ty["type"].is_null(),
    }
}
