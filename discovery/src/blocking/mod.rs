//! Host name lookups and other blocking calls, on threads that end as soon as they have no call.
//!
//! These calls may hang, so they have a [`Pool`] of their own, in which no other work waits behind them.

mod pool;

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::LazyLock;
use std::time::Duration;

pub use pool::{BLOCKING_TIMEOUT, Pool, Threads};

/// Shared by all nodes of the process.
static CALLS: LazyLock<Pool> = LazyLock::new(|| {
    Pool::new(Threads {
        name: "convoke-call",
        count_max: 512,
        spare_lifetime: Duration::ZERO,
    })
});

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

/// Runs `call` as [`Pool::try_run`] does.
pub(crate) async fn run<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    CALLS.try_run(call).await
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::thread;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_paused_clock_waits_for_a_call() {
        let slow = run(|| thread::sleep(Duration::from_millis(50)));
        let outcome = timeout(Duration::from_millis(1), slow).await;
        assert_matches!(outcome, Ok(Ok(())));
    }

    #[tokio::test]
    async fn a_call_can_use_the_runtime_and_its_panic_is_an_error() {
        let task = run(|| tokio::spawn(async { 7 })).await.unwrap();
        assert_eq!(task.await.unwrap(), 7);
        assert!(run::<()>(|| panic!("in a call")).await.is_err());
    }
}
