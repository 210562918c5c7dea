//! Turns the settings into the options of a node.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::Arc;

use convoke::security::Security;
use convoke::{Options, PortMap, Secret};

use super::http::Listen;
use super::{Discovery, Settings};

impl Settings {
    /// `node.tags`, by key.
    pub(crate) fn tags(&self) -> BTreeMap<String, String> {
        let tags = self.node.tags.iter().cloned();
        tags.map(|tag| (tag.key, tag.value)).collect()
    }

    /// The library's options for these settings.
    pub(crate) fn options(
        &self,
        security: Security,
        data_dir: Option<PathBuf>,
        port_map: Option<Arc<dyn PortMap>>,
    ) -> Options {
        let node = &self.node;
        // This secret is only a placeholder: the node takes its credentials from `security`.
        let defaults = Options::new(node.name.clone(), Secret::generate());
        let port_map = port_map.unwrap_or_else(|| defaults.port_map.clone());
        // The fallback of 0 is never used: if the name implies no port, validation requires explicit ports.
        let rpc_port = port_map.rpc_port(&node.name).unwrap_or_default();
        let listen = node.listen.and_then(|address| address.socket());
        let gossip_ports = match listen {
            Some(listen) => Some(listen.port()..=listen.port()),
            None => port_map.gossip_ports(&node.name).ok(),
        };
        let mut engine = self.engine();
        // Crash hints use the TCP port with the same number as the gossip port. If the HTTP API is
        // configured for that port, the API gets it and crash hints are turned off.
        if let Some(Listen::Address(http)) = self.http.listen {
            let is_shared = gossip_ports.is_some_and(|ports| ports.contains(&http.port()));
            engine.crash_hints &= !is_shared || http.port() == 0;
        }
        Options {
            cluster_name: self.cluster.name.0.clone(),
            listen,
            listen_ip: node.listen.map(|address| address.ip()),
            interface: node.interface.clone(),
            rpc_listen: node.rpc_listen.map(|address| address.or_port(rpc_port)),
            advertise: node.advertise.map(|address| address.or_port(0)),
            rpc_advertise_port: node.rpc_advertise_port.and_then(NonZeroU16::new),
            data_dir,
            security,
            name_bindings: self.security.name_bindings.clone(),
            limits: self.limits,
            engine,
            services: self.services.clone(),
            bootstrap: self.bootstrap(),
            voter: self.cluster.voter,
            tags: self.tags(),
            discovery: self.cluster.discovery != Discovery::Manual,
            port_map,
            ..defaults
        }
    }
}
