//! Lists the visible keys from any point, at a cost that does not depend on the other keys.

use std::sync::Arc;

use super::{Replica, is_visible};
use crate::services::context::Context;
use crate::services::kv::entry::{Entry, Key};
use crate::services::kv::selection::Selection;

/// The number of visible keys in a selection, while the store has this shape.
#[derive(Debug)]
pub(super) struct Count {
    selection: Selection,
    shape: u64,
    keys: usize,
}

impl Replica {
    pub(crate) fn select<'a>(
        &'a self,
        cx: &'a Context,
        selection: &'a Selection,
        from: Option<&Key>,
    ) -> impl Iterator<Item = &'a Arc<Entry>> + use<'a> {
        let values = self.store.selected(selection, from);
        values.filter(|entry| is_visible(cx, entry))
    }

    /// Whether a selected value is hidden, because its owner is not running.
    pub(crate) fn hides_any(&self, cx: &Context, selection: &Selection) -> bool {
        let mut values = self.store.selected(selection, None);
        values.any(|entry| !is_visible(cx, entry))
    }

    pub(crate) fn count(&mut self, cx: &Context, selection: &Selection) -> usize {
        let shape = self.store.shape;
        let is_current = |it: &&Count| it.shape == shape && it.selection == *selection;
        if let Some(count) = self.count.as_ref().filter(is_current) {
            return count.keys;
        }
        let keys = self.select(cx, selection, None).count();
        self.count = Some(Count {
            selection: selection.clone(),
            shape,
            keys,
        });
        keys
    }
}
