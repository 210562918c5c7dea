//! Waits for a port that another program has borrowed for an outgoing connection.
//!
//! If `ip_local_port_range` includes the agent's ports, the kernel may give one of them to any client
//! while the agent is down. That ends by itself, so it must not be the configuration error after which
//! systemd gives up. A port on which another server listens is such an error, and is reported at once.

use std::fs;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::exit::{Code, Exit, problem};

/// After this long the start fails as temporary, and the service manager tries again.
const WAIT: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_millis(200);
const PROBLEM: &str = "borrowed-port";

/// The error for a port that is in use, unless a server has it or the system cannot tell. `protocol` is
/// `tcp` or `udp`.
pub(crate) fn error(protocol: &str, port: u16) -> Option<anyhow::Error> {
    let table = |family| fs::read_to_string(format!("/proc/self/net/{protocol}{family}"));
    let tables = [table("").ok()?, table("6").unwrap_or_default()];
    let message = format!(
        "{protocol} port {port} is in use by an outgoing connection: add it to the sysctl \
         net.ipv4.ip_local_reserved_ports"
    );
    let exit = Exit {
        problem: Some(PROBLEM.into()),
        ..Exit::new(Code::Temporary, message)
    };
    (!tables.iter().any(|it| has_server(it, port))).then(|| exit.into())
}

pub(crate) fn is_cause(error: &anyhow::Error) -> bool {
    problem(error) == Some(PROBLEM)
}

/// Repeats `open` for a while, as long as it fails with an [`error`].
pub(crate) async fn retry<T, F: Future<Output = anyhow::Result<T>>>(
    mut open: impl FnMut() -> F,
) -> anyhow::Result<T> {
    let mut deadline = None;
    loop {
        let error = match open().await {
            Err(error) if is_cause(&error) => error,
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

/// Whether one of the kernel's socket tables has a socket on this port that is not connected.
fn has_server(table: &str, port: u16) -> bool {
    let local = format!(":{port:04X}");
    table.lines().any(|line| {
        let mut addresses = line.split_whitespace().skip(1);
        addresses.next().is_some_and(|it| it.ends_with(&local))
            && addresses.next().is_some_and(|it| it.ends_with(":0000"))
    })
}
