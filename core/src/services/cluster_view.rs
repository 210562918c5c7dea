//! What the services read of the engine's state, beyond the running members.

use crate::model::name::NodeName;

/// The driver's snapshot of the membership. A *holder* is a member that announces keys.
///
/// The lists are iterators because a cluster can be large, and the services rarely need them.
pub trait ClusterView {
    /// Whether this node's side has quorum.
    fn has_quorum(&self) -> bool;

    /// Whether the split-brain policy has taken this node down.
    fn is_down(&self) -> bool;

    /// Whether an operator has removed this node, and it has not joined a cluster since.
    fn is_removed(&self) -> bool;

    /// Whether any holder is running, which may be this node.
    fn has_running_holder(&self) -> bool;

    /// Whether any listed member is a holder, or was when it last ran. Takes constant time.
    fn lists_holder(&self) -> bool;

    /// The other members that are holders, or were when they last ran.
    fn holders(&self) -> impl Iterator<Item = &NodeName>;

    /// Whether this member is running, and is no holder.
    fn runs_without_keys(&self, name: &NodeName) -> bool;

    /// The other running members that [announce](super::Services::lacks_keys) that they wait for a holder.
    fn waiting_members(&self) -> impl Iterator<Item = &NodeName>;
}
