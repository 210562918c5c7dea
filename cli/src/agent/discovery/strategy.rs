//! Builds the configured discovery strategy from its settings.

use std::sync::Arc;

use convoke::Node;
use convoke::discovery::SeedList;
use convoke_discovery::etcd::{ClientFiles, Credentials, Etcd, EtcdOptions, TlsFiles};
use convoke_discovery::k8s::K8s;
use convoke_discovery::{BeaconKey, Dns, Manual, Mcast, Me, Strategy};
use tokio_util::sync::CancellationToken;

use super::counts_seeds;
use super::exec::Exec;
use crate::config::{self, Hidden, Settings, settings};

/// Builds the configured strategy without querying it. The static strategy is also returned as a
/// `SeedList`.
pub(super) fn choose(
    node: &Node,
    settings: &Settings,
    stopping: &CancellationToken,
) -> (Arc<dyn Strategy>, Option<Arc<SeedList>>) {
    let me = &node.discovery_identity();
    let strategy: Arc<dyn Strategy> = match settings.cluster.discovery {
        config::Discovery::Static => {
            let seeds = settings.cluster.seeds.clone();
            let list = Arc::new(SeedList::new(node, seeds, counts_seeds(settings)));
            return (list.clone(), Some(list));
        }
        config::Discovery::Mcast => Arc::new(mcast(settings, me, node)),
        config::Discovery::Dns => Arc::new(dns(settings)),
        config::Discovery::Etcd => Arc::new(etcd(&settings.cluster.etcd, me)),
        config::Discovery::K8s => Arc::new(K8s::new(settings.cluster.k8s.options())),
        config::Discovery::Exec => Arc::new(Exec::new(&settings.cluster.exec, stopping.clone())),
        config::Discovery::Manual => Arc::new(Manual),
    };
    (strategy, None)
}

/// The beacon keys are derived from the node's current secrets and CAs, and change with them.
fn mcast(settings: &Settings, me: &Me, node: &Node) -> Mcast {
    let keys = node.shared_keys("mcast discovery");
    let keys = move || keys().iter().map(|key| BeaconKey::new(key)).collect();
    let node = node.clone();
    Mcast::with_keys(me.clone(), settings.cluster.mcast.options(), keys)
        .quiet_while(move || node.view().size() > 1)
}

fn dns(settings: &Settings) -> Dns {
    let options = settings.cluster.dns.options(&settings.node.name);
    Dns::new(options.expect("validation requires cluster.dns.name"))
}

pub(crate) fn etcd_tls(settings: &settings::Etcd) -> Option<TlsFiles> {
    let client = settings.certfile.clone().zip(settings.keyfile.clone());
    let client = client.map(|(certificate, key)| ClientFiles { certificate, key });
    let ca = settings.cacertfile.clone()?;
    Some(TlsFiles { ca, client })
}

fn etcd(settings: &settings::Etcd, me: &Me) -> Etcd {
    let tls = etcd_tls(settings);
    // Check the TLS files now, because a lookup reads them only after it has connected. Only warn,
    // because they can still be corrected while the node runs.
    match tls.as_ref().map(TlsFiles::check) {
        Some(Ok(warnings)) => warnings.iter().for_each(|it| tracing::warn!("{it}")),
        Some(Err(error)) => tracing::warn!("cluster.etcd.ssl: {error}"),
        None => {}
    }
    let credentials = settings.username.clone().zip(settings.password.clone());
    let options = EtcdOptions {
        servers: settings.server.clone(),
        prefix: settings.prefix.clone(),
        node_ttl: settings.node_ttl,
        tls,
        credentials: credentials.map(|(user, Hidden(password))| Credentials { user, password }),
    };
    Etcd::new(me, options)
}
