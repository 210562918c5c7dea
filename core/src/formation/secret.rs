//! Whether a node whose secret was replaced may be a host that was taken from another cluster.

/// Meeting its own cluster again does not settle that, because several hosts may have been taken together.
/// Nor do its own seeds, which stay listed as live for a moment after a reload. It takes both, in that order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SecretState {
    #[default]
    Settled,
    Replaced,
    /// It was replaced, and the node has since met a member of its cluster.
    Shared,
}

impl SecretState {
    pub(crate) fn is_in_doubt(self) -> bool {
        self != Self::Settled
    }

    pub(crate) fn on_member_met(&mut self) {
        if *self == Self::Replaced {
            *self = Self::Shared;
        }
    }

    /// Discovery has named a live member.
    pub(super) fn on_own_seed(&mut self) {
        if *self == Self::Shared {
            *self = Self::Settled;
        }
    }
}
