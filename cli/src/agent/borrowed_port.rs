//! Waits for a port that another program has borrowed for an outgoing connection.
//!
//! If `ip_local_port_range` includes the agent's ports, the kernel may give one of them to any client
//! while the agent is down. That ends by itself, so it must not be the configuration error after which
//! systemd gives up. A port on which another server listens is such an error, and is reported at once.

use std::fs;
use std::future::ready;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::exit::{Code, Exit, problem};

/// After this long the start fails as temporary, and the service manager tries again.
const WAIT: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_millis(200);
const PROBLEM: &str = "borrowed-port";

/// The error for a port that is in use. `conflict` is the one for a port that a server has. `protocol` is
/// `tcp` or `udp`.
pub(crate) fn classify(protocol: &str, port: u16, conflict: Exit) -> anyhow::Error {
    let problem = Some(PROBLEM.into());
    match holders(protocol, port) {
        Some(holders) if !holders.is_empty() && !holders.contains(&Holder::Unconnected) => {
            borrowed(protocol, port)
        }
        // A UDP client need not connect its socket, and then looks like a server. Without any holder, either a
        // client has just ended, or two of the agent's own listeners have the same port.
        Some(holders) if (protocol == "udp" || holders.is_empty()) && is_ephemeral(port) => Exit {
            problem,
            ..conflict
        }
        .into(),
        _ => conflict.into(),
    }
}

/// Waits for a while as long as a connected socket has this UDP port.
pub(crate) async fn await_udp(port: u16) {
    let is_borrowed = || holders("udp", port).is_some_and(|it| it == [Holder::Connected]);
    let test = || {
        ready(if is_borrowed() {
            Err(borrowed("udp", port))
        } else {
            Ok(())
        })
    };
    let _ = retry(test).await;
}

fn borrowed(protocol: &str, port: u16) -> anyhow::Error {
    let message = format!(
        "{protocol} port {port} is in use by an outgoing connection: add it to the sysctl \
         net.ipv4.ip_local_reserved_ports"
    );
    let problem = Some(PROBLEM.into());
    Exit {
        problem,
        ..Exit::new(Code::Temporary, message)
    }
    .into()
}

pub(crate) fn is_cause(error: &anyhow::Error) -> bool {
    problem(error) == Some(PROBLEM)
}

/// Repeats `open` for a while, as long as it fails because its port may be borrowed.
pub(crate) async fn retry<T, F: Future<Output = anyhow::Result<T>>>(
    mut open: impl FnMut() -> F,
) -> anyhow::Result<T> {
    let mut deadline = None;
    loop {
        let error = match open().await {
            Err(error) if is_cause(&error) => error,
            // The client may have ended after the bind had failed, and before its socket was looked up.
            Err(_) if deadline.is_some() => return open().await,
            outcome => return outcome,
        };
        let deadline = *deadline.get_or_insert_with(|| {
            warn!("waiting up to {WAIT:?}: {error}");
            Instant::now() + WAIT
        });
        if Instant::now() >= deadline {
            return Err(error);
        }
        sleep(INTERVAL).await;
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Holder {
    Connected,
    Unconnected,
}

/// The sockets on this port. `None` if the system cannot tell.
fn holders(protocol: &str, port: u16) -> Option<Vec<Holder>> {
    let table = |family| fs::read_to_string(format!("/proc/self/net/{protocol}{family}"));
    let (tables, local) = (
        table("").ok()? + &table("6").unwrap_or_default(),
        format!(":{port:04X}"),
    );
    let holder = |line: &str| {
        let mut addresses = line.split_whitespace().skip(1);
        addresses.next().filter(|it| it.ends_with(&local))?;
        Some(match addresses.next()?.ends_with(":0000") {
            true => Holder::Unconnected,
            false => Holder::Connected,
        })
    };
    Some(tables.lines().filter_map(holder).collect())
}

/// Whether the kernel may give this port to a client.
pub(crate) fn is_ephemeral(port: u16) -> bool {
    let range = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let range = Vec::from_iter(
        range
            .split_whitespace()
            .filter_map(|it| it.parse::<u16>().ok()),
    );
    matches!(range[..], [first, last] if (first..=last).contains(&port))
}
