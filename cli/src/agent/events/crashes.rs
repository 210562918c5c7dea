//! Tells a node whose peers have all crashed from one that is cut off.
//!
//! Both receive nothing, so the engine calls both isolated. But the host of a crashed process has
//! reported its closed port, which shows that the network works. Only the events carry that evidence.

use std::collections::BTreeSet;

use convoke::{Event, NodeName};

/// The evidence of crashes in the events so far.
#[derive(Debug, Default)]
pub(super) struct Crashes {
    /// The failed members whose port was closed. The member list bounds it.
    members: BTreeSet<NodeName>,
    /// Whether they were all that the current partition had cut off. A partition outlasts the return of
    /// its first member by a moment.
    caused_partition: bool,
}

impl Crashes {
    pub(super) fn record(&mut self, event: &Event) {
        match event {
            Event::MemberFailed {
                member,
                refused: true,
            } => {
                self.members.insert(member.name.clone());
            }
            Event::MemberFailed { member, .. }
            | Event::MemberLeft(member)
            | Event::MemberRemoved(member)
            | Event::MemberForgotten(member) => {
                self.members.remove(&member.name);
            }
            Event::MemberJoined(profile) => {
                self.members.remove(&profile.name);
            }
            Event::PartitionDetected(partition) => {
                self.caused_partition = self.include(&partition.unreachable);
            }
            Event::PartitionHealed { .. } => self.caused_partition = false,
            Event::MemberSuspected(_)
            | Event::MemberRefuted(_)
            | Event::TagsChanged(_)
            | Event::Downed(_)
            | Event::Restored
            | Event::QuorumLost
            | Event::QuorumGained => {}
        }
    }

    /// Whether crashes explain the current partition, which has these `unreachable` members.
    pub(super) fn explain(&self, unreachable: &[NodeName]) -> bool {
        // The view can show a partition before its event has been recorded.
        self.caused_partition || self.include(unreachable)
    }

    fn include(&self, names: &[NodeName]) -> bool {
        !names.is_empty() && names.iter().all(|name| self.members.contains(name))
    }
}
