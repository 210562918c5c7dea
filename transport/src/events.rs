//! What happened, for those who listen.
//!
//! All subscribers read one bounded queue of notices, which forgets what all have read. The driver
//! writes and never waits: a subscriber that falls behind by more than the queue may hold is told how
//! many it missed, and goes on with the oldest one that is still there.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::SystemTime;

use async_broadcast::{InactiveReceiver, Receiver, RecvError, Sender, broadcast};
use convoke_core::Event;
use futures_util::{Stream, StreamExt};

/// How many notices a slow subscriber may lie behind before it misses some.
pub const NOTICES_MAX: usize = 2048;
/// The room for notices that a node starts with. It doubles whenever a subscriber lies that far behind.
const NOTICES_ROOM: usize = 16;

/// Something that happened in the cluster, as this node sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct Notice {
    /// Counts this node's notices since it started, from 1, without gaps.
    pub seq: u64,
    /// When it happened, by this host's clock.
    pub at: SystemTime,
    /// Of a partition that was detected, and of a node that is down: since when, by this host's
    /// clock. `None` of everything else.
    pub since: Option<SystemTime>,
    /// What happened.
    pub event: Event,
}

/// What a [`Subscription`] yields.
#[derive(Clone, Debug, PartialEq)]
pub enum Received {
    /// The next notice.
    Notice(Arc<Notice>),
    /// The subscriber was too slow: so many notices are gone.
    Missed(u64),
}

/// The driver's end of the queue. With it the subscriptions end.
#[derive(Debug)]
pub(crate) struct Notices(Sender<Arc<Notice>>);

/// Where one subscribes.
#[derive(Debug)]
pub(crate) struct Subscriptions(InactiveReceiver<Arc<Notice>>);

impl Notices {
    /// A queue that nobody listens to yet.
    pub(crate) fn new() -> (Self, Subscriptions) {
        let (mut sender, receiver) = broadcast(NOTICES_ROOM);
        sender.set_overflow(true);
        (Self(sender), Subscriptions(receiver.deactivate()))
    }

    /// Tells all who listen now.
    pub(crate) fn send(&mut self, notice: Notice) {
        if self.0.is_full() && self.0.capacity() < NOTICES_MAX {
            self.0.set_capacity(NOTICES_MAX.min(2 * self.0.capacity()));
        }
        // An error means that nobody listens.
        let _ = self.0.try_broadcast(Arc::new(notice));
    }
}

impl Subscriptions {
    /// Yields all notices from now on.
    pub(crate) fn subscribe(&self) -> Subscription {
        Subscription(self.0.activate_cloned())
    }
}

/// Notices from the moment of [`crate::Node::subscribe`] on, or from a node's start.
#[derive(Debug)]
pub struct Subscription(Receiver<Arc<Notice>>);

impl Subscription {
    /// The next notice, or how many were missed; `None` when the node has ended.
    ///
    /// Cancel safe: a notice is lost only when it is returned.
    pub async fn next(&mut self) -> Option<Received> {
        StreamExt::next(self).await
    }
}

impl Stream for Subscription {
    type Item = Received;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Received>> {
        Pin::new(&mut self.0).poll_recv(cx).map(|next| match next? {
            Ok(notice) => Some(Received::Notice(notice)),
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
            event: Event::QuorumLost,
        }
    }

    fn told(seq: u64) -> Option<Received> {
        Some(Received::Notice(Arc::new(notice(seq))))
    }

    #[tokio::test]
    async fn a_slow_subscriber_is_told_how_many_it_missed() {
        let (mut notices, subscriptions) = Notices::new();
        let mut slow = subscriptions.subscribe();
        let most = NOTICES_MAX as u64;
        (1..=most).for_each(|seq| notices.send(notice(seq)));
        assert_eq!(slow.next().await, told(1), "there is room for all of them");
        (most + 1..=most + 7).for_each(|seq| notices.send(notice(seq)));
        assert_eq!(slow.next().await, Some(Received::Missed(6)));
        drop(notices);
        for seq in 8..=most + 7 {
            assert_eq!(slow.next().await, told(seq));
        }
        assert_eq!(slow.next().await, None);
    }

    #[tokio::test]
    async fn everyone_hears_what_happens_from_then_on() {
        let (mut notices, subscriptions) = Notices::new();
        notices.send(notice(1));
        let mut first = subscriptions.subscribe();
        notices.send(notice(2));
        let mut second = subscriptions.subscribe();
        notices.send(notice(3));
        assert_eq!(first.next().await, told(2));
        assert_eq!(first.next().await, told(3));
        assert_eq!(second.next().await, told(3));
        drop(notices);
        assert_eq!(first.next().await, None);
        assert_eq!(subscriptions.subscribe().next().await, None, "it has ended");
    }

    #[tokio::test]
    async fn room_is_taken_only_for_what_somebody_has_yet_to_read() {
        let (mut notices, subscriptions) = Notices::new();
        let mut subscription = subscriptions.subscribe();
        for seq in 1..=100 {
            notices.send(notice(seq));
            assert_eq!(subscription.next().await, told(seq));
        }
        drop(subscription);
        (101..=200).for_each(|seq| notices.send(notice(seq)));
        assert_eq!(notices.0.capacity(), NOTICES_ROOM);
    }
}
