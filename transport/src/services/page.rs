//! Reads a listing in chunks, so that a slow reader holds little memory and a page costs only its own keys.
//!
//! A page is no snapshot. It has each key that exists throughout, once, with a value from that time.

use std::num::NonZeroUsize;
use std::sync::Arc;

use convoke_core::services::{Entry, Key, Selection, Services};

use super::error::ServiceError;
use super::kv::Kv;
use super::task::Weight;

/// A chunk ends with the entry that takes it to this size.
const CHUNK_BYTES: usize = 256 << 10;

/// The position after which a listing continues.
#[derive(Clone, Debug)]
pub enum Cursor {
    /// After every entry with this key, whoever owns it. An empty string means the start.
    Name(Arc<str>),
    /// After this entry.
    Entry(Key),
}

/// A part of a listing, from [`Kv::page`].
#[derive(Debug)]
pub struct Page {
    /// The number of selected entries on all pages.
    pub total: usize,
    /// The last key of this page, if another page follows.
    pub last: Option<Key>,
    selection: Arc<Selection>,
    chunk: Chunk,
}

#[derive(Debug)]
struct Chunk {
    entries: std::vec::IntoIter<Arc<Entry>>,
    /// Where the next chunk begins, if there is one.
    rest: Option<Cursor>,
}

impl Kv<'_> {
    /// Up to `limit` of the selected entries that follow `after`. Waits like [`Kv::list`]. Cancel safe.
    #[doc(hidden)]
    pub async fn page(
        self,
        selection: Selection,
        after: Cursor,
        limit: Option<NonZeroUsize>,
    ) -> Result<Page, ServiceError> {
        let selection = Arc::new(selection);
        let page = self.read_all(Weight::Any, move |task, need| {
            task.machine.check_listing(&selection, need)?;
            let total = task.machine.count(&selection);
            let last = limit.and_then(|limit| {
                let mut rest = after
                    .entries(&task.machine, &selection)
                    .skip(limit.get() - 1);
                let last = rest.next()?;
                rest.next().map(|_| last.key().clone())
            });
            Ok(Page {
                total,
                chunk: Chunk::read(&task.machine, &selection, &after, last.as_ref()),
                last,
                selection,
            })
        });
        page.await
    }
}

impl Page {
    /// The memory that a page holds, apart from one entry.
    pub const BYTES_MAX: usize = CHUNK_BYTES;

    /// The next entry. `kv` is the handle that has begun the page.
    pub async fn next(&mut self, kv: Kv<'_>) -> Result<Option<Arc<Entry>>, ServiceError> {
        if self.chunk.entries.len() == 0
            && let Some(after) = self.chunk.rest.clone()
        {
            let selection = self.selection.clone();
            let last = self.last.clone();
            let chunk = kv.read_all(Weight::Light, move |task, need| {
                task.machine.access().check(need)?;
                Ok(Chunk::read(
                    &task.machine,
                    &selection,
                    &after,
                    last.as_ref(),
                ))
            });
            self.chunk = chunk.await?;
        }
        Ok(self.chunk.entries.next())
    }
}

impl Chunk {
    fn read(machine: &Services, selection: &Selection, after: &Cursor, last: Option<&Key>) -> Self {
        let is_in_page = |entry: &&Arc<Entry>| last.is_none_or(|last| entry.key() <= last);
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut rest = None;
        for entry in after.entries(machine, selection).take_while(is_in_page) {
            entries.push(entry.clone());
            bytes += entry.bytes();
            if bytes >= CHUNK_BYTES {
                rest = Some(Cursor::Entry(entry.key().clone()));
                break;
            }
        }
        let entries = entries.into_iter();
        Self { entries, rest }
    }
}

impl Cursor {
    /// The selected entries that follow it.
    fn entries<'a>(
        &'a self,
        machine: &'a Services,
        selection: &'a Selection,
    ) -> impl Iterator<Item = &'a Arc<Entry>> {
        let from = match self {
            Self::Name(name) => Key::from(&**name),
            Self::Entry(key) => key.clone(),
        };
        let entries = machine.select(selection, Some(&from));
        entries.skip_while(move |entry| match self {
            Self::Name(name) => entry.key().name == *name,
            Self::Entry(key) => entry.key() == key,
        })
    }
}
