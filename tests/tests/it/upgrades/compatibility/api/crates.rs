//! The rustdoc JSON of several crates, and the public paths of their items.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

/// An item's crate, and its ID in that crate's JSON.
pub(super) type Id = (usize, u64);

pub(super) struct Crates {
    documents: Vec<Value>,
    /// Items by their kind and defining path, which is how one crate refers to the items of another.
    definitions: BTreeMap<String, Id>,
}

impl Crates {
    pub(super) fn read(folder: &Path, names: &[&str]) -> Self {
        let read = |name: &&str| {
            let file = folder.join(format!("{name}.json"));
            let text = std::fs::read_to_string(&file);
            let text = text.unwrap_or_else(|error| panic!("{}: {error}", file.display()));
            text.parse().expect("rustdoc writes JSON")
        };
        let mut crates = Self {
            documents: names.iter().map(read).collect(),
            definitions: BTreeMap::new(),
        };
        let definition = |id| (crates.definition(id), id);
        crates.definitions = crates.own_items().map(definition).collect();
        crates
    }

    /// The items that these crates define.
    pub(super) fn own_items(&self) -> impl Iterator<Item = Id> {
        let documents = self.documents.iter().enumerate();
        documents.flat_map(|(krate, document)| {
            let items = document["index"].as_object().expect("an index").values();
            let own = items.filter(|item| item["crate_id"] == 0);
            own.map(move |item| (krate, item["id"].as_u64().expect("an ID")))
        })
    }

    pub(super) fn item(&self, (krate, id): Id) -> &Value {
        &self.documents[krate]["index"][id.to_string()]
    }

    /// Looks up `ids` in the crate of `owner`. A private tuple field yields null.
    pub(super) fn items<'a>(
        &'a self,
        owner: Id,
        ids: &'a Value,
    ) -> impl Iterator<Item = &'a Value> {
        let item = move |id: &Value| id.as_u64().map(|id| self.item((owner.0, id)));
        list(ids).map(move |id| item(id).unwrap_or(&Value::Null))
    }

    /// The item that `owner` refers to as `id`, if one of these crates defines it.
    pub(super) fn resolve(&self, owner: Id, id: &Value) -> Option<Id> {
        let id = (owner.0, id.as_u64()?);
        match self.item(id)["crate_id"] == 0 {
            true => Some(id),
            false => self.definitions.get(&self.definition(id)).copied(),
        }
    }

    /// Names an item without the private modules that it is defined in, which may change.
    pub(super) fn short_name(&self, owner: Id, id: &Value) -> String {
        let summary = &self.documents[owner.0]["paths"][id.to_string()];
        match Vec::from_iter(list(&summary["path"]).map(text))[..] {
            ["std" | "core" | "alloc", module, .., name] => format!("std::{module}::{name}"),
            [krate, .., name] => format!("{krate}::_::{name}"),
            [krate] => krate.to_owned(),
            [] => panic!("no path for {id} in {}", self.item(owner)),
        }
    }

    fn definition(&self, (krate, id): Id) -> String {
        let summary = &self.documents[krate]["paths"][id.to_string()];
        format!("{} {}", summary["kind"], summary["path"])
    }

    /// Every public path with its item. For a re-export of a foreign item, `Err` holds that item's name.
    pub(super) fn exports(&self) -> Vec<(String, Result<Id, String>)> {
        let mut exports = Vec::new();
        for (krate, document) in self.documents.iter().enumerate() {
            let root = (krate, document["root"].as_u64().expect("an ID"));
            self.export(root, text(&self.item(root)["name"]), &mut exports);
        }
        exports
    }

    fn export(&self, module: Id, prefix: &str, exports: &mut Vec<(String, Result<Id, String>)>) {
        let items = self.items(module, &self.item(module)["inner"]["module"]["items"]);
        for item in items.filter(|item| item["visibility"] == "public") {
            // A re-export's `use` object has `name` and `id` fields like an item. Its `id` is the target's.
            let export = item["inner"].get("use").unwrap_or(item);
            let path = format!("{prefix}::{}", text(&export["name"]));
            let target = self.resolve(module, &export["id"]);
            let inner = target.and_then(|id| self.item(id)["inner"].get("module"));
            match target.zip(inner) {
                Some((id, _)) if export["is_glob"] == true => self.export(id, prefix, exports),
                Some((id, inner)) if inner["is_crate"] == false => {
                    self.export(id, &path, exports);
                    exports.push((path, Ok(id)));
                }
                Some(_) => exports.push((path, Err(self.short_name(module, &export["id"])))),
                None => {
                    assert!(export["is_glob"] != true, "unsupported glob: {item}");
                    let foreign = || self.short_name(module, &export["id"]);
                    exports.push((path, target.ok_or_else(foreign)));
                }
            }
        }
    }
}

/// Splits a value of a rustdoc enum into its variant's name and content.
pub(super) fn variant(value: &Value) -> (&str, &Value) {
    match value.as_object().and_then(|object| object.iter().next()) {
        Some((name, content)) => (name, content),
        None => (text(value), &Value::Null),
    }
}

#[track_caller]
pub(super) fn text(value: &Value) -> &str {
    let text = value.as_str();
    text.unwrap_or_else(|| panic!("rustdoc's format has changed: {value} is no string"))
}

#[track_caller]
pub(super) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    let list = value.as_array();
    list.unwrap_or_else(|| panic!("rustdoc's format has changed: {value} is no list"))
        .iter()
}
