//! The queries that this node was asked. Each is remembered past its deadline, so it runs only once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Query, QueryId, QueryReply, Step, send};
use crate::name::NodeId;
use crate::services::context::Context;
use crate::services::output::Output;
use crate::time::Instant;

/// Queries that are remembered. Further ones are not acknowledged until there is room.
const REMEMBERED_MAX: usize = 16_384;
/// Bytes of replies that are kept for retransmission. Further replies are sent only once.
const REPLY_BYTES_MAX: usize = 8 << 20;
/// How long after its deadline a delayed copy of a query is still recognised.
const LINGER: Duration = Duration::from_secs(10);

#[derive(Debug)]
enum State {
    Running {
        deadline: Instant,
    },
    Replied(QueryReply),
    /// The reply was sent, but there was no room to keep it.
    Sent,
}

#[derive(Debug, Default)]
pub(super) struct Serving {
    queries: BTreeMap<(NodeId, QueryId), State>,
    expiries: BTreeSet<(Instant, NodeId, QueryId)>,
    reply_bytes: usize,
}

impl Serving {
    pub(super) fn on_request(&mut self, cx: &mut Context, query: Query) {
        let (from, id) = (query.from.id(), query.id);
        if &*query.name == "ping" {
            return send(cx, from, id, Step::Reply(QueryReply::Answer("pong".into())));
        }
        if !self.queries.contains_key(&(from, id)) && self.queries.len() < REMEMBERED_MAX {
            let deadline = cx.now.instant + query.timeout;
            self.queries.insert((from, id), State::Running { deadline });
            self.expiries.insert((deadline + LINGER, from, id));
            cx.emit(Output::Query(query));
        }
        self.repeat(cx, from, id);
    }

    /// Tells the sender how far its query has got.
    pub(super) fn repeat(&self, cx: &mut Context, from: NodeId, id: QueryId) {
        match self.queries.get(&(from, id)) {
            Some(State::Replied(reply)) => send(cx, from, id, Step::Reply(reply.clone())),
            Some(State::Running { .. } | State::Sent) => send(cx, from, id, Step::Acknowledge),
            None => {}
        }
    }

    pub(super) fn reply(&mut self, cx: &mut Context, to: NodeId, id: QueryId, reply: QueryReply) {
        let Some(state @ &mut State::Running { deadline }) = self.queries.get_mut(&(to, id)) else {
            return;
        };
        // A handler that gives up at the deadline is unfinished, even if the sender's timer is late.
        if cx.now.instant >= deadline && !matches!(reply, QueryReply::Answer(_)) {
            return;
        }
        *state = State::Sent;
        if self.reply_bytes + bytes(&reply) <= REPLY_BYTES_MAX {
            self.reply_bytes += bytes(&reply);
            *state = State::Replied(reply.clone());
        }
        send(cx, to, id, Step::Reply(reply));
    }

    pub(super) fn expire(&mut self, now: Instant) {
        while self.deadline().is_some_and(|at| at <= now)
            && let Some((_, from, id)) = self.expiries.pop_first()
        {
            if let Some(State::Replied(reply)) = self.queries.remove(&(from, id)) {
                self.reply_bytes -= bytes(&reply);
            }
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.expiries.first().map(|(at, ..)| *at)
    }
}

fn bytes(reply: &QueryReply) -> usize {
    match reply {
        QueryReply::None => 0,
        QueryReply::Answer(answer) => answer.len(),
        QueryReply::Failed(reason) => reason.len(),
    }
}
