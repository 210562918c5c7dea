//! Merges membership events, changes of leaders, user events and queries into one stream, for
//! clients and handlers.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use convoke::services::{IncomingQuery, Missed, ObservedQuery};
use convoke::{Call, Node, UserEvent};
use convoke_core::services::Phase;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::journal::Reader;
use super::leaders;
use crate::model::EventFilter;
use crate::model::Interest;
use crate::model::services::{CALL, PayloadFields, QUERY, USER_EVENT, USER_EVENTS_MISSED};
use crate::model::{Detail, EventObject};

/// Maximum number of queries that wait for one client's reply. Further queries fail. The same limit
/// applies to the queries that the client has not read yet.
const HELD_MAX: usize = 256;

pub(crate) struct Item {
    pub(crate) event: EventObject,
    /// The query to reply to, if the event is one. Its sender keeps waiting until this is answered
    /// or dropped.
    pub(crate) query: Option<IncomingQuery>,
}

/// What the reader of a feed does with queries.
#[derive(Clone, Copy)]
pub(crate) enum Queries {
    /// The reader only watches, so no sender waits for its reply.
    Observe,
    /// The reader replies, and reads without delay.
    Answer,
    /// The reader replies, but may stall. A stall must not delay the queries that its filter rejects.
    Forward,
}

/// The events that match `filter`, until the node stops. Only membership events are numbered and
/// can be resumed. Any other event carries the `seq` of the last membership event before it. A client's
/// replay of the whole journal includes the past changes of leaders.
pub(crate) fn merged(
    node: &Node,
    mut journal: Reader,
    filter: EventFilter,
    queries: Queries,
) -> BoxStream<'static, Item> {
    let mut seq = journal.position();
    let interest = match queries {
        // The handlers share one unfiltered feed, and observe as their own filters ask.
        Queries::Answer => Interest::None,
        Queries::Observe | Queries::Forward => filter.leaders(),
    };
    let observer = leaders::observer(node, interest);
    let has_leaders = interest != Interest::None && journal.replay_leaders();
    let membership = stream::unfold(journal, |mut journal| async {
        let event = journal.next().await?;
        Some((Item { event, query: None }, journal))
    });
    let local = node.clone();
    let membership = membership
        .filter(move |item| ready(!item.event.is_reset() || wants_reset(&local, queries)));
    let mut streams = vec![membership.boxed()];
    if filter.leaders() != Interest::None && !has_leaders {
        let changes = leaders::changes(node);
        streams.push(changes.map(|event| Item { event, query: None }).boxed());
    }
    if filter.has_user_events() {
        let events = node.user_events().map(|received| Item {
            event: received.map_or_else(of_missed, |event| of_user_event(&event)),
            query: None,
        });
        streams.push(events.boxed());
    }
    if filter.has_queries() {
        streams.push(match queries {
            Queries::Observe => node.observe_queries().map(observed).boxed(),
            Queries::Answer => node.queries().map(incoming).boxed(),
            Queries::Forward => forwarded(node, filter.clone()),
        });
    }
    let matching = stream::select_all(streams).filter_map(move |mut item| {
        let _observer = &observer;
        if item.event.seq == 0 {
            item.event.seq = seq;
        }
        seq = item.event.seq;
        ready(filter.matches(&item.event).then_some(item))
    });
    matching.boxed()
}

/// Handlers keep no member list. A node that stops alone also resets its list, but changes no cluster.
fn wants_reset(node: &Node, queries: Queries) -> bool {
    let is_stopping = matches!(node.lifecycle().phase, Phase::Draining | Phase::Stopped);
    !matches!(queries, Queries::Answer) && !is_stopping
}

fn observed(received: Result<ObservedQuery, Missed>) -> Item {
    Item {
        event: received.map_or_else(of_missed, of_query),
        query: None,
    }
}

fn incoming(received: Result<IncomingQuery, Missed>) -> Item {
    let query = received.as_ref().ok().cloned();
    Item {
        query,
        ..observed(received.map(|query| query.observed()))
    }
}

/// The queries that match `filter`. A separate task drops the others at once, so a stalled reader
/// does not keep their senders waiting.
fn forwarded(node: &Node, filter: EventFilter) -> BoxStream<'static, Item> {
    let (mut queries, (sender, mut selected)) = (node.queries(), mpsc::channel(HELD_MAX));
    let task = AbortOnDropHandle::new(tokio::spawn(async move {
        while let Some(received) = queries.next().await {
            match (received, sender.try_reserve()) {
                (Ok(query), _) if !filter.matches_query(query.name()) => {}
                (received, Ok(room)) => room.send(received),
                (Ok(query), Err(_)) => refuse(query),
                (Err(missed), Err(_)) => tracing::warn!("a client missed queries: {missed}"),
            }
        }
    }));
    let selected = stream::poll_fn(move |cx| {
        let _task = &task;
        selected.poll_recv(cx)
    });
    selected.map(incoming).boxed()
}

fn refuse(query: IncomingQuery) {
    query.fail(format!(
        "{HELD_MAX} queries are already waiting for a client"
    ));
}

/// Replies with a handler's output. Empty output is not an answer.
pub(crate) fn reply(query: IncomingQuery, outcome: Result<Vec<u8>, String>) {
    match outcome {
        Ok(output) if output.is_empty() => {}
        Ok(output) => query.answer(output),
        Err(reason) => query.fail(reason),
    }
}

/// The queries that wait for a reply from an HTTP client, by stream and id.
#[derive(Default)]
pub(crate) struct HeldQueries {
    /// Shared by event streams and reply requests. The protocol task never takes this lock.
    by_stream: Mutex<BTreeMap<u64, BTreeMap<u64, Held>>>,
    last_id: AtomicU64,
}

struct Held {
    query: IncomingQuery,
    /// Releases the query at its deadline.
    _expiry: AbortOnDropHandle<()>,
}

/// One stream's share of [`HeldQueries`]. Dropping it releases the queries.
pub(crate) struct Holder(Arc<HeldQueries>, u64);

impl HeldQueries {
    pub(crate) fn holder(self: &Arc<Self>) -> Holder {
        Holder(self.clone(), self.next_id())
    }

    pub(crate) fn take(&self, id: u64) -> Option<IncomingQuery> {
        let held = self.lock().values_mut().find_map(|held| held.remove(&id))?;
        Some(held.query).filter(|query| !query.remaining().is_zero())
    }

    fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, BTreeMap<u64, Held>>> {
        self.by_stream
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl Holder {
    pub(crate) fn hold(&self, query: IncomingQuery) -> Option<u64> {
        let mut streams = self.0.lock();
        let held = streams.entry(self.1).or_default();
        if held.len() >= HELD_MAX {
            refuse(query);
            return None;
        }
        let (id, all, remaining) = (self.0.next_id(), self.0.clone(), query.remaining());
        let _expiry = AbortOnDropHandle::new(tokio::spawn(async move {
            tokio::time::sleep(remaining).await;
            all.take(id);
        }));
        held.insert(id, Held { query, _expiry });
        Some(id)
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}

impl EventObject {
    pub(crate) fn of_call(name: String, call: &Call) -> Self {
        let detail = Detail {
            node: Some(call.from.clone()),
            name: Some(name),
            ..of_request(&call.payload, call.deadline)
        };
        Self::unnumbered(CALL, detail)
    }
}

fn of_user_event(event: &UserEvent) -> EventObject {
    let detail = Detail {
        node: Some(event.sender.clone()),
        name: Some(event.name.to_string()),
        sequence: Some(event.sequence),
        payload: PayloadFields::new(&event.payload),
        ..Detail::default()
    };
    EventObject::unnumbered(USER_EVENT, detail)
}

fn of_query(query: ObservedQuery) -> EventObject {
    let detail = Detail {
        node: Some(query.from),
        name: Some(query.name.to_string()),
        ..of_request(&query.payload, query.deadline)
    };
    EventObject::unnumbered(QUERY, detail)
}

fn of_request(payload: &[u8], deadline: Instant) -> Detail {
    let remaining = deadline.saturating_duration_since(Instant::now());
    Detail {
        payload: PayloadFields::new(payload),
        // Rounded up, so that a handler is not killed before the sender has stopped waiting.
        timeout_ms: u64::try_from(remaining.as_millis() + 1).ok(),
        ..Detail::default()
    }
}

fn of_missed(missed: Missed) -> EventObject {
    let mut detail = Detail::default();
    match missed {
        Missed::Gap(gap) => {
            detail.count = Some(gap.last - gap.first + 1);
            (detail.node, detail.sequence) = (Some(gap.sender), Some(gap.first));
            return EventObject::unnumbered(USER_EVENTS_MISSED, detail);
        }
        Missed::Lagged(count) => detail.count = Some(count),
        _ => {}
    }
    EventObject::unnumbered("missed", detail)
}
