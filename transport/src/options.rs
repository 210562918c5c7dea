//! The settings of a node, and its callbacks.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use convoke_core::output::Change;
use convoke_core::services::ServicesConfig;
use convoke_core::voting::{Bootstrap, Seed};
use convoke_core::{Config, Host, NodeName};

use crate::net::address::{Interface, Policy};
use crate::net::network::{Network, Udp};
use crate::net::port_map::{PortMap, PortRule};
use crate::secret::Secret;
use crate::security::{Limits, NameBinding, Security};

const LOOPBACK: Host = Host::Ip(IpAddr::V4(Ipv4Addr::LOCALHOST));

/// The settings for [`Node::start_discovering`](crate::Node::start_discovering) and
/// [`Node::start`](crate::Node::start).
///
/// [`Options::new`] gives the defaults. Any release may add fields, so end a struct expression or
/// pattern with `..`. An application that relies on quorum should also set [`Options::data_dir`]:
///
/// ```
/// use convoke::{NodeName, Options, Secret};
///
/// fn options(name: NodeName, secret: Secret) -> Options {
///     Options {
///         data_dir: Some("/var/lib/my-program/convoke".into()),
///         ..Options::new(name, secret)
///     }
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Options {
    /// The node's name, `name@host`, which must be unique in the cluster. It cannot change for an
    /// existing data directory.
    pub name: NodeName,
    /// The cluster's name, up to 255 bytes. Nodes with a different one are refused. Default
    /// `convoke`.
    pub cluster_name: String,
    /// The secret that all nodes of the cluster share. A peer without it fails the TLS handshake.
    /// Unused if [`Options::security`] selects other credentials.
    pub secret: Secret,
    /// Several secrets, a secret file, or certificates from a CA. Default: [`Options::secret`] alone.
    pub security: Security,
    /// In PKI mode, the SPIFFE IDs or DNS names that may stand in for the `convoke://` URI of a
    /// certificate. Use the same list on all nodes. Default: empty, which requires the URI.
    pub name_bindings: Vec<NameBinding>,
    /// Limits on inbound handshakes, connections and messages.
    pub limits: Limits,
    /// The UDP address to bind for gossip. Port 0 selects a free port; a port in use is an error.
    ///
    /// Default: the address of the host in the node name, with the port from [`Options::port_map`].
    /// That port is normally 4370 plus the number just before the name's `@`.
    pub listen: Option<SocketAddr>,
    /// The IP address to bind with the default gossip port. [`Options::listen`] overrides it.
    /// Default none.
    pub listen_ip: Option<IpAddr>,
    /// Selects the address to bind and advertise, instead of the host in the name. Configured
    /// addresses override it. Default none.
    pub interface: Option<Interface>,
    /// The UDP address to bind for RPC and the [services](crate::services). If the port that is set
    /// here is in use, the start fails.
    ///
    /// Default: the gossip IP address, with port 5370 plus the number in the name. If that port is
    /// in use, the node binds a free one and adds a [warning](crate::Node::warnings). With port 0 in
    /// [`Options::listen`] and no [`Options::rpc_advertise_port`], a name whose number exceeds 999 takes a
    /// free port.
    pub rpc_listen: Option<SocketAddr>,
    /// The gossip address that other members use (containers, NAT). Port 0 stands for the bound port.
    /// Default: the bound address. If that is a wildcard, the default is the address of the selected
    /// interface or of the host in the node name. The default is updated when the machine's address changes.
    pub advertise: Option<SocketAddr>,
    /// The RPC port that other members use, if a NAT changes it. Default: the bound port.
    pub rpc_advertise_port: Option<NonZeroU16>,
    /// The directory for persistent state: the cluster ID, incarnation, votes, peer addresses, keys
    /// and changed tags. It is created with mode 0700 if missing, and locked while the node runs.
    ///
    /// Default none: nothing is stored, so a restarted node has forgotten its cluster and its
    /// votes. The quorum guarantee then holds only if a quorum of the voters never restarts
    /// together.
    pub data_dir: Option<PathBuf>,
    /// The protocol's timers, limits, quorum rule and split-brain policy. Default [`Config::lan`].
    pub engine: Config,
    /// Limits of the key-value state and of user events, and the drain timeout.
    pub services: ServicesConfig,
    /// Labels that every member sees. Limited to 512 bytes, counting each tag as its key, its value and
    /// 2 bytes. Default none.
    pub tags: BTreeMap<String, String>,
    /// Whether the node announces that held tags are about to return, until
    /// [`Node::restore_tags`](crate::Node::restore_tags) has ended. Default `false`.
    #[doc(hidden)]
    pub restores_tags: bool,
    /// Whether the node starts with discovery enabled. A node without stored state then derives its
    /// cluster ID from the cluster name, so nodes that start together need not merge separate
    /// clusters. [`Node::start_discovering`](crate::Node::start_discovering) sets this field and
    /// the next. Default `false`.
    pub discovery: bool,
    /// The condition for the first quorum of a node that has never been in a cluster.
    ///
    /// Default [`Bootstrap::Alone`]: every new node has quorum as a cluster of one, even if it
    /// cannot reach the others. With [`Options::discovery`] it first asks its seeds.
    pub bootstrap: Bootstrap,
    /// Whether the node may become a voter. Default `true`. Set `false` on workers that come and go, so
    /// that their loss costs no quorum. Such a node uses keys and elections like any other. With
    /// [`Options::discovery`], it forms no cluster.
    pub voter: bool,
    /// The application's callbacks for changes of cluster and for split-brain decisions. Default
    /// none.
    pub callbacks: Callbacks,
    /// The source of the node's sockets. Default [`Udp`].
    pub network: Arc<dyn Network>,
    /// Maps node names to ports, for this node and for peers that are given by name. Default
    /// [`PortRule`].
    pub port_map: Arc<dyn PortMap>,
}

impl Options {
    /// The bootstrap condition in effect. A worker must not form a cluster whenever it finds no seed.
    pub(crate) fn first_quorum(&self) -> Bootstrap {
        match self.discovery && !self.voter {
            true => Bootstrap::JoinOnly,
            false => self.bootstrap.clone(),
        }
    }

    /// The default options for a node with this name and cluster secret.
    pub fn new(name: NodeName, secret: Secret) -> Self {
        Self {
            name,
            cluster_name: "convoke".to_owned(),
            secret,
            security: Security::default(),
            name_bindings: Vec::new(),
            limits: Limits::default(),
            listen: None,
            listen_ip: None,
            interface: None,
            rpc_listen: None,
            advertise: None,
            rpc_advertise_port: None,
            data_dir: None,
            engine: Config::lan(),
            services: ServicesConfig::default(),
            tags: BTreeMap::new(),
            restores_tags: false,
            discovery: false,
            bootstrap: Bootstrap::Alone,
            voter: true,
            callbacks: Callbacks::default(),
            network: Arc::new(Udp),
            port_map: Arc::new(PortRule),
        }
    }

    pub(crate) fn address_policy(&self) -> Policy {
        let seeds = self.bootstrap.seeds();
        let domains = self.bootstrap.hosts();
        // Any other seed is sure to mean its host, so the words must not compete with it.
        let has_only_words = domains.is_empty()
            && seeds.iter().all(|seed| match seed {
                Seed::Name(name) => name.host() == LOOPBACK || *name == self.name,
                Seed::Address(_) => false,
            });
        let hosts = seeds.iter().map(|seed| match seed {
            Seed::Name(name) if has_only_words => self.host_of_seed(name),
            Seed::Name(name) => name.host(),
            Seed::Address(address) => Host::Ip(address.ip()),
        });
        let hosts = hosts.chain(
            domains
                .iter()
                .map(|(domain, _)| Host::Domain(domain.clone())),
        );
        let policy = Policy {
            name: self.name.clone(),
            listen: self.listen.map(|listen| listen.ip()).or(self.listen_ip),
            advertise: self.advertise.map(|advertise| advertise.ip()),
            interface: self.interface.clone(),
            peers: Vec::new(),
        };
        policy.with_peers(hosts)
    }

    /// A seed of one word appears as `word@127.0.0.1` until it is looked up. Loopback leads to no link,
    /// but the host `word` may.
    fn host_of_seed(&self, seed: &NodeName) -> Host {
        if seed.host() != LOOPBACK || self.name.host() == LOOPBACK {
            return seed.host();
        }
        let on_host = format!("node@{}", seed.local_part()).parse::<NodeName>();
        on_host.map_or(LOOPBACK, |name| name.host())
    }
}

/// A boxed future without a result, as [`Callbacks`] stores it.
pub type BoxFuture = Pin<Box<dyn Future<Output = ()> + Send>>;
type Prepare = dyn Fn(Change) -> BoxFuture + Send + Sync;
type Resume = dyn Fn(Change, bool) -> BoxFuture + Send + Sync;
type Down = dyn Fn(bool) -> BoxFuture + Send + Sync;

/// Application callbacks that run when the node changes cluster, or is downed by the split-brain
/// policy.
///
/// Callbacks run in order, one at a time, in a separate task. The node waits up to 8 s for each;
/// one that takes longer is cancelled when the next one is due. A panic in a callback is logged and
/// ignored. To join or leave from a callback, spawn a task.
#[derive(Clone, Default)]
pub struct Callbacks {
    pub(crate) prepare: Option<Arc<Prepare>>,
    pub(crate) resume: Option<Arc<Resume>>,
    pub(crate) down: Option<Arc<Down>>,
}

impl Callbacks {
    /// Sets the callback that runs before the node joins or leaves a cluster. Use it to stop work
    /// and clear data that belongs to the old cluster. The change waits for it, up to 8 s.
    ///
    /// It also runs with [`Change::Removed`]. The removal has then already happened, so nothing
    /// waits for the callback.
    #[must_use]
    pub fn on_prepare<F, Fut>(mut self, prepare: F) -> Self
    where
        F: Fn(Change) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        self.prepare = Some(Arc::new(move |change| Box::pin(prepare(change))));
        self
    }

    /// Sets the callback that runs after a change of cluster. Its second argument tells whether the
    /// change took effect. It is always `true`, because a change that was prepared is never abandoned.
    #[must_use]
    pub fn on_resume<F, Fut>(mut self, resume: F) -> Self
    where
        F: Fn(Change, bool) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        self.resume = Some(Arc::new(move |change, done| Box::pin(resume(change, done))));
        self
    }

    /// Sets the callback that runs with `true` when [`Config::split_brain`] downs this node, and
    /// with `false` when the node is restored. The application should not serve in between.
    #[must_use]
    pub fn on_down<F, Fut>(mut self, down: F) -> Self
    where
        F: Fn(bool) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        self.down = Some(Arc::new(move |is_down| Box::pin(down(is_down))));
        self
    }
}

impl fmt::Debug for Callbacks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Callbacks")
            .field("prepare", &self.prepare.is_some())
            .field("resume", &self.resume.is_some())
            .field("down", &self.down.is_some())
            .finish()
    }
}
