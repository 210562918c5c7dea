//! What a join request says about its side.
//!
//! A claim travels as a *weight* in [`JoinRequest::size`](super::JoinRequest::size). The receiver sees only
//! that number, and the lighter side yields.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// It has formed no cluster. A member never leaves its cluster for such nodes, however many they are.
    New,
    /// It is new, but has entered a cluster with another id. It does not move back to other new nodes.
    Entered,
    /// It has this many live members.
    Members(u32),
}

impl Claim {
    pub(crate) fn weight(self) -> u32 {
        match self {
            Self::New => 0,
            Self::Entered => 1,
            Self::Members(members) => members,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Claim::{self, *};

    #[test]
    fn claims_have_the_released_weights() {
        assert_eq!([New, Entered, Members(9)].map(Claim::weight), [0, 1, 9]);
    }
}
