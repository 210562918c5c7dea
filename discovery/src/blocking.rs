//! Host name lookups and other blocking calls, each on a thread that ends with it.
//!
//! Tokio's blocking pool does not suit them. It panics if the system refuses it a thread, and calls
//! that hang fill it, so that other work waits behind them. Here a refused thread is an error.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::{io, thread};

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};

/// Maximum number of calls that run at once in the process. Further ones wait without a thread.
const THREADS_MAX: usize = 512;

static THREADS: Semaphore = Semaphore::const_new(THREADS_MAX);

/// Asks the system resolver for the addresses of `host`. An IP address needs no thread.
///
/// Dropping the future abandons the lookup. Its thread ends when the resolver returns.
///
/// # Errors
/// If the lookup fails. The kind is [`io::ErrorKind::WouldBlock`] if no thread can start.
pub async fn lookup(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let name = (host.to_owned(), port);
    Ok(run(move || name.to_socket_addrs()).await??.collect())
}

/// Runs `call` on a new thread, in the context of the current runtime. Dropping the future does not stop it.
pub(crate) async fn run<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    if is_clock_paused() {
        return Ok(tokio::task::spawn_blocking(call).await?);
    }
    let permit = THREADS.acquire().await.expect("it is never closed");
    let runtime = Handle::current();
    let (reply, outcome) = oneshot::channel();
    let answer = move || {
        let _permit = permit;
        let _context = runtime.enter();
        let _ = reply.send(call());
    };
    let refused =
        |error: io::Error| io::Error::new(error.kind(), format!("cannot start a thread: {error}"));
    let builder = thread::Builder::new().name("convoke-call".into());
    builder.spawn(answer).map_err(refused)?;
    outcome
        .await
        .map_err(|_| io::Error::other("its thread panicked"))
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
