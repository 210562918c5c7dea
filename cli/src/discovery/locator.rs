//! Turns seeds into peers to dial, preferring the addresses that the source lists over DNS.

use std::net::SocketAddr;
use std::sync::Arc;

use convoke::port_map::PortRule;
use convoke::{Node, Peer, PortMap, ResolveError};
use convoke_core::Host;
use convoke_discovery::{Seed, Strategy};

use crate::config::{Environment, Settings};
use crate::epmd::Epmd;

#[derive(Clone)]
pub(super) struct Locator {
    node: Node,
    strategy: Arc<dyn Strategy>,
    ports: Arc<dyn PortMap>,
}

impl Locator {
    pub(super) fn new(node: &Node, strategy: Arc<dyn Strategy>, settings: &Settings) -> Self {
        // The node would not have started with malformed epmd variables.
        let ports: Arc<dyn PortMap> = match Epmd::of(settings, &Environment::of_process()) {
            Ok(Some(epmd)) => epmd,
            _ => Arc::new(PortRule),
        };
        Self {
            node: node.clone(),
            strategy,
            ports,
        }
    }

    pub(super) async fn propose(&self, seed: &Seed) -> Result<(), ResolveError> {
        for peer in self.peers(seed).await? {
            self.node.propose(&peer).await?;
        }
        Ok(())
    }

    /// Fails only if no listed address has a port.
    pub(super) async fn peers(&self, seed: &Seed) -> Result<Vec<Peer>, ResolveError> {
        let name = match seed {
            Seed::Address(address) => return Ok(vec![Peer::Address(*address)]),
            Seed::Name(name) => name,
        };
        let listed = self.strategy.addresses_of(name);
        if listed.is_empty() || matches!(name.host(), Host::Ip(_)) {
            return Ok(vec![Peer::Name(name.clone())]);
        }
        // A running member may advertise another address than the listed one.
        if self.node.view().running().any(|running| running == name) {
            return Ok(Vec::new());
        }
        let (mut peers, mut failure) = (Vec::new(), None);
        for ip in listed {
            match self.ports.look_up(name, ip).await {
                Ok(port) => peers.push(Peer::Address(SocketAddr::new(ip, port))),
                Err(error) => failure = Some(error),
            }
        }
        match failure {
            Some(error) if peers.is_empty() => Err(error.into()),
            _ => Ok(peers),
        }
    }
}
