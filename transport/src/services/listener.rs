//! Delivers items to subscribers, each through its own queue with a byte budget.
//!
//! The publisher never waits. A subscriber that exceeds its budget loses items and is told so. Queues
//! share their items, and together have a second budget, so that many stalled subscribers cost little
//! more than one. When that budget is exceeded, the subscriber that is furthest behind loses its queue.

use std::collections::VecDeque;
use std::fmt;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Waker, ready};

use convoke_core::services::{Gap, KvChange};
use futures_util::Stream;
use thiserror::Error;
use tokio::task::coop;

use super::lock;

/// Bytes that a subscriber may fall behind by: twice the default size of the key-value state.
const BACKLOG_BYTES_MAX: usize = 32 << 20;
/// Bytes in all queues of a feed. An item counts once, however many queues hold it.
const FEED_BYTES_MAX: usize = 48 << 20;
/// Bytes charged to the feed for each queue that holds an item.
const SLOT_BYTES: usize = 16;

/// Items that a [`Listener`] will never yield.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Missed {
    /// This many items were dropped, because the listener fell more than 32 MiB behind, or was
    /// furthest behind when all listeners of its kind together held more than 48 MiB.
    #[error("{0} items were dropped because the listener fell behind")]
    Lagged(u64),
    /// This node missed user events, and their repair window has passed.
    #[error("missed events {} to {} of {}: no reachable member still has them", .0.first, .0.last, .0.sender)]
    Gap(Gap),
    /// This node has lost contact with the owners of watched keys, and cannot tell whether they are running.
    /// The deletions that follow may be wrong.
    #[error("this node has lost contact with the owners of watched keys")]
    OutOfContact,
}

/// A subscription to user events, queries or key-value changes. It ends when the node stops.
pub struct Listener<T>(Arc<Mutex<Queue<T>>>);

impl<T> Listener<T> {
    /// The next item, or `None` when the node has stopped. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<T, Missed>> {
        futures_util::StreamExt::next(self).await
    }
}

impl Listener<KvChange> {
    /// Whether the watch has yielded all keys that were present at its start. It never has if it has fallen
    /// too far behind before that.
    pub fn is_caught_up(&self) -> bool {
        lock(&self.0).is_caught_up
    }

    /// Spares the watch the items of [`Feed::warn`].
    pub(super) fn allow_stale(&self) {
        lock(&self.0).allows_stale = true;
    }
}

impl<T> Stream for Listener<T> {
    type Item = Result<T, Missed>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        // Lets other tasks run while a long backlog is read.
        let budget = ready!(coop::poll_proceed(cx));
        let mut queue = lock(&self.0);
        let item = queue.pop();
        if item.is_none() && !queue.is_closed {
            queue.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        budget.made_progress();
        Poll::Ready(item)
    }
}

impl<T> fmt::Debug for Listener<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listener").finish_non_exhaustive()
    }
}

/// One subscriber's unread items.
struct Queue<T> {
    prefix: Box<str>,
    allows_stale: bool,
    initial: Option<Initial<T>>,
    /// Whether all initial items have been read.
    is_caught_up: bool,
    /// `None` marks where items were dropped, and is delivered as `Missed::Lagged(dropped)`. The queue
    /// holds at most one.
    slots: VecDeque<Option<Arc<Published<T>>>>,
    bytes: usize,
    dropped: u64,
    is_closed: bool,
    waker: Option<Waker>,
}

/// The items from before a subscription, until the last has been read.
struct Initial<T> {
    items: Box<dyn ExactSizeIterator<Item = T> + Send>,
    /// That of the first item that is published later.
    sequence: u64,
    _charge: Charge,
}

/// Bytes that count against a feed's budget until this is dropped.
struct Charge {
    bytes: usize,
    feed_bytes: Arc<AtomicUsize>,
}

/// An item that counts against its feed's budget until every queue has released it.
struct Published<T> {
    /// The mutex keeps `Listener<T>` `Send` for a `T` that is not `Sync`.
    item: Mutex<Result<T, Missed>>,
    /// Clones the item. The publisher supplies this function, because `Listener<T>` has no `T: Clone` bound.
    copy: fn(&Result<T, Missed>) -> Result<T, Missed>,
    sequence: u64,
    bytes: usize,
    _charge: Charge,
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.feed_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl<T> Queue<T> {
    fn pop(&mut self) -> Option<Result<T, Missed>> {
        if let Some(item) = self.initial.as_mut().and_then(|it| it.items.next()) {
            self.is_caught_up = self.initial.take_if(|it| it.items.len() == 0).is_some();
            return Some(Ok(item));
        }
        let slot = self.slots.pop_front()?;
        if self.slots.is_empty() {
            self.slots.shrink_to(64);
        }
        let Some(published) = slot else {
            return Some(Err(Missed::Lagged(std::mem::take(&mut self.dropped))));
        };
        self.bytes -= published.bytes;
        Some((published.copy)(&lock(&published.item)))
    }

    fn push(&mut self, published: &Arc<Published<T>>) {
        if self.bytes + published.bytes <= BACKLOG_BYTES_MAX {
            self.bytes += published.bytes;
            self.slots.push_back(Some(published.clone()));
        } else {
            if self.dropped == 0 {
                self.slots.push_back(None);
            }
            self.dropped += 1;
        }
        self.wake();
    }

    fn oldest(&self) -> Option<u64> {
        let published = || self.slots.iter().flatten().next().map(|it| it.sequence);
        self.initial
            .as_ref()
            .map(|it| it.sequence)
            .or_else(published)
    }

    /// Drops every unread item.
    fn evict(&mut self) {
        let initial = self.initial.take().map_or(0, |it| it.items.len());
        self.dropped += (initial + self.slots.iter().flatten().count()) as u64;
        (self.slots, self.bytes) = (VecDeque::from([None]), 0);
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

/// The publishing side.
pub(super) struct Feed<T> {
    /// `None` once it is closed.
    subscribers: Mutex<Option<Subscribers<T>>>,
    bytes: Arc<AtomicUsize>,
}

struct Subscribers<T> {
    queues: Vec<Weak<Mutex<Queue<T>>>>,
    published: u64,
}

impl<T: Clone> Feed<T> {
    pub(super) fn new() -> Self {
        let subscribers = Subscribers {
            queues: Vec::new(),
            published: 0,
        };
        Self {
            subscribers: Mutex::new(Some(subscribers)),
            bytes: Arc::default(),
        }
    }

    /// Yields `initial`, which is read lazily, then every item whose topic starts with `prefix`.
    pub(super) fn subscribe(
        &self,
        prefix: &str,
        initial: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator + Send + 'static>,
    ) -> Listener<T> {
        let mut subscribers = lock(&self.subscribers);
        let items = initial.into_iter();
        let initial = (items.len() > 0).then(|| Initial {
            sequence: subscribers.as_ref().map_or(0, |it| it.published),
            _charge: self.charge(items.len() * size_of::<Arc<T>>()),
            items: Box::new(items),
        });
        let queue = Arc::new(Mutex::new(Queue {
            prefix: prefix.into(),
            allows_stale: false,
            is_caught_up: initial.is_none(),
            initial,
            slots: VecDeque::new(),
            bytes: 0,
            dropped: 0,
            is_closed: subscribers.is_none(),
            waker: None,
        }));
        if let Some(subscribers) = &mut *subscribers {
            subscribers.queues.retain(|queue| queue.strong_count() > 0);
            subscribers.queues.push(Arc::downgrade(&queue));
            self.enforce_budget(subscribers);
        }
        Listener(queue)
    }

    pub(super) fn publish(&self, topic: &str, bytes: usize, item: Result<&T, &Missed>) {
        self.publish_to(|queue| topic.starts_with(&*queue.prefix), bytes, item);
    }

    /// Tells the subscribers of a topic that the next item is may_be_isolated, unless they allow stale ones.
    pub(super) fn warn(&self, topic: &str, bytes: usize, missed: &Missed) {
        let is_strict = |queue: &Queue<T>| topic.starts_with(&*queue.prefix) && !queue.allows_stale;
        self.publish_to(is_strict, bytes, Err(missed));
    }

    fn publish_to(
        &self,
        is_for: impl Fn(&Queue<T>) -> bool,
        bytes: usize,
        item: Result<&T, &Missed>,
    ) {
        let Some(subscribers) = &mut *lock(&self.subscribers) else {
            return;
        };
        let queues = subscribers.queues.iter().filter_map(Weak::upgrade);
        let matching = queues.filter(|queue| is_for(&lock(queue)));
        let matching: Vec<_> = matching.collect();
        if matching.is_empty() {
            return;
        }
        let published = Arc::new(Published {
            item: Mutex::new(item.cloned().map_err(Missed::clone)),
            copy: Clone::clone,
            sequence: subscribers.published,
            bytes,
            _charge: self.charge(bytes + matching.len() * SLOT_BYTES),
        });
        matching.iter().for_each(|it| lock(it).push(&published));
        drop(published);
        self.enforce_budget(subscribers);
        subscribers.published += 1;
    }

    fn charge(&self, bytes: usize) -> Charge {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        let feed_bytes = self.bytes.clone();
        Charge { bytes, feed_bytes }
    }

    fn enforce_budget(&self, subscribers: &Subscribers<T>) {
        while self.bytes.load(Ordering::Relaxed) > FEED_BYTES_MAX {
            let queues = subscribers.queues.iter().filter_map(Weak::upgrade);
            let behind = queues.filter_map(|queue| {
                let oldest = lock(&queue).oldest()?;
                Some((oldest, queue))
            });
            match behind.min_by_key(|(oldest, _)| *oldest) {
                Some((_, queue)) => lock(&queue).evict(),
                None => break,
            }
        }
    }

    pub(super) fn close(&self) {
        let subscribers = lock(&self.subscribers).take();
        let queues = subscribers.into_iter().flat_map(|it| it.queues);
        for queue in queues.filter_map(|queue| queue.upgrade()) {
            let mut queue = lock(&queue);
            queue.is_closed = true;
            queue.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_slow_listener_is_told_what_it_lost_and_then_continues() {
        let feed = Feed::new();
        let mut listener = feed.subscribe("a", [0]);
        feed.publish("b", 1, Ok(&99));
        (1..=5).for_each(|item| feed.publish("ab", BACKLOG_BYTES_MAX / 2, Ok(&item)));
        for expected in [Ok(0), Ok(1), Ok(2), Err(Missed::Lagged(3))] {
            assert_eq!(listener.next().await, Some(expected));
        }
        feed.publish("a", BACKLOG_BYTES_MAX, Ok(&6));
        feed.close();
        assert_eq!(listener.next().await, Some(Ok(6)));
        assert_eq!(listener.next().await, None);
        assert_eq!(feed.subscribe("", []).next().await, None);
    }

    #[tokio::test]
    async fn unread_initial_items_count_towards_the_budget() {
        let feed = Feed::new();
        let count = FEED_BYTES_MAX / size_of::<usize>() / 2;
        let mut listeners: Vec<_> = (0..3).map(|_| feed.subscribe("", 0..count)).collect();
        assert_eq!(
            listeners[0].next().await,
            Some(Err(Missed::Lagged(count as u64)))
        );
        assert_eq!(listeners[1].next().await, Some(Ok(0)));
        drop(listeners);
        assert_eq!(feed.bytes.load(Ordering::Relaxed), 0);
    }

    #[tokio::test]
    async fn stalled_listeners_share_one_budget_and_the_longest_stalled_loses_its_queue() {
        let (feed, bytes) = (Feed::new(), 20 << 20);
        let mut first = feed.subscribe("a", [0]);
        let mut later: Vec<_> = (0..100).map(|_| feed.subscribe("b", [])).collect();
        let mut last = feed.subscribe("c", []);
        for (topic, item) in [("a", 1), ("b", 2), ("c", 3)] {
            feed.publish(topic, bytes, Ok(&item));
        }
        assert_eq!(first.next().await, Some(Err(Missed::Lagged(2))));
        assert_eq!(last.next().await, Some(Ok(3)));
        for listener in &mut later[1..] {
            assert_eq!(listener.next().await, Some(Ok(2)));
        }
        feed.publish("a", 1, Ok(&4));
        assert_eq!(first.next().await, Some(Ok(4)));
        drop(later);
        assert_eq!(feed.bytes.load(Ordering::Relaxed), 0);
    }
}
