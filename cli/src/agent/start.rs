//! Starts the node from the settings, waiting for its address if DNS or the network is late.

use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use convoke::security::Security;
use convoke::{Node, Options, Secret, StartError, Subscription};
use tracing::warn;

use crate::config::{self, Settings};
use crate::epmd::Epmd;
use crate::exit::{Code, Exit};

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The library's options for these settings.
pub(crate) fn options(
    settings: &Settings,
    security: Security,
    data_dir: Option<PathBuf>,
    epmd: Option<Arc<Epmd>>,
) -> Options {
    let node = &settings.node;
    // `security` names the credentials, so this secret is never used.
    let defaults = Options::new(node.name.clone(), Secret::generate());
    let port_map = match epmd {
        Some(epmd) => epmd,
        None => defaults.port_map.clone(),
    };
    // Validation requires explicit ports for a name that gives none.
    let rpc_port = port_map.rpc_port(&node.name).unwrap_or_default();
    let listen = node.listen.and_then(|address| address.socket());
    let gossip_ports = match listen {
        Some(listen) => Some(listen.port()..=listen.port()),
        None => port_map.gossip_ports(&node.name).ok(),
    };
    let mut engine = settings.engine();
    // The HTTP API may be configured for the TCP port of the same number, and then keeps it.
    if let Some(config::http::Listen::Address(http)) = settings.http.listen {
        let is_shared = gossip_ports.is_some_and(|ports| ports.contains(&http.port()));
        engine.crash_hints &= !is_shared || http.port() == 0;
    }
    Options {
        cluster_name: settings.cluster.name.0.clone(),
        listen,
        listen_ip: node.listen.map(|address| address.ip()),
        interface: node.interface.clone(),
        rpc_listen: node.rpc_listen.map(|address| address.or_port(rpc_port)),
        advertise: node.advertise.map(|address| address.or_port(0)),
        rpc_advertise_port: node.rpc_advertise_port.and_then(NonZeroU16::new),
        data_dir,
        security,
        name_bindings: settings.security.name_bindings.clone(),
        limits: settings.limits,
        engine,
        services: settings.services.clone(),
        bootstrap: settings.bootstrap(),
        tags: node
            .tags
            .iter()
            .map(|tag| (tag.key.clone(), tag.value.clone()))
            .collect(),
        discovery: settings.cluster.discovery != config::Discovery::Manual,
        port_map,
        ..defaults
    }
}

/// Retries for up to `timeout` while the node's name or interface gives no address.
pub(super) async fn node(
    options: Options,
    timeout: Duration,
) -> anyhow::Result<(Node, Subscription)> {
    let began = Instant::now();
    let mut reported = String::new();
    loop {
        let error = match Node::start_subscribed(options.clone()).await {
            Ok(started) => return Ok(started),
            Err(error) => error,
        };
        // An address that cannot be bound is often a typing error, so it is reported at once.
        let waits = error.is_temporary() && !matches!(error, StartError::Bind { .. });
        let message = error.to_string();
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
