//! Warns a node that stays alone because discovery cannot work with its name.
//!
//! The settings do not show that: a loopback name is right for a cluster on one machine, and a node
//! that the source does not list may have any name. So the check uses the source's answers, and ends
//! when the node has a peer.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use convoke::failure::{Cause, Failure};
use convoke::{Host, Node, Warning};
use convoke_discovery::etcd::Server;
use convoke_discovery::{Seed, Strategy, Watch, blocking};
use tokio::time::{sleep, timeout};

use super::other_hosts::{are_remote, name_flag};
use crate::config::{Discovery, Settings};

/// Time for nodes that start together to meet, before one of them warns.
const MEETING_WAIT: Duration = Duration::from_secs(2);
/// The limit for resolving one etcd server, or the seeds of one answer. Slower names are left out of the check.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct NameCheck {
    node: Node,
    strategy: Arc<dyn Strategy>,
    /// The etcd servers at which the node registers.
    registries: Vec<Server>,
    /// The key that gives each seed the part of its name before the `@`, if the strategy has one.
    app_key: Option<&'static str>,
    /// The keys that are set, and choose the node's address in place of its name.
    address_keys: Vec<&'static str>,
    warning: OnceLock<String>,
}

impl NameCheck {
    pub(super) fn new(node: &Node, strategy: Arc<dyn Strategy>, settings: &Settings) -> Self {
        let discovery = settings.cluster.discovery;
        let address_keys = [
            settings.node.listen.is_some().then_some("node.listen"),
            settings
                .node
                .advertise
                .is_some()
                .then_some("node.advertise"),
            settings
                .node
                .interface
                .is_some()
                .then_some("node.interface"),
        ];
        Self {
            node: node.clone(),
            strategy,
            registries: if discovery == Discovery::Etcd {
                settings.cluster.etcd.server.clone()
            } else {
                Vec::new()
            },
            app_key: match discovery {
                Discovery::K8s => Some("cluster.k8s.app_name"),
                Discovery::Dns => Some("cluster.dns.app"),
                _ => None,
            },
            address_keys: address_keys.into_iter().flatten().collect(),
            warning: OnceLock::new(),
        }
    }

    /// Checks each answer until it has warned, or the node has a peer. Cancel safe.
    pub(super) async fn follow(&self, watch: &Watch) {
        watch.proposed(1).await;
        let registries = self.remote_registries().await;
        while self.is_alone() {
            let passes = watch.counters().proposed;
            let found = watch.status().last.and_then(|pass| pass.outcome.ok());
            let seeds = found.map(|found| found.seeds).unwrap_or_default();
            let warning = self.of_loopback(&registries, &seeds).await;
            if let Some(warning) = warning.or_else(|| self.of_other_app(&seeds)) {
                sleep(MEETING_WAIT).await;
                if self.is_alone() {
                    let warning = self.warning.get_or_init(|| warning);
                    tracing::warn!("{warning}");
                }
                return;
            }
            watch.proposed(passes + 1).await;
        }
    }

    /// The warning that was logged, for as long as the node is alone.
    pub(super) fn warning(&self) -> Option<String> {
        let warning = self.warning.get()?;
        self.is_alone().then(|| warning.clone())
    }

    /// Adds the key to a seed's failure, if the node there has another name before the `@`.
    pub(super) fn explain(&self, failure: &Failure) -> String {
        match (self.app_key, &failure.cause) {
            (Some(key), Cause::OtherNode { found, meant })
                if found.local_part() != meant.local_part() =>
            {
                format!("{failure}: the part of each name before the @ must be {key}")
            }
            _ => failure.to_string(),
        }
    }

    fn is_alone(&self) -> bool {
        self.node.view().unordered_members().nth(1).is_none()
    }

    fn own_ip(&self) -> IpAddr {
        self.node.discovery_identity().address.ip()
    }

    /// Empty unless the node is on loopback.
    async fn remote_registries(&self) -> Vec<IpAddr> {
        let mut remote = Vec::new();
        if self.own_ip().is_loopback() {
            for server in &self.registries {
                let ips = addresses_of(server).await.unwrap_or_default();
                if are_remote(&ips) {
                    remote.extend(ips);
                }
            }
        }
        remote
    }

    async fn of_loopback(&self, registries: &[IpAddr], seeds: &[Seed]) -> Option<String> {
        let own = self.own_ip();
        let is_of_address = |warning: &Warning| matches!(warning, Warning::Address(_));
        // The node has its own warning for a host name that resolves to loopback.
        if !own.is_loopback() || self.node.current_warnings().iter().any(is_of_address) {
            return None;
        }
        let other = match registries.first() {
            Some(&registry) => registry,
            None => timeout(LOOKUP_TIMEOUT, self.remote_seed(seeds))
                .await
                .ok()??,
        };
        let flag = name_flag(self.node.name(), &[other]);
        let mut warning = format!(
            "this node announces the loopback address {own} to {other}, so no other host can \
             join it. Unless all nodes run on this machine, start it with {flag}, or set node.name"
        );
        if !self.address_keys.is_empty() {
            warning += &format!(". Also unset {}", self.address_keys.join(" and "));
        }
        if self.node.stats().services.kv_keys > 0 {
            warning +=
                ". Its keys stay with the old name: to keep both, set node.interface instead";
        }
        Some(warning)
    }

    fn of_other_app(&self, seeds: &[Seed]) -> Option<String> {
        let key = self.app_key?;
        let name = self.node.name();
        let app = name.local_part();
        let host = Host::Ip(self.own_ip());
        seeds.iter().find_map(|seed| match seed {
            Seed::Name(listed) if listed.host() == host && listed.local_part() != app => {
                Some(format!(
                    "discovery looks for {listed} at this address, but this node is {name}: \
                 set {key} = {app:?} on all nodes, or rename them"
                ))
            }
            Seed::Name(_) | Seed::Address(_) => None,
        })
    }

    /// The address of the first seed on another host.
    async fn remote_seed(&self, seeds: &[Seed]) -> Option<IpAddr> {
        let is_remote = |ip: &IpAddr| !ip.is_loopback() && are_remote(&[*ip]);
        for seed in seeds {
            if let Some(ip) = self.ips_of(seed).await.into_iter().find(is_remote) {
                return Some(ip);
            }
        }
        None
    }

    async fn ips_of(&self, seed: &Seed) -> Vec<IpAddr> {
        let name = match seed {
            Seed::Address(address) => return vec![address.ip().to_canonical()],
            Seed::Name(name) => name,
        };
        let listed = self.strategy.addresses_of(name);
        match name.host() {
            Host::Ip(ip) => vec![ip.to_canonical()],
            Host::Domain(domain) if listed.is_empty() => resolve(&domain).await,
            Host::Domain(_) => listed,
        }
    }
}

async fn addresses_of(server: &Server) -> Option<Vec<IpAddr>> {
    timeout(LOOKUP_TIMEOUT, resolve(server.host())).await.ok()
}

/// Empty if the lookup fails, which discovery reports itself.
async fn resolve(host: &str) -> Vec<IpAddr> {
    let found = blocking::lookup(host, 0).await.into_iter().flatten();
    found.map(|address| address.ip().to_canonical()).collect()
}
