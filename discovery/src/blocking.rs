//! Host name lookups and other blocking calls, on threads that end as soon as they have no call.
//!
//! Tokio's blocking pool does not suit them. It panics if the system refuses it a thread, and calls
//! that hang fill it, so that other work waits behind them. Here a call whose thread is refused waits
//! for the thread of an earlier call, and fails if there is none.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{io, thread};

use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Maximum number of calls that run at once in the process. Further ones wait without a thread.
const THREADS_MAX: usize = 512;

/// It is locked only to add or take a call.
static QUEUE: Mutex<Queue> = Mutex::new(Queue {
    calls: VecDeque::new(),
    threads: 0,
});

struct Queue {
    /// Oldest first, so that the last seeds of a list get their turn. Abandoned calls are dropped.
    calls: VecDeque<Call>,
    threads: usize,
}

struct Call {
    work: Box<dyn FnOnce() + Send>,
    /// Closed once the caller has stopped waiting.
    caller: oneshot::Sender<()>,
}

/// Asks the system resolver for the addresses of `host`. An IP address needs no thread.
///
/// Dropping the future abandons the lookup. Its thread ends when the resolver returns.
///
/// # Errors
/// If the lookup fails. The kind is [`io::ErrorKind::WouldBlock`] if it can get no thread.
pub async fn lookup(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let name = (host.to_owned(), port);
    Ok(run(move || name.to_socket_addrs()).await??.collect())
}

/// Runs `call` on another thread, in the context of the current runtime. Dropping the future does not stop a
/// call that has begun.
pub(crate) async fn run<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    if is_clock_paused() {
        return Ok(tokio::task::spawn_blocking(call).await?);
    }
    let runtime = Handle::current();
    let (reply, outcome) = oneshot::channel();
    let (caller, _waiting) = oneshot::channel();
    let work = Box::new(move || {
        let _context = runtime.enter();
        let _ = reply.send(call());
    });
    submit(Call { work, caller })
        .map_err(|error| io::Error::new(error.kind(), format!("cannot start a thread: {error}")))?;
    outcome
        .await
        .map_err(|_| io::Error::other("its thread panicked"))
}

fn submit(call: Call) -> io::Result<()> {
    let mut queue = lock();
    if queue.threads < THREADS_MAX {
        let builder = thread::Builder::new().name("convoke-call".into());
        match builder.spawn(serve) {
            Ok(_) => queue.threads += 1,
            Err(error) if queue.threads == 0 => return Err(error),
            Err(_) => {}
        }
    }
    queue.calls.push_back(call);
    let is_awaited = |call: &Call| !call.caller.is_closed();
    let (awaited, abandoned): (VecDeque<_>, VecDeque<_>) =
        queue.calls.drain(..).partition(is_awaited);
    queue.calls = awaited;
    // What a call has captured may make another call when it is dropped.
    drop(queue);
    drop(abandoned);
    Ok(())
}

fn serve() {
    while let Some(call) = take_or_end() {
        if !call.caller.is_closed() {
            // The caller learns of a panic from the dropped reply.
            let _ = catch_unwind(AssertUnwindSafe(call.work));
        }
    }
}

/// The next call. Without one, the calling thread no longer counts.
fn take_or_end() -> Option<Call> {
    let mut queue = lock();
    let call = queue.calls.pop_front();
    queue.threads -= usize::from(call.is_none());
    call
}

fn lock() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Whether a test has paused the current runtime's clock. Blocking work must then use Tokio's own pool:
/// the clock waits for that, but would skip to the next timeout while any other thread works.
pub fn is_clock_paused() -> bool {
    let before = tokio::time::Instant::now();
    let system = std::time::Instant::now();
    // A coarse clock can also give the same reading twice, but then the system's reading equals it.
    tokio::time::Instant::now() == before && before.into_std() != system
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_clock_counts_as_paused_only_while_it_is() {
        assert!((0..10_000).all(|_| !is_clock_paused()));
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(3600)).await;
        assert!(is_clock_paused());
    }

    #[tokio::test(start_paused = true)]
    async fn a_paused_clock_waits_for_a_call() {
        let slow = run(|| thread::sleep(Duration::from_millis(50)));
        let outcome = timeout(Duration::from_millis(1), slow).await;
        assert!(matches!(outcome, Ok(Ok(()))), "{outcome:?}");
    }

    #[tokio::test]
    async fn a_call_can_use_the_runtime_and_its_panic_is_an_error() {
        let task = run(|| tokio::spawn(async { 7 })).await.unwrap();
        assert_eq!(task.await.unwrap(), 7);
        assert!(run::<()>(|| panic!("in a call")).await.is_err());
    }
}
