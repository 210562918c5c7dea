//! The response to `GET /v1/kv`.
//!
//! A listing refers to its entries weakly, so that a slow reader does not keep overwritten values
//! in memory. When the listing reaches an entry that is gone, it reads the remaining entries from
//! the current state.

use std::sync::{Arc, Weak};
use std::vec;

use axum::http::{Uri, header};
use axum::response::{IntoResponse as _, Response};
use convoke::services::{Entry, Kv};
use convoke::{Key, Node};
use convoke_core::NodeName;
use futures_util::stream;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::kv::reader;
use super::listing;
use super::parameters::Parameters;
use crate::model::problem::Problem;
use crate::model::services::KvEntry;
use crate::text::target::local_name;

pub(super) async fn respond(node: Node, uri: &Uri) -> Result<Response, Problem> {
    let parameters = Parameters::parse(uri)?;
    let limit = parameters.one("limit", |text| {
        text.parse().or(Err("expected a positive integer"))
    })?;
    let after = Cursor::parse(&parameters)?;
    let mut keys = KeyListing {
        node,
        prefix: parameters.one("prefix", str::parse)?.unwrap_or_default(),
        owner: parameters.one("owner", local_name)?,
        owned: parameters.one("owned", str::parse)?,
        after,
        last: None,
        rest: Vec::new().into_iter(),
    };
    let mut entries = keys.matching(reader(&keys.node, &parameters)?).await?;
    let is_after = |entry: &Arc<Entry>| keys.after.precedes(entry.key());
    let headers = listing::paginate(uri, &mut entries, limit, is_after, |it| cursor(it.key()));
    if headers.contains_key(header::LINK) {
        keys.last = entries.last().map(|entry| entry.key().clone());
    }
    keys.rest = weak(&entries);
    let largest = entries.iter().map(|entry| entry.bytes()).max();
    let held_bytes = entries.len() * size_of::<Weak<Entry>>() + largest.unwrap_or(0);
    let items = stream::try_unfold(keys, |mut keys| async move {
        Ok(keys.next().await?.map(|entry| (KvEntry::of(&entry), keys)))
    });
    // `entries` still holds strong references, so no entry is gone while the first chunk is encoded.
    Ok((headers, listing::respond(items, held_bytes).await?).into_response())
}

struct KeyListing {
    node: Node,
    prefix: String,
    owner: Option<NodeName>,
    owned: Option<bool>,
    after: Cursor,
    /// The last key of this page, if another page follows.
    last: Option<Key>,
    rest: vec::IntoIter<Weak<Entry>>,
}

impl KeyListing {
    async fn next(&mut self) -> Result<Option<Arc<Entry>>, Problem> {
        let entry = match self.rest.next().map(|entry| entry.upgrade()) {
            Some(None) => self.refresh().await?,
            next => next.flatten(),
        };
        Ok(entry.inspect(|entry| self.after = Cursor::Entry(entry.key().clone())))
    }

    /// Lists the rest of the page again, and takes its first entry.
    async fn refresh(&mut self) -> Result<Option<Arc<Entry>>, Problem> {
        let mut entries = self.matching(self.node.kv().stale()).await?;
        let is_in_page = |key: &Key| self.last.as_ref().is_none_or(|last| key <= last);
        entries.retain(|entry| self.after.precedes(entry.key()) && is_in_page(entry.key()));
        self.rest = weak(&entries);
        Ok(self.rest.next().and_then(|entry| entry.upgrade()))
    }

    async fn matching(&self, kv: Kv<'_>) -> Result<Vec<Arc<Entry>>, Problem> {
        let mut entries = kv.list(&self.prefix).await?;
        entries.retain(|entry| self.owner.is_none() || entry.key().owner == self.owner);
        if let Some(owned) = self.owned {
            entries.retain(|entry| entry.key().owner.is_some() == owned);
        }
        Ok(entries)
    }
}

fn weak(entries: &[Arc<Entry>]) -> vec::IntoIter<Weak<Entry>> {
    Vec::from_iter(entries.iter().map(Arc::downgrade)).into_iter()
}

/// The position after which a listing continues.
enum Cursor {
    /// After every entry with this key, whoever owns it. An empty string means the start, because
    /// no key is empty.
    Name(String),
    Entry(Key),
}

impl Cursor {
    fn parse(parameters: &Parameters) -> Result<Self, Problem> {
        let owner = |text: &str| (!text.is_empty()).then(|| local_name(text)).transpose();
        let name: Option<String> = parameters.one("after", str::parse)?;
        match (name, parameters.one("after_owner", owner)?) {
            (name, None) => Ok(Self::Name(name.unwrap_or_default())),
            (Some(name), Some(None)) => Ok(Self::Entry(name.into())),
            (Some(name), Some(Some(owner))) => Ok(Self::Entry(Key::owned(&owner, &name))),
            (None, Some(_)) => Err(Problem::malformed("after_owner needs after=KEY")),
        }
    }

    fn precedes(&self, key: &Key) -> bool {
        match self {
            Self::Name(name) => **name < *key.name,
            Self::Entry(entry) => entry < key,
        }
    }
}

fn cursor(key: &Key) -> String {
    let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
    let owner = key.owner.as_ref().map_or("", NodeName::as_str);
    format!("after={}&after_owner={}", encode(&key.name), encode(owner))
}
