//! Readiness, status and watchdog notifications for systemd, as in `sd_notify(3)`.
//!
//! The watchdog is fed from the agent's thread, and only while the engine's thread makes progress,
//! so a hang of either one restarts the service. The watchdog ignores quorum, because a restart
//! cannot restore quorum.

pub(super) mod sandbox;
mod socket;

use std::env;
use std::time::Duration;

use convoke::{Node, Phase};
use tokio::task::JoinHandle;
use tracing::warn;

use self::socket::NotifySocket;
use crate::model::health::Health;

/// Keep-alives per watchdog timeout. A stall shorter than half the timeout causes no restart.
const KEEP_ALIVES_PER_TIMEOUT: u32 = 4;
/// Keeps a tiny `WATCHDOG_USEC` from causing a busy loop.
const INTERVAL_MIN: Duration = Duration::from_millis(10);

/// The agent's link to its service manager. Does nothing without `NOTIFY_SOCKET`.
pub(crate) struct Notifier {
    socket: Option<NotifySocket>,
    watchdog: Option<JoinHandle<()>>,
}

impl Notifier {
    /// Reports that the node has started, and feeds the watchdog if there is one.
    pub(crate) fn ready(node: &Node) -> Self {
        let socket = NotifySocket::from_env();
        let interval = keep_alive_interval(
            env::var("WATCHDOG_USEC").ok().as_deref(),
            env::var("WATCHDOG_PID").ok().as_deref(),
        );
        let watchdog = socket
            .clone()
            .zip(interval)
            .map(|(socket, interval)| tokio::spawn(feed_watchdog(socket, node.clone(), interval)));
        let notifier = Self { socket, watchdog };
        notifier.send("READY=1\n");
        notifier
    }

    /// Reports the start of the shutdown and stops feeding the watchdog. From then on, systemd
    /// applies its stop timeout instead.
    pub(crate) fn stopping(self) {
        if let Some(watchdog) = &self.watchdog {
            watchdog.abort();
        }
        self.send("STOPPING=1\nSTATUS=\n");
    }

    fn send(&self, message: &str) {
        if let Some(socket) = &self.socket
            && let Err(error) = socket.send(message)
        {
            warn!(%error, "cannot notify systemd through NOTIFY_SOCKET");
        }
    }
}

/// `None` if the watchdog is off or is meant for another process.
fn keep_alive_interval(timeout_micros: Option<&str>, pid: Option<&str>) -> Option<Duration> {
    let timeout = Duration::from_micros(timeout_micros?.parse().ok()?);
    let is_ours = pid.is_none_or(|pid| pid.parse() == Ok(std::process::id()));
    (is_ours && !timeout.is_zero()).then(|| INTERVAL_MIN.max(timeout / KEEP_ALIVES_PER_TIMEOUT))
}

async fn feed_watchdog(socket: NotifySocket, node: Node, interval: Duration) {
    let mut was_failing = false;
    loop {
        tokio::time::sleep(interval).await;
        let sent = socket.try_send(&report(&node));
        if let (Err(error), false) = (&sent, was_failing) {
            warn!(%error, "cannot feed the systemd watchdog");
        }
        was_failing = sent.is_err();
    }
}

/// The line for `systemctl status`, with a keep-alive if the engine is running.
fn report(node: &Node) -> String {
    if let Some(reason) = Health::of(node).reason {
        return format!("STATUS={reason}\n");
    }
    let view = node.view();
    let state = match (view.down(), view.quorum()) {
        (Some(_), _) => "downed by cluster.split_brain",
        (None, true) => "quorum",
        (None, false) => "no quorum",
    };
    let phase = match node.lifecycle().phase {
        Phase::Synchronizing => ", fetching keys",
        _ => "",
    };
    let maintenance = node.maintenance().map_or_default(|_| ", in maintenance");
    let size = view.size();
    format!("WATCHDOG=1\nSTATUS=Cluster of {size}, {state}{phase}{maintenance}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_watchdog_needs_a_timeout_that_is_meant_for_this_process() {
        let (own, quarter) = (std::process::id().to_string(), Duration::from_millis(7500));
        for (timeout, pid, interval) in [
            (Some("30000000"), None, Some(quarter)),
            (Some("30000000"), Some(own.as_str()), Some(quarter)),
            (Some("30000000"), Some("0"), None),
            (Some("1"), None, Some(INTERVAL_MIN)),
            (Some("0"), None, None),
            (Some("30s"), None, None),
            (None, None, None),
        ] {
            assert_eq!(
                keep_alive_interval(timeout, pid),
                interval,
                "{timeout:?} {pid:?}"
            );
        }
    }
}
