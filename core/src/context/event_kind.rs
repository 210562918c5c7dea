//! The kinds of events and their names, which the counters, the HTTP API and the filters share.

use strum::VariantArray;

use super::output::Event;

/// The variant of an [`Event`], without its contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub enum EventKind {
    /// [`Event::MemberJoined`]
    MemberJoined,
    /// [`Event::MemberSuspected`]
    MemberSuspected,
    /// [`Event::MemberRefuted`]
    MemberRefuted,
    /// [`Event::MemberFailed`]
    MemberFailed,
    /// [`Event::MemberLeft`]
    MemberLeft,
    /// [`Event::MemberRemoved`]
    MemberRemoved,
    /// [`Event::MemberForgotten`]
    MemberForgotten,
    /// [`Event::TagsChanged`]
    TagsChanged,
    /// [`Event::PartitionDetected`]
    PartitionDetected,
    /// [`Event::PartitionHealed`]
    PartitionHealed,
    /// [`Event::QuorumLost`]
    QuorumLost,
    /// [`Event::QuorumGained`]
    QuorumGained,
    /// [`Event::Downed`]
    Downed,
    /// [`Event::Restored`]
    Restored,
}

impl EventKind {
    /// Every kind, in the order of the variants.
    pub const ALL: [Self; 14] = *Self::VARIANTS.as_array().expect("one for each variant");

    /// The name, as in the field `event` of the HTTP API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::MemberJoined => "member_joined",
            Self::MemberSuspected => "member_suspected",
            Self::MemberRefuted => "member_refuted",
            Self::MemberFailed => "member_failed",
            Self::MemberLeft => "member_left",
            Self::MemberRemoved => "member_removed",
            Self::MemberForgotten => "member_forgotten",
            Self::TagsChanged => "tags_changed",
            Self::PartitionDetected => "partition_detected",
            Self::PartitionHealed => "partition_healed",
            Self::QuorumLost => "quorum_lost",
            Self::QuorumGained => "quorum_gained",
            Self::Downed => "downed",
            Self::Restored => "restored",
        }
    }
}

impl Event {
    /// Which variant this is.
    #[doc(hidden)]
    pub fn kind(&self) -> EventKind {
        match self {
            Self::MemberJoined(_) => EventKind::MemberJoined,
            Self::MemberSuspected(_) => EventKind::MemberSuspected,
            Self::MemberRefuted(_) => EventKind::MemberRefuted,
            Self::MemberFailed { .. } => EventKind::MemberFailed,
            Self::MemberLeft(_) => EventKind::MemberLeft,
            Self::MemberRemoved(_) => EventKind::MemberRemoved,
            Self::MemberForgotten(_) => EventKind::MemberForgotten,
            Self::TagsChanged(_) => EventKind::TagsChanged,
            Self::PartitionDetected(_) => EventKind::PartitionDetected,
            Self::PartitionHealed { .. } => EventKind::PartitionHealed,
            Self::QuorumLost => EventKind::QuorumLost,
            Self::QuorumGained => EventKind::QuorumGained,
            Self::Downed(_) => EventKind::Downed,
            Self::Restored => EventKind::Restored,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_is_its_own_index_in_the_list() {
        for (index, kind) in EventKind::ALL.into_iter().enumerate() {
            assert_eq!(kind as usize, index);
        }
    }
}
