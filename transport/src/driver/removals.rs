//! Enforces [`Security::force_leave_by`] on the packets that reach the engine.
//!
//! A removal is not signed, and any member may relay it. So it is accepted only from a permitted
//! node. When any other node sends a removal, this node asks a permitted member for its record of
//! the name, and the answer carries the removal if it is genuine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use convoke_core::member::State;
use convoke_core::message::{Message, Refusal, Rumor};
use convoke_core::{Class, Contact, Instant, NodeId, Packet, Target, codec};

use super::Driver;
use crate::host::runtime::random;
use crate::security::Security;

/// Minimum time between two queries about one name.
const QUERY_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of names queried within [`QUERY_INTERVAL`]. Further removals are ignored until
/// anti-entropy delivers them again.
const QUERIED_MAX: usize = 256;

/// When each name was last queried.
#[derive(Default)]
pub(super) struct RecentQueries(BTreeMap<NodeId, Instant>);

impl Driver {
    /// Takes the removals out of a packet whose sender is not permitted to remove members.
    pub(super) fn screen_removals(&mut self, now: Instant, from: &Contact, packet: &mut Packet) {
        let settings = self.shared.credential_store.settings();
        if settings.may_force_leave(&from.name) {
            return;
        }
        let mut names = strip(packet, self.shared.name().id());
        if names.is_empty() {
            return;
        }
        self.shared.counters.removals_unconfirmed.add();
        let queried = &mut self.queried.0;
        queried.retain(|_, at| now - *at < QUERY_INTERVAL);
        names.retain(|id| {
            queried.len() < QUERIED_MAX
                && !queried.contains_key(id)
                && queried.insert(*id, now).is_none()
        });
        if !names.is_empty()
            && let Some(permitted) = self.permitted_member(&settings)
        {
            let question = self
                .engine
                .packet([Message::Want(names.into_iter().collect())]);
            self.transmit(
                now,
                Target::Node(permitted),
                Class::Reliable,
                codec::encode(&question),
            );
        }
    }

    /// A random member that may remove others, excluding this node.
    fn permitted_member(&self, settings: &Security) -> Option<Contact> {
        let salt = u64::from_le_bytes(random());
        let (_, member) = self
            .engine
            .members()
            .filter(|(id, member)| *id != self.shared.name().id() && member.is_present())
            .filter(|(_, member)| settings.may_force_leave(&member.profile.name))
            .max_by_key(|(id, _)| id.0 ^ salt)?;
        Some(Contact {
            name: member.profile.name.clone(),
            address: member.profile.address,
        })
    }
}

/// Deletes all removals from the packet, and returns the ids of the members that they name.
fn strip(packet: &mut Packet, local: NodeId) -> BTreeSet<NodeId> {
    let mut names = BTreeSet::new();
    let keep = |rumor: &Rumor, names: &mut BTreeSet<NodeId>| {
        let is_removal = rumor.standing().state == State::Removed;
        names.extend(is_removal.then(|| rumor.id()));
        !is_removal
    };
    packet.messages.retain_mut(|message| match message {
        Message::Rumor(rumor) => keep(rumor, &mut names),
        Message::Records(records) => {
            records.retain(|record| keep(record, &mut names));
            true
        }
        Message::JoinRefused(refused) if matches!(refused.refusal, Refusal::Removed { .. }) => {
            names.insert(local);
            false
        }
        _ => true,
    });
    names
}
