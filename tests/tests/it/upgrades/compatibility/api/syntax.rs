//! Prints the types and bounds of rustdoc's JSON, much as Rust writes them.

use std::collections::BTreeMap;

use serde_json::Value;

use super::crates::{Crates, Id, list, text, variant};

/// Prints what appears in the definition of `owner`.
pub(super) struct Syntax<'a> {
    pub(super) crates: &'a Crates,
    pub(super) names: &'a BTreeMap<Id, String>,
    pub(super) owner: Id,
}

impl Syntax<'_> {
    pub(super) fn ty(&self, ty: &Value) -> String {
        match variant(ty) {
            ("generic" | "primitive", name) => text(name).into(),
            ("resolved_path", path) => self.path(path),
            ("tuple", types) => format!("({})", self.types(list(types))),
            ("slice", element) => format!("[{}]", self.ty(element)),
            ("array", array) => format!("[{}; {}]", self.ty(&array["type"]), text(&array["len"])),
            ("borrowed_ref", reference) => {
                let lifetime = named_lifetime(&reference["lifetime"]).map(|it| it + " ");
                let mutable = if reference["is_mutable"] == true {
                    "mut "
                } else {
                    ""
                };
                format!(
                    "&{}{mutable}{}",
                    lifetime.unwrap_or_default(),
                    self.ty(&reference["type"])
                )
            }
            ("impl_trait", bounds) => format!("impl {}", self.bounds(bounds)),
            ("dyn_trait", object) => {
                let traits = list(&object["traits"]).map(|it| self.path(&it["trait"]));
                format!(
                    "dyn {}",
                    sum(traits.chain(named_lifetime(&object["lifetime"])))
                )
            }
            ("function_pointer", function) => format!("fn{}", self.signature(&function["sig"])),
            ("qualified_path", path) => {
                format!("{}::{}", self.ty(&path["self_type"]), text(&path["name"]))
            }
            _ => panic!("unsupported type: {ty}"),
        }
    }

    /// A type or a trait, with its arguments.
    pub(super) fn path(&self, path: &Value) -> String {
        let name = match self.crates.resolve(self.owner, &path["id"]) {
            Some(id) if id == self.owner => "Self".into(),
            Some(id) => self.names[&id].clone(),
            None => self.crates.short_name(self.owner, &path["id"]),
        };
        match Some(&path["args"])
            .filter(|args| !args.is_null())
            .map(variant)
        {
            None => name,
            Some(("parenthesized", call)) => {
                name + self.call(list(&call["inputs"]), &call["output"]).as_str()
            }
            Some((_, angled)) => {
                let arguments = list(&angled["args"]).filter_map(|it| self.term(it));
                let constraints = list(&angled["constraints"]).filter_map(|constraint| {
                    let name = text(&constraint["name"]);
                    match variant(&constraint["binding"]) {
                        ("equality", term) => Some(format!("{name} = {}", self.term(term)?)),
                        (_, bounds) => Some(self.bounded(name, bounds)),
                    }
                });
                name + angle_brackets(arguments.chain(constraints)).as_str()
            }
        }
    }

    /// The argument types and the result type. The names of arguments are no part of the API.
    pub(super) fn signature(&self, signature: &Value) -> String {
        let inputs = list(&signature["inputs"]);
        let is_method = signature["inputs"][0][0] == "self";
        let call = self.call(inputs.map(|input| &input[1]), &signature["output"]);
        call.replacen('(', if is_method { "(self: " } else { "(" }, 1)
    }

    /// The parameters, followed by the predicates of the `where` clause.
    pub(super) fn generics(&self, generics: &Value) -> String {
        let parameters = list(&generics["params"]).filter_map(|parameter| {
            let name = text(&parameter["name"]);
            match variant(&parameter["kind"]) {
                ("type", ty) if ty["is_synthetic"] == true => None,
                ("type", ty) => Some(self.bounded(name, &ty["bounds"])),
                ("const", constant) => {
                    Some(format!("const {name}: {}", self.ty(&constant["type"])))
                }
                _ => named_lifetime(&parameter["name"]),
            }
        });
        let predicates = list(&generics["where_predicates"]).map(|it| match variant(it) {
            ("bound_predicate", it) => {
                self.bounded(&format!("where {}", self.ty(&it["type"])), &it["bounds"])
            }
            _ => panic!("unsupported predicate: {it}"),
        });
        angle_brackets(parameters.chain(predicates))
    }

    /// `subject: bounds`, or only `subject` if there are none.
    pub(super) fn bounded(&self, subject: &str, bounds: &Value) -> String {
        match self.bounds(bounds).as_str() {
            "" => subject.into(),
            bounds => format!("{subject}: {bounds}"),
        }
    }

    fn bounds(&self, bounds: &Value) -> String {
        sum(list(bounds).filter_map(|bound| match variant(bound) {
            ("trait_bound", it) if it["modifier"] == "maybe" => {
                Some(format!("?{}", self.path(&it["trait"])))
            }
            ("trait_bound", it) => Some(self.path(&it["trait"])),
            ("outlives", lifetime) => named_lifetime(lifetime),
            ("use", captured) => {
                let names = list(captured).map(|it| text(variant(it).1));
                Some(format!("use<{}>", Vec::from_iter(names).join(", ")))
            }
            _ => panic!("unsupported bound: {bound}"),
        }))
    }

    fn term(&self, term: &Value) -> Option<String> {
        match variant(term) {
            ("lifetime", lifetime) => named_lifetime(lifetime),
            ("type", ty) => Some(self.ty(ty)),
            (_, constant) => Some(text(&constant["expr"]).into()),
        }
    }

    fn call<'a>(&self, inputs: impl Iterator<Item = &'a Value>, output: &Value) -> String {
        match output {
            Value::Null => format!("({})", self.types(inputs)),
            output => format!("({}) -> {}", self.types(inputs), self.ty(output)),
        }
    }

    fn types<'a>(&self, types: impl Iterator<Item = &'a Value>) -> String {
        Vec::from_iter(types.map(|ty| self.ty(ty))).join(", ")
    }
}

/// The lifetime's name, or `None` if it is elided or `'_`.
fn named_lifetime(lifetime: &Value) -> Option<String> {
    lifetime
        .as_str()
        .filter(|it| *it != "'_")
        .map(str::to_owned)
}

fn angle_brackets(parts: impl Iterator<Item = String>) -> String {
    match Vec::from_iter(parts).join(", ").as_str() {
        "" => String::new(),
        parts => format!("<{parts}>"),
    }
}

/// Joins bounds with `+`. They are sorted, so that reordering them does not change the listing.
fn sum(bounds: impl Iterator<Item = String>) -> String {
    let mut bounds = Vec::from_iter(bounds);
    bounds.sort_unstable();
    bounds.join(" + ")
}
