//! Shows the published view to the services' state machine.

use convoke_core::NodeName;
use convoke_core::services::ClusterView;

use crate::view::{MemberView, View};

impl ClusterView for View {
    fn has_quorum(&self) -> bool {
        self.quorum()
    }

    fn is_down(&self) -> bool {
        self.down().is_some()
    }

    fn is_removed(&self) -> bool {
        View::is_removed(self)
    }

    fn has_running_holder(&self) -> bool {
        self.has_holder()
    }

    fn lists_holder(&self) -> bool {
        self.members.lists_holder()
    }

    fn holders(&self) -> impl Iterator<Item = &NodeName> {
        let is_holder = |it: &&MemberView| it.name != self.local && it.announced().holds_keys;
        self.unordered_members()
            .filter(is_holder)
            .map(|it| &it.name)
    }

    fn runs_without_keys(&self, name: &NodeName) -> bool {
        let member = self.running_member(name);
        member.is_some_and(|it| !it.announced().holds_keys)
    }

    fn waiting_members(&self) -> impl Iterator<Item = &NodeName> {
        let is_waiting =
            |it: &&MemberView| it.lacks_keys() && it.state.is_running() && it.name != self.local;
        self.troubled_members()
            .filter(is_waiting)
            .map(|it| &it.name)
    }
}
