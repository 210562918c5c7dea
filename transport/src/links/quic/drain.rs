//! Ends a connection without interrupting the work on it.
//!
//! Each exchange holds a [`Work`]. Once a connection is draining, its users start new work on
//! another one, and it is closed when the last exchange has ended or a limit has passed.
//!
//! A connection of the RPC port normally closes 1 s after its last call or request, and a gossip
//! connection as soon as no packet is in transit. The limits are 10 minutes, the longest timeout of a
//! call, and 2 s for gossip.

use std::time::Duration;

use rustls::pki_types::UnixTime;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::identity::credentials::Credentials;
use crate::links::quic::peers::Port;
use crate::security::Mode;

/// A gossip connection has no work to hand over and is redialed on demand, so its drain waits only
/// for packets in transit.
const GOSSIP_DRAIN_MAX: Duration = Duration::from_secs(2);
/// Long enough for any call.
pub(crate) const RPC_DRAIN_MAX: Duration = Duration::from_secs(600);
/// How long a draining connection of the RPC port must be idle before it is closed, because a
/// request may still be in transit.
const RPC_LINGER: Duration = Duration::from_secs(1);

/// The work on one connection.
#[derive(Debug, Default)]
pub(crate) struct Drain(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    work: usize,
    has_begun: bool,
}

/// An exchange in progress, which keeps a draining connection open.
#[derive(Debug)]
#[must_use]
pub(crate) struct Work(watch::Sender<State>);

impl Drain {
    pub(crate) fn work(&self) -> Work {
        Work::count(&self.0, 1);
        Work(self.0.clone())
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.0.borrow().has_begun
    }

    /// Completes once the connection is draining. Cancel safe.
    pub(crate) async fn begun(&self) {
        let _ = self.0.subscribe().wait_for(|state| state.has_begun).await;
    }

    /// Begins to drain, and completes when the connection is to be closed. `expires` is the
    /// [`expiry`] of the certificate that this node presented on it.
    pub(super) async fn run(&self, port: Port, expires: Option<u64>) {
        let (limit, linger) = match port {
            Port::Gossip => (GOSSIP_DRAIN_MAX, Duration::ZERO),
            Port::Rpc => (RPC_DRAIN_MAX, RPC_LINGER),
        };
        let left = expires.map_or(u64::MAX, |at| at.saturating_sub(UnixTime::now().as_secs()));
        self.0.send_modify(|state| state.has_begun = true);
        let mut state = self.0.subscribe();
        let idle = async {
            while state.wait_for(|state| state.work == 0).await.is_ok()
                && timeout(linger, state.changed()).await.is_ok()
            {}
        };
        let _ = timeout(limit.min(Duration::from_secs(left)), idle).await;
    }
}

impl Work {
    fn count(state: &watch::Sender<State>, change: isize) {
        // Notify only during a drain, because nothing waits for the count before that.
        state.send_if_modified(|state| {
            state.work = state.work.saturating_add_signed(change);
            state.has_begun
        });
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        Self::count(&self.0, -1);
    }
}

/// The expiry time of the certificate chain that these credentials present, in seconds since 1970.
/// `None` unless they are in PKI mode.
pub(crate) fn expiry(presented: &Credentials) -> Option<u64> {
    let pki = presented
        .pki
        .as_ref()
        .filter(|_| presented.mode == Mode::Pki);
    pki.map(|pki| pki.status().expires)
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_drain_waits_for_work_that_begins_while_it_lingers() {
        let (drain, began) = (Drain::default(), Instant::now());
        let late = async {
            sleep(RPC_LINGER / 2).await;
            let _work = drain.work();
            sleep(RPC_LINGER * 5).await;
        };
        let drained = async {
            drain.run(Port::Rpc, None).await;
            began.elapsed()
        };
        assert_eq!(tokio::join!(drained, late).0, RPC_LINGER * 13 / 2);
    }

    #[tokio::test(start_paused = true)]
    async fn endless_work_is_cut_at_the_limit_or_the_expiry() {
        let soon = UnixTime::now().as_secs() + 100;
        for (port, expires, seconds) in [
            (Port::Gossip, Some(soon), 2..=2),
            (Port::Rpc, None, 600..=600),
            (Port::Rpc, Some(soon), 50..=100),
            (Port::Rpc, Some(0), 0..=0),
        ] {
            let (drain, began) = (Drain::default(), Instant::now());
            let _work = drain.work();
            drain.run(port, expires).await;
            assert!(
                seconds.contains(&began.elapsed().as_secs()),
                "{port:?} {expires:?}"
            );
        }
    }
}
