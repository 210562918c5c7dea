//! The keys that a listing covers.

use super::entry::Key;
use crate::model::name::NodeName;

/// The keys that a listing covers. The default is all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Only keys that start with this.
    pub prefix: String,
    /// Only the keys that this node owns.
    pub owner: Option<NodeName>,
    /// Only node-owned keys, or only cluster-wide ones.
    pub is_owned: Option<bool>,
}

impl Selection {
    /// The lowest key that is selected and is not below `from`.
    pub(super) fn first(&self, from: Option<&Key>) -> Key {
        let lowest = Key::from(&*self.prefix);
        from.filter(|it| **it > lowest).cloned().unwrap_or(lowest)
    }
}
