//! Key ownership over the members of a view.

use std::collections::BTreeMap;

use convoke_core::Uncertainty;
use convoke_core::services::{ZONE_TAG, owners};

use super::{MemberView, View};

impl View {
    /// The `count` running members that own a key, primary first; fewer if there are not enough.
    ///
    /// Nodes with equal views get equal answers. When a member joins or stops, only the keys that it
    /// gains or loses move. Owners are spread over the values of the tag `zone`. Takes time linear in
    /// the number of members for one owner, and sorts them for more.
    ///
    /// A node that has not found the other members owns every key here. To divide work, use
    /// [`View::try_owners`].
    pub fn owners(&self, key: impl AsRef<[u8]>, count: usize) -> Vec<&MemberView> {
        self.owners_tagged(key, count, &BTreeMap::new())
    }

    /// Like [`View::owners`], among the members that have all of these tags.
    pub fn owners_tagged(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        tags: &BTreeMap<String, String>,
    ) -> Vec<&MemberView> {
        let candidates = self.running_with(tags).map(|member| {
            let zone = member.tags().get(ZONE_TAG).map(String::as_str);
            (member.name.id(), zone, member)
        });
        owners(key.as_ref(), count, candidates)
    }

    /// Like [`View::owners_tagged`], if this view stands for the cluster.
    ///
    /// # Errors
    /// The view's [uncertainty](View::uncertainty).
    pub fn try_owners(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        tags: &BTreeMap<String, String>,
    ) -> Result<Vec<&MemberView>, Uncertainty> {
        match self.uncertainty {
            Some(uncertainty) => Err(uncertainty),
            None => Ok(self.owners_tagged(key, count, tags)),
        }
    }

    /// The running members that have all of these tags, in no particular order.
    pub(crate) fn running_with<'a>(
        &'a self,
        tags: &BTreeMap<String, String>,
    ) -> impl Iterator<Item = &'a MemberView> {
        self.members.unordered().filter(move |member| {
            let has = |(key, value)| member.tags().get(key) == Some(value);
            member.state.is_running() && tags.iter().all(has)
        })
    }
}
