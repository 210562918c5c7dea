//! What an event does to each synthetic member that it hits.

use convoke_core::message::{Failed, Rumor};
use convoke_core::{Instance, NodeId, Profile};

/// The members in a rack.
pub(crate) const RACK: usize = 40;
/// A rolling restart has this many waves.
pub(crate) const WAVES: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// It goes silent, and this member declares it failed.
    Fail(NodeId),
    Leave,
    /// The same process announces itself again, as every member does in a heal.
    Refute,
    Restart,
    Retag,
}

impl Change {
    /// The rumor about the member with this profile.
    pub(crate) fn rumor(self, member: &Profile) -> Rumor {
        let id = member.id();
        let mut next = member.clone();
        let life = member.life;
        next.life.incarnation.0 += 1;
        match self {
            Self::Fail(by) => {
                return Rumor::Failed(Failed {
                    id,
                    life,
                    by,
                    reporters: 4,
                    may_be_isolated: false,
                    refused: false,
                    heard: false,
                });
            }
            Self::Leave => return Rumor::Left { id, life },
            Self::Refute => {}
            Self::Restart => next.instance = Instance::new(member.instance.started_ms() + 1, id.0),
            Self::Retag => {
                let mut tags = member.tags.to_map();
                tags.insert(
                    "release".into(),
                    format!("3.0.{}", life.incarnation.0 % 100),
                );
                next.tags = tags.into();
            }
        }
        Rumor::Alive(next.into())
    }
}
