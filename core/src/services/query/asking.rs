//! The queries that this node has sent and that have not finished.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::{QueryId, QueryReply, QuerySummary, QueryUpdate, Step, send};
use crate::name::NodeName;
use crate::services::context::Context;
use crate::services::output::{Output, Rejected};
use crate::services::payload::Payload;
use crate::time::Instant;

/// Queries in progress at a time.
const OPEN_MAX: usize = 128;
/// A query is repeated this often within its timeout, within the bounds below.
const ATTEMPTS: u32 = 10;
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Asking(BTreeMap<QueryId, Open>);

#[derive(Debug)]
struct Open {
    name: Arc<str>,
    payload: Payload,
    deadline: Instant,
    retry: Duration,
    retry_at: Instant,
    /// The targets that have not replied, and whether each has acknowledged.
    waiting: BTreeMap<NodeName, bool>,
    summary: QuerySummary,
}

impl Asking {
    pub(super) fn start(
        &mut self,
        cx: &mut Context,
        name: &str,
        payload: Payload,
        targets: Vec<NodeName>,
        timeout: Duration,
    ) -> Result<QueryId, Rejected> {
        if self.0.len() >= OPEN_MAX {
            let retry_after = RETRY_MAX;
            return Err(Rejected::Busy { retry_after });
        }
        let (asked, mut unsupported): (Vec<_>, Vec<_>) =
            (targets.into_iter()).partition(|target| cx.peers.contains(target.id()));
        unsupported.sort_unstable();
        let waiting: BTreeMap<_, _> = asked.into_iter().map(|name| (name, false)).collect();
        let mut open = Open {
            name: name.into(),
            payload,
            deadline: cx.now.instant + timeout,
            retry: (timeout / ATTEMPTS).clamp(RETRY_MIN, RETRY_MAX),
            retry_at: cx.now.instant,
            summary: QuerySummary {
                asked: waiting.len(),
                unsupported,
                ..QuerySummary::default()
            },
            waiting,
        };
        let id = QueryId(cx.rng.u64(..));
        open.transmit(cx, id);
        self.keep_or_finish(cx, id, open);
        Ok(id)
    }

    pub(super) fn cancel(&mut self, id: QueryId) {
        self.0.remove(&id);
    }

    /// Handles an acknowledgement, or a reply, which implies one.
    pub(super) fn on_response(
        &mut self,
        cx: &mut Context,
        from: &NodeName,
        id: QueryId,
        reply: Option<QueryReply>,
    ) {
        let Some(mut open) = self.0.remove(&id) else {
            return;
        };
        let mut report = |update| cx.emit(Output::Progress(id, update));
        if let Some(acknowledged) = open.waiting.get_mut(from)
            && !std::mem::replace(acknowledged, true)
        {
            report(QueryUpdate::Acknowledged(from.clone()));
        }
        match reply.filter(|_| open.waiting.remove(from).is_some()) {
            Some(QueryReply::Answer(answer)) => {
                open.summary.answered += 1;
                report(QueryUpdate::Answered(from.clone(), answer));
            }
            Some(QueryReply::Failed(reason)) => {
                open.summary.failed += 1;
                report(QueryUpdate::Failed(from.clone(), reason));
            }
            Some(QueryReply::None) | None => {}
        }
        self.keep_or_finish(cx, id, open);
    }

    pub(super) fn on_timeout(&mut self, cx: &mut Context) {
        let now = cx.now.instant;
        for (id, mut open) in std::mem::take(&mut self.0) {
            if open.deadline <= now {
                open.finish(cx, id);
                continue;
            }
            if open.retry_at <= now {
                open.transmit(cx, id);
            }
            self.0.insert(id, open);
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let timers = self.0.values().map(|open| open.deadline.min(open.retry_at));
        timers.min()
    }

    fn keep_or_finish(&mut self, cx: &mut Context, id: QueryId, open: Open) {
        if open.waiting.is_empty() {
            open.finish(cx, id);
        } else {
            self.0.insert(id, open);
        }
    }
}

impl Open {
    fn transmit(&mut self, cx: &mut Context, id: QueryId) {
        self.retry_at = cx.now.instant + self.retry;
        for (target, &acknowledged) in &self.waiting {
            let step = match acknowledged {
                true => Step::Poll,
                false => Step::Request {
                    name: self.name.clone(),
                    payload: self.payload.clone(),
                    timeout: self.deadline - cx.now.instant,
                },
            };
            send(cx, target.id(), id, step);
        }
    }

    fn finish(mut self, cx: &mut Context, id: QueryId) {
        for (target, acknowledged) in self.waiting {
            match acknowledged {
                true => self.summary.unfinished.push(target),
                false => self.summary.missing.push(target),
            }
        }
        cx.emit(Output::Progress(id, QueryUpdate::Finished(self.summary)));
    }
}
