//! Starts the node from the settings, waiting for its address if DNS or the network is late.

use std::time::{Duration, Instant};

use convoke::{Node, Options, StartError, Subscription};
use tracing::warn;

use crate::agent::{borrowed_port, systemd};
use crate::exit::{Code, Exit};

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Retries for up to `timeout` while the node's name or interface gives no address, and for a while if
/// one of its ports is [borrowed](borrowed_port).
pub(super) async fn node(
    options: Options,
    timeout: Duration,
) -> anyhow::Result<(Node, Subscription)> {
    // The default RPC port has a fallback, which a firewall would probably block.
    if let (None, Ok(port)) = (options.rpc_listen, options.port_map.rpc_port(&options.name)) {
        borrowed_port::await_udp(port).await;
    }
    borrowed_port::retry(|| with_address(&options, timeout)).await
}

async fn with_address(
    options: &Options,
    timeout: Duration,
) -> anyhow::Result<(Node, Subscription)> {
    let began = Instant::now();
    let mut reported = String::new();
    loop {
        let error = match Node::start_subscribed(options.clone()).await {
            Ok(started) => return Ok(started),
            Err(error) => error,
        };
        if let StartError::PortTaken { address, .. } = &error {
            let exit = Exit::new(code(&error), error.to_string());
            return Err(borrowed_port::classify("udp", address.port(), exit));
        }
        // An address that cannot be bound is often a typing error, so it is reported at once. After a
        // shortage at any other step, the service manager tries again.
        let is_of_address = matches!(
            error,
            StartError::Host(_) | StartError::Address(_) | StartError::Predecessor
        );
        let waits = is_of_address && error.is_temporary();
        let message = systemd::sandbox::blame(&error, options).unwrap_or_else(|| error.to_string());
        if !waits || began.elapsed() >= timeout {
            return Err(Exit::error(code(&error), message));
        }
        if message != reported {
            warn!("waiting up to {timeout:?} for an address: {message}");
            reported = message;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

fn code(error: &StartError) -> Code {
    match error {
        _ if error.is_temporary() => Code::Temporary,
        StartError::Identity(_) | StartError::NameConflict(_) => Code::Refused,
        _ => Code::Configuration,
    }
}
