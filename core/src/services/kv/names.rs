//! Lets decoded entries share the names of their writers and owners.
//!
//! A state has many entries and few writers. A copy of the name would add a sixth to the memory of
//! a small entry.

use std::cell::RefCell;
use std::collections::VecDeque;

use serde::{Deserialize, Deserializer};

use crate::model::name::NodeName;

/// Names that a thread keeps for sharing. The earliest is dropped first.
const NAMES_MAX: usize = 64;

thread_local! {
    static RECENT: RefCell<VecDeque<NodeName>> = const { RefCell::new(VecDeque::new()) };
}

pub(super) fn writer<'de, D: Deserializer<'de>>(field: D) -> Result<NodeName, D::Error> {
    NodeName::deserialize(field).map(share)
}

pub(super) fn owner<'de, D: Deserializer<'de>>(field: D) -> Result<Option<NodeName>, D::Error> {
    Ok(Option::deserialize(field)?.map(share))
}

fn share(name: NodeName) -> NodeName {
    RECENT.with_borrow_mut(|recent| {
        if let Some(known) = recent.iter().find(|known| **known == name) {
            return known.clone();
        }
        recent.truncate(NAMES_MAX - 1);
        recent.push_front(name.clone());
        name
    })
}
