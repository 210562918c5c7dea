//! Polls a future again immediately when it wakes itself, a bounded number of times.
//!
//! Quinn's endpoint yields after reading its socket for 50 µs. On a busy runtime that is too
//! little to drain the socket during a join storm.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// The most turns in a row: some milliseconds, of an endpoint whose socket is full.
const TURNS_MAX: usize = 16;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A future that is polled again at once where it woke itself.
pub(crate) struct Repoll {
    future: Task,
    relay: Option<(Arc<Relay>, Waker)>,
}

/// Wakes the task, and notes that it did.
struct Relay {
    woken: AtomicBool,
    task: Waker,
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

impl Repoll {
    pub(crate) fn new(future: Task) -> Self {
        Self {
            future,
            relay: None,
        }
    }
}

impl Future for Repoll {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Self { future, relay } = self.get_mut();
        let same = |(relay, _): &(Arc<Relay>, Waker)| relay.task.will_wake(context.waker());
        let (relay, waker) = match relay {
            Some(known) if same(known) => known,
            relay => relay.insert(Relay::to(context.waker())),
        };
        let mut context = Context::from_waker(waker);
        for _ in 0..TURNS_MAX {
            relay.woken.store(false, Ordering::Release);
            if future.as_mut().poll(&mut context).is_ready() {
                return Poll::Ready(());
            }
            if !relay.woken.load(Ordering::Acquire) {
                break;
            }
        }
        Poll::Pending
    }
}

impl Relay {
    fn to(task: &Waker) -> (Arc<Self>, Waker) {
        let relay = Arc::new(Self {
            woken: AtomicBool::new(false),
            task: task.clone(),
        });
        (relay.clone(), relay.into())
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::sync::atomic::AtomicUsize;

    use super::*;

    /// How often one is polled in its turn that has so much to do.
    fn turns(work: usize) -> usize {
        let done = Arc::new(AtomicUsize::new(0));
        let counted = done.clone();
        let future = poll_fn(move |context| {
            if counted.fetch_add(1, Ordering::Relaxed) + 1 < work {
                context.waker().wake_by_ref();
            }
            Poll::Pending
        });
        let mut repoll = Repoll::new(Box::pin(future));
        let polled = Pin::new(&mut repoll).poll(&mut Context::from_waker(Waker::noop()));
        assert!(polled.is_pending());
        done.load(Ordering::Relaxed)
    }

    #[test]
    fn it_goes_on_while_there_is_work_and_not_for_ever() {
        assert_eq!(turns(1), 1);
        assert_eq!(turns(5), 5);
        assert_eq!(turns(1000), TURNS_MAX);
    }

    #[tokio::test]
    async fn who_wakes_it_from_elsewhere_wakes_its_task() {
        let (sender, receiver) = tokio::sync::oneshot::channel::<()>();
        let task = tokio::spawn(Repoll::new(Box::pin(async { drop(receiver.await) })));
        tokio::task::yield_now().await;
        drop(sender);
        task.await.unwrap();
    }
}
