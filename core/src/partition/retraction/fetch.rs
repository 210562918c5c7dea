//! Asks a witness for its records of all members that have failed here.
//!
//! A long answer comes in several packets, in any order, and omits the members that the witness has
//! reaped. To tell when it is complete, the node asks for the witness's own record again and again, so
//! that every packet has a copy, and counts the copies.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::context::output::Class;
use crate::context::{Context, Timer};
use crate::model::member::Profile;
use crate::model::name::NodeId;
use crate::wire::message::limits::WANT_MAX;
use crate::wire::message::{Message, Rumor};

/// Every nth id of a request is the witness's. A full packet has more records than this.
const COPY_EVERY: usize = 32;
const _: () = assert!(WANT_MAX.is_multiple_of(COPY_EVERY));

#[derive(Debug)]
pub(super) struct Fetch {
    witness: NodeId,
    /// The sample of the canvass.
    sample: Vec<NodeId>,
    /// The number of copies of the witness's record that have yet to arrive.
    copies: usize,
    /// The members that were asked for, each with its profile if the witness lists it as alive.
    asked: BTreeMap<NodeId, Option<Arc<Profile>>>,
}

impl Fetch {
    pub(super) fn start(cx: &mut Context<'_>, witness: NodeId, sample: &[NodeId]) -> Self {
        let failed = cx.roster.members().filter(|(_, member)| member.is_failed());
        let others: Vec<_> = failed
            .map(|(id, _)| id)
            .filter(|&id| id != witness)
            .collect();
        let batches: Vec<_> = others.chunks(COPY_EVERY - 1).collect();
        let mut ids = batches.join(&witness);
        ids.push(witness);
        for ids in ids.chunks(WANT_MAX) {
            cx.send(witness, Class::Reliable, [Message::Want(ids.to_vec())]);
        }
        cx.timers
            .set(Timer::Retraction, cx.now + cx.config.suspicion_max);
        Self {
            witness,
            sample: sample.to_vec(),
            copies: ids.len() - others.len(),
            asked: ids.into_iter().map(|id| (id, None)).collect(),
        }
    }

    pub(super) fn witness(&self) -> NodeId {
        self.witness
    }

    /// Whether these records answer the canvass. A slow member was asked several times, and answers as often.
    pub(super) fn is_late_sample(&self, from: NodeId, records: &[Rumor]) -> bool {
        let is_sampled = |record: &Rumor| self.sample.contains(&record.id());
        let has_others = records.iter().any(|record| record.id() != from);
        has_others && records[0].id() == from && records[1..].iter().all(is_sampled)
    }

    /// Returns the live members once the answer is complete.
    pub(super) fn on_records(&mut self, records: &[Rumor]) -> Option<Vec<Arc<Profile>>> {
        for record in records {
            if record.id() == self.witness {
                self.copies = self.copies.saturating_sub(1);
            }
            if let (Rumor::Alive(profile), Some(slot)) = (record, self.asked.get_mut(&record.id()))
            {
                *slot = Some(profile.clone());
            }
        }
        (self.copies == 0).then(|| self.asked.values().flatten().cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::{Fixture, failed, id, profile};

    #[test]
    fn an_answer_with_gaps_is_complete_after_its_last_packet_in_any_order() {
        for order in [
            [0, 1, 2],
            [0, 2, 1],
            [1, 0, 2],
            [1, 2, 0],
            [2, 0, 1],
            [2, 1, 0],
        ] {
            let mut node = Fixture::new(200);
            (1..200).for_each(|n| node.apply(&Rumor::Failed(failed(n, 0))));
            let mut fetch = Fetch::start(&mut node.cx(), id(1), &[]);
            let [(_, Message::Want(ids))] = &node.take().sent[..] else {
                panic!("one request");
            };
            // The witness has reaped the members from 150 on.
            let known = ids
                .iter()
                .filter_map(|&asked| (1..150).find(|&n| id(n) == asked));
            let records: Vec<_> = known.map(|n| Rumor::Alive(profile(n))).collect();
            let packets: Vec<_> = records.chunks(60).collect();
            let alive = order.map(|n| fetch.on_records(packets[n]).map(|all| all.len()));
            assert_eq!(alive, [None, None, Some(149)], "{order:?}");
        }
    }
}
