//! Subscriptions to membership, partition and quorum events.
//!
//! All subscribers read one bounded queue, and the node never waits for them. A subscriber that
//! falls more than [`NOTICES_MAX`] events behind receives [`Received::Missed`], and continues with
//! the oldest event that is still queued.

mod tag_change;

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::SystemTime;

use async_broadcast::{InactiveReceiver, Receiver, RecvError, Sender, broadcast};
use convoke_core::Event;
use futures_util::{Stream, StreamExt};

pub use self::tag_change::{Reason, TagChange};

/// The number of events that a subscriber may fall behind before it misses some.
pub const NOTICES_MAX: usize = 2048;
/// Initial capacity of the queue. It doubles whenever a subscriber falls that far behind, up to
/// [`NOTICES_MAX`].
const CAPACITY_INITIAL: usize = 16;

/// An [`Event`] that this node observed, with its sequence number and time.
#[derive(Clone, Debug, PartialEq)]
pub struct Notice {
    /// The sequence number. Starts at 1 when the node starts, and has no gaps.
    pub seq: u64,
    /// When the node observed the event, by the local system clock.
    pub at: SystemTime,
    /// When the condition began, for [`Event::PartitionDetected`] and [`Event::Downed`], by the
    /// local system clock. `None` for other events.
    pub since: Option<SystemTime>,
    /// The event.
    pub event: Event,
    /// What an [`Event::TagsChanged`] has changed. Empty for other events.
    #[doc(hidden)]
    pub change: TagChange,
}

/// An item of a [`Subscription`].
#[derive(Clone, Debug, PartialEq)]
pub enum Received {
    /// The next event.
    Notice(Arc<Notice>),
    /// The events so far no longer add up to the member list, so read
    /// [`Node::view`](crate::Node::view) for the current state. The subscription continues.
    ///
    /// The number is that of the events that were dropped because the subscriber fell behind. It is 0 if
    /// the node has left its cluster, was removed or has moved to another. Its former peers then drop out
    /// of its view without an event, because they have neither failed nor left.
    Missed(u64),
}

/// The driver's end of the queue. Dropping it ends all subscriptions.
#[derive(Debug)]
pub(crate) struct Notices(Sender<Received>);

/// The source of new subscriptions.
#[derive(Debug)]
pub(crate) struct Subscriptions(InactiveReceiver<Received>);

impl Notices {
    /// Creates a queue without subscribers.
    pub(crate) fn new() -> (Self, Subscriptions) {
        let (mut sender, receiver) = broadcast(CAPACITY_INITIAL);
        sender.set_overflow(true);
        (Self(sender), Subscriptions(receiver.deactivate()))
    }

    /// Sends a notice to all current subscribers.
    pub(crate) fn send(&mut self, notice: Notice) {
        self.broadcast(Received::Notice(Arc::new(notice)));
    }

    /// Tells all current subscribers to read the view again.
    pub(crate) fn reset(&mut self) {
        self.broadcast(Received::Missed(0));
    }

    fn broadcast(&mut self, item: Received) {
        if self.0.is_full() && self.0.capacity() < NOTICES_MAX {
            self.0.set_capacity(NOTICES_MAX.min(2 * self.0.capacity()));
        }
        // An error means that there are no subscribers.
        let _ = self.0.try_broadcast(item);
    }
}

impl Subscriptions {
    /// Subscribes to all notices from now on.
    pub(crate) fn subscribe(&self) -> Subscription {
        Subscription(self.0.activate_cloned())
    }
}

/// A stream of membership, partition and quorum events, which ends when the node stops.
///
/// Created by [`Node::subscribe`](crate::Node::subscribe) or
/// [`Node::start_subscribed`](crate::Node::start_subscribed).
#[derive(Debug)]
pub struct Subscription(Receiver<Received>);

impl Subscription {
    /// Waits for the next item. Returns `None` once the node has stopped and the queue is empty.
    ///
    /// Cancel safe: dropping the future loses no event.
    pub async fn next(&mut self) -> Option<Received> {
        StreamExt::next(self).await
    }
}

impl Stream for Subscription {
    type Item = Received;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Received>> {
        Pin::new(&mut self.0).poll_recv(cx).map(|next| match next? {
            Ok(item) => Some(item),
            Err(RecvError::Overflowed(missed)) => Some(Received::Missed(missed)),
            Err(RecvError::Closed) => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notice(seq: u64) -> Notice {
        Notice {
            seq,
            at: SystemTime::UNIX_EPOCH,
            since: None,
            change: TagChange::default(),
            event: Event::QuorumLost,
        }
    }

    fn received(seq: u64) -> Option<Received> {
        Some(Received::Notice(Arc::new(notice(seq))))
    }

    #[tokio::test]
    async fn a_slow_subscriber_is_told_how_many_it_missed() {
        let (mut notices, subscriptions) = Notices::new();
        let mut slow = subscriptions.subscribe();
        let most = NOTICES_MAX as u64;
        (1..=most).for_each(|seq| notices.send(notice(seq)));
        assert_eq!(
            slow.next().await,
            received(1),
            "there is room for all of them"
        );
        (most + 1..=most + 7).for_each(|seq| notices.send(notice(seq)));
        assert_eq!(slow.next().await, Some(Received::Missed(6)));
        drop(notices);
        for seq in 8..=most + 7 {
            assert_eq!(slow.next().await, received(seq));
        }
        assert_eq!(slow.next().await, None);
    }

    #[tokio::test]
    async fn a_subscriber_receives_only_later_notices() {
        let (mut notices, subscriptions) = Notices::new();
        notices.send(notice(1));
        let mut first = subscriptions.subscribe();
        notices.send(notice(2));
        let mut second = subscriptions.subscribe();
        notices.send(notice(3));
        assert_eq!(first.next().await, received(2));
        assert_eq!(first.next().await, received(3));
        assert_eq!(second.next().await, received(3));
        drop(notices);
        assert_eq!(first.next().await, None);
        assert_eq!(subscriptions.subscribe().next().await, None, "it has ended");
    }

    #[tokio::test]
    async fn the_queue_grows_only_for_unread_notices() {
        let (mut notices, subscriptions) = Notices::new();
        let mut subscription = subscriptions.subscribe();
        for seq in 1..=100 {
            notices.send(notice(seq));
            assert_eq!(subscription.next().await, received(seq));
        }
        drop(subscription);
        (101..=200).for_each(|seq| notices.send(notice(seq)));
        assert_eq!(notices.0.capacity(), CAPACITY_INITIAL);
    }
}
