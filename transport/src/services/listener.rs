//! Delivers items to subscribers, each through its own queue with a byte budget.
//!
//! The publisher never waits. A subscriber that exceeds its budget loses items and is told so.

use std::fmt;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use convoke_core::services::Gap;
use futures_util::Stream;
use thiserror::Error;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::lock;

/// Bytes that a subscriber may fall behind by: twice the default size of the key-value state.
const BACKLOG_BYTES_MAX: usize = 32 << 20;

/// Items that a [`Listener`] will never yield.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Missed {
    /// The listener fell more than 32 MiB behind, and this many items were dropped.
    #[error("{0} items were dropped because the listener fell behind")]
    Lagged(u64),
    /// This node missed user events, and their repair window has passed.
    #[error("missed events {} to {} of {}: no reachable member still has them", .0.first, .0.last, .0.sender)]
    Gap(Gap),
}

enum Slot<T> {
    Item(Result<T, Missed>, Option<OwnedSemaphorePermit>),
    /// At most one is queued. It stands for the count in `dropped`.
    Lagged,
}

/// A subscription to user events, queries or key-value changes. It ends when the node stops.
pub struct Listener<T> {
    slots: mpsc::UnboundedReceiver<Slot<T>>,
    dropped: Arc<AtomicU64>,
}

impl<T> Listener<T> {
    /// The next item, or `None` when the node has stopped. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<T, Missed>> {
        futures_util::StreamExt::next(self).await
    }
}

impl<T> Stream for Listener<T> {
    type Item = Result<T, Missed>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let slot = ready!(self.slots.poll_recv(cx));
        Poll::Ready(slot.map(|slot| match slot {
            Slot::Item(item, _room) => item,
            Slot::Lagged => Err(Missed::Lagged(self.dropped.swap(0, Ordering::AcqRel))),
        }))
    }
}

impl<T> fmt::Debug for Listener<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listener").finish_non_exhaustive()
    }
}

struct Subscriber<T> {
    prefix: Box<str>,
    slots: mpsc::UnboundedSender<Slot<T>>,
    room: Arc<Semaphore>,
    dropped: Arc<AtomicU64>,
}

/// The publishing side. Holds `None` once it is closed.
pub(super) struct Feed<T>(Mutex<Option<Vec<Subscriber<T>>>>);

impl<T: Clone> Feed<T> {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Some(Vec::new())))
    }

    /// Yields `initial`, then every item whose topic starts with `prefix`.
    pub(super) fn subscribe(
        &self,
        prefix: &str,
        initial: impl IntoIterator<Item = T>,
    ) -> Listener<T> {
        let (sender, slots) = mpsc::unbounded_channel();
        for item in initial {
            let _ = sender.send(Slot::Item(Ok(item), None));
        }
        let dropped = Arc::<AtomicU64>::default();
        if let Some(subscribers) = &mut *lock(&self.0) {
            subscribers.retain(|subscriber| !subscriber.slots.is_closed());
            subscribers.push(Subscriber {
                prefix: prefix.into(),
                slots: sender,
                room: Arc::new(Semaphore::new(BACKLOG_BYTES_MAX)),
                dropped: dropped.clone(),
            });
        }
        Listener { slots, dropped }
    }

    pub(super) fn publish(&self, topic: &str, bytes: usize, item: Result<&T, &Missed>) {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let deliver = |subscriber: &Subscriber<T>| {
            if !topic.starts_with(&*subscriber.prefix) {
                return true;
            }
            let slot = match subscriber.room.clone().try_acquire_many_owned(bytes) {
                Ok(room) => Slot::Item(item.cloned().map_err(Missed::clone), Some(room)),
                Err(_) if subscriber.dropped.fetch_add(1, Ordering::AcqRel) == 0 => Slot::Lagged,
                Err(_) => return true,
            };
            subscriber.slots.send(slot).is_ok()
        };
        if let Some(subscribers) = &mut *lock(&self.0) {
            subscribers.retain(deliver);
        }
    }

    pub(super) fn close(&self) {
        lock(&self.0).take();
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
}
