//! What each agent believes about the others, rebuilt from its log.

use std::collections::HashSet;
use std::net::Ipv4Addr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Joined,
    Failed,
    Left,
}

/// The other members that one agent lists as running.
#[derive(Debug, Default)]
pub(super) struct View(HashSet<Ipv4Addr>);

impl View {
    pub(super) fn apply(&mut self, member: Ipv4Addr, change: Change) {
        match change {
            Change::Joined => self.0.insert(member),
            Change::Failed | Change::Left => self.0.remove(&member),
        };
    }

    /// Whether it lists exactly the `running` members, apart from the agent itself.
    pub(super) fn is_exact(&self, running: &HashSet<Ipv4Addr>) -> bool {
        self.0.len() + 1 == running.len() && self.0.is_subset(running)
    }

    pub(super) fn lists(&self, member: Ipv4Addr) -> bool {
        self.0.contains(&member)
    }
}
