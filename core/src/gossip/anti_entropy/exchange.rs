//! The messages of one sync. Each reply depends only on the roster and the message that it answers;
//! [`reconcile`] has the algorithm.

use std::collections::BTreeMap;

use crate::context::Context;
use crate::context::output::Class;
use crate::members::reconcile;
use crate::model::member::State;
use crate::model::name::NodeId;
use crate::wire::codec::message_bytes;
use crate::wire::message::{Compare, Contact, Message, Rumor, Summaries};

/// A packet of records is sent once it reaches this size.
const RECORDS_BYTES: usize = 256 << 10;

/// Starts a sync.
pub(crate) fn open(cx: &mut Context<'_>, peer: NodeId) {
    cx.stats.reconciliations += 1;
    let compare = Compare {
        cluster: cx.local.cluster(),
        ranges: reconcile::opening(&cx.roster.sync_view()),
    };
    cx.send(peer, Class::Reliable, [Message::Compare(compare)]);
}

pub(crate) fn on_compare(cx: &mut Context<'_>, from: &Contact, compare: &Compare) {
    let answer = reconcile::answer_compare(&cx.roster.sync_view(), compare);
    let (cluster, mut messages) = (cx.local.cluster(), Vec::new());
    if !answer.compare.is_empty() {
        let ranges = answer.compare;
        messages.push(Message::Compare(Compare { cluster, ranges }));
    }
    if !answer.ranges.is_empty() {
        let (ranges, items) = (answer.ranges, answer.items);
        messages.push(Message::Summaries(Summaries {
            cluster,
            ranges,
            items,
        }));
    }
    if !messages.is_empty() {
        cx.reply(from, Class::Reliable, messages);
    }
}

pub(crate) fn on_summaries(
    cx: &mut Context<'_>,
    from: &Contact,
    summaries: &Summaries,
    withholds: bool,
) {
    let answer = reconcile::answer_summaries(&cx.roster.sync_view(), summaries);
    // If the peer lists an outdated state of a member that was reaped here, send the newer state instead
    // of requesting the record. A peer that was away at the time would not learn it otherwise.
    let theirs: BTreeMap<_, _> = summaries.items.iter().copied().collect();
    let mut reaped = Vec::new();
    let mut wanted = Vec::new();
    for id in answer.want {
        let update = theirs
            .get(&id)
            .and_then(|&theirs| cx.roster.uncompared_update(id, theirs, cx.now));
        match update {
            Some(update) => reaped.push(update),
            None => wanted.push(id),
        }
    }
    send_in_packets(cx, from, reaped);
    if !wanted.is_empty() {
        cx.reply(from, Class::Reliable, [Message::Want(wanted)]);
    }
    send_records(cx, from, &answer.send, withholds);
}

/// Sends the full records of these nodes. A node that `withholds` its declarations omits the failed ones.
pub(crate) fn send_records(cx: &mut Context<'_>, to: &Contact, ids: &[NodeId], withholds: bool) {
    let records = ids
        .iter()
        .filter_map(|&id| cx.roster.rumor(id, cx.now))
        .filter(|record| !withholds || record.standing().state != State::Failed)
        .collect();
    send_in_packets(cx, to, records);
}

/// Answers a peer's records of removed members, if their tombstones are not compared.
pub(crate) fn send_missed_removals(cx: &mut Context<'_>, to: &Contact, records: &[Rumor]) {
    let is_missed = |record: &&Rumor| cx.roster.misses_uncompared_removal(record);
    let ids: Vec<_> = records.iter().filter(is_missed).map(Rumor::id).collect();
    send_records(cx, to, &ids, false);
}

fn send_in_packets(cx: &mut Context<'_>, to: &Contact, records: Vec<Rumor>) {
    cx.stats.records_sent += records.len() as u64;
    let (mut packet, mut bytes) = (Vec::new(), 0);
    for record in records {
        bytes += message_bytes(&Message::Rumor(record.clone()));
        packet.push(record);
        if bytes >= RECORDS_BYTES {
            let full = std::mem::take(&mut packet);
            cx.reply(to, Class::Reliable, [Message::Records(full)]);
            bytes = 0;
        }
    }
    if !packet.is_empty() {
        cx.reply(to, Class::Reliable, [Message::Records(packet)]);
    }
}
