//! The application's requests, and the driver's disk.
//!
//! Each request belongs to one service, and is passed on to it. Those that create work are refused while
//! the node is draining.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::Services;
use crate::model::config::QuorumRule;
use crate::model::name::{NodeId, NodeName};
use crate::services::access::Need;
use crate::services::confirmation::WriteId;
use crate::services::context::Now;
use crate::services::kv::{Entry, Key, KvUsage, Record, Selection};
use crate::services::output::Rejected;
use crate::services::payload::Payload;
use crate::services::query::{Query, QueryId, QueryReply};
use crate::services::user_event::Events;

impl Services {
    // ---- keys ----

    /// Sets a key, or deletes it if `value` is `None`. Returns whether the key had a value.
    ///
    /// # Errors
    /// If the key is invalid or belongs to another node, a size limit would be exceeded, or the node
    /// is draining.
    pub fn write(&mut self, now: Now, key: Key, value: Option<Payload>) -> Result<bool, Rejected> {
        self.admit(now)?;
        let had_value = self.kv.write(&mut self.cx, key, value)?;
        self.confirmations.on_write();
        Ok(had_value)
    }

    /// Sets all of these keys, or none.
    ///
    /// # Errors
    /// As for [`Services::write`], or if the batch exceeds [`BATCH_BYTES_MAX`](crate::services::BATCH_BYTES_MAX).
    pub fn write_all(&mut self, now: Now, writes: BTreeMap<Key, Payload>) -> Result<(), Rejected> {
        self.admit(now)?;
        self.kv.write_all(&mut self.cx, writes)?;
        self.confirmations.on_write();
        Ok(())
    }

    /// Reports the cluster's quorum rule, which decides whether a write may succeed on one disk.
    #[doc(hidden)]
    pub fn set_quorum_rule(&mut self, rule: QuorumRule) {
        self.confirmations.set_quorum_rule(rule);
    }

    /// Waits for a peer to store the write that was just made with this need, and all before it.
    /// [`Output::Confirmed`](crate::services::Output::Confirmed) or
    /// [`Output::Unconfirmed`](crate::services::Output::Unconfirmed) follows. `None` if this node's disk is enough.
    #[doc(hidden)]
    pub fn await_copy(&mut self, need: Need) -> Option<WriteId> {
        // A node-owned key is lost with its node's disk anyway, and a caller without quorum has accepted the risk.
        if need != Need::KeysAndQuorum {
            return None;
        }
        let write = self.kv.last_write()?;
        Some(self.confirmations.add(self.cx.now.instant, write))
    }

    /// Reports that peers are receiving this node's data, so that writes go on waiting for their copy.
    #[doc(hidden)]
    pub fn note_transfer(&mut self, now: Now) {
        self.confirmations.on_transfer(now.instant);
    }

    /// The entry of a key that has a value.
    pub fn get(&self, key: &Key) -> Option<&Arc<Entry>> {
        self.kv.get(&self.cx, key)
    }

    /// The entries whose key starts with `prefix`, sorted by key and then by owner.
    pub fn list<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Arc<Entry>> {
        self.kv.list(&self.cx, prefix)
    }

    /// Like [`Services::list`] for a selection, from the key `from` on.
    pub fn select<'a>(
        &'a self,
        selection: &'a Selection,
        from: Option<&Key>,
    ) -> impl Iterator<Item = &'a Arc<Entry>> + use<'a> {
        self.kv.select(&self.cx, selection, from)
    }

    /// The number of selected keys. Asking again takes constant time, until a key is added or removed.
    pub fn count(&mut self, selection: &Selection) -> usize {
        self.kv.count(&self.cx, selection)
    }

    /// The size of the key-value state.
    pub fn usage(&self) -> KvUsage {
        self.kv.usage()
    }

    /// Fetches a peer's key-value state, unless a fetch is under way. [`Output::Synced`](crate::services::Output::Synced) follows.
    pub fn sync_with(&mut self, now: Now, peer: NodeId) {
        self.cx.now = now;
        self.kv.pull(&mut self.cx, peer, false);
    }

    // ---- the disk ----

    /// The key-value changes since the last call, for the driver to store. The first record is
    /// [complete](Record::is_complete). A driver without a disk never calls this.
    ///
    /// If a [merge](Services::is_merging) is in progress, this call first finishes it in one step.
    pub fn take_record(&mut self) -> Option<Record> {
        self.kv.take_record(&mut self.cx)
    }

    /// Reports that the last record is on the disk. A driver with a disk also calls this once at the
    /// start. From the first call on, the node confirms a peer's handoff only once the peer's writes
    /// are on the disk.
    pub fn confirm_stored(&mut self) {
        self.kv.confirm_stored();
    }

    /// Whether a large fetch is being applied, one step in each [`Services::handle_timeout`].
    pub fn is_merging(&self) -> bool {
        self.kv.is_merging()
    }

    /// Makes the next [`Services::take_record`] return the complete state.
    pub fn request_snapshot(&mut self) {
        self.kv.request_snapshot();
    }

    // ---- user events and queries ----

    /// Sends a user event to every member, including this node. Returns its sequence number.
    ///
    /// # Errors
    /// If the name or the payload is invalid, or this node is draining or has used its budget for now.
    pub fn send_event(&mut self, now: Now, name: &str, payload: Payload) -> Result<u64, Rejected> {
        self.admit(now)?;
        self.events.send(&mut self.cx, name, payload)
    }

    /// Fails if [`Services::send_event`] would refuse this event in any state.
    #[doc(hidden)]
    pub fn check_event(name: &str, payload: &Payload) -> Result<(), Rejected> {
        Events::check(name, payload)
    }

    /// Sends a query to `targets`, which may include this node. Progress is reported by
    /// [`Output::Progress`](crate::services::Output::Progress). Targets that are not [members](Services::set_peers) are reported as
    /// missing.
    ///
    /// # Errors
    /// If the name, the payload or the timeout is invalid, too many queries are in progress, or the
    /// node is draining.
    pub fn query(
        &mut self,
        now: Now,
        name: &str,
        payload: Payload,
        targets: Vec<NodeName>,
        timeout: Duration,
    ) -> Result<QueryId, Rejected> {
        self.admit(now)?;
        self.queries
            .ask(&mut self.cx, name, payload, targets, timeout)
    }

    /// Ends a query early, without a summary.
    pub fn cancel_query(&mut self, id: QueryId) {
        self.queries.cancel(id);
    }

    /// Replies to an [`Output::Query`](crate::services::Output::Query). Only the first reply counts. After the query's timeout, any
    /// reply other than an answer is ignored.
    pub fn reply(&mut self, now: Now, query: &Query, reply: QueryReply) {
        self.cx.now = now;
        self.queries.reply(&mut self.cx, query, reply);
    }
}
