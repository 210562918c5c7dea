//! Connectivity checks that explain why another node cannot be reached or joined.
//!
//! A diagnosis runs the steps of [`Check`] in order, and reports the first that fails together with
//! a fix. It changes the membership on neither side. Use [`Node::diagnose`](crate::Node::diagnose)
//! on a running node, or [`diagnose`] without one.

mod address;
mod advertised;
mod comparison;
mod diagnoser;
mod findings;
mod handshake;
mod hints;
pub(crate) mod occupant;
mod path;
mod rpc;

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use convoke_core::NodeName;

use crate::credentials::store::CredentialStore;
use crate::links::shared::Shared;
use crate::net::peer::Peer;
use crate::net::port_map::PortMap;
use crate::options::Options;
use crate::view::View;
use diagnoser::Diagnoser;
use strum::VariantArray;

/// One step of a diagnosis. Steps run in the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, VariantArray)]
#[non_exhaustive]
pub enum Check {
    /// The host in the peer's name resolves to an address.
    Name,
    /// The peer's gossip port can be determined.
    Port,
    /// UDP datagrams reach that port, and replies return.
    Udp,
    /// The port serves QUIC with a Convoke application protocol.
    Tls,
    /// Each side accepts the other's secret or certificate.
    Secret,
    /// The node that responds has the expected name.
    Identity,
    /// Both nodes have the same cluster name. If every other check passes, this one also fails for two
    /// clusters with different identities, although an explicit join would work.
    Cluster,
    /// Both nodes use the same protocol version.
    Version,
    /// No other member of the peer's cluster has this node's name.
    Admission,
    /// The peer can open a connection to this node. Only a running node tests this, and only if it
    /// advertises the source address of its packets.
    Return,
    /// The peer answers on its RPC port, which carries keys, events, queries and calls, and can
    /// reach this node's RPC port if this node is a member of its cluster. A node can join even if
    /// this check fails.
    Rpc,
}

impl Check {
    /// The checks that a join needs, in the order in which they run. [`Check::Rpc`] follows them.
    pub const FOR_JOIN: [Self; 10] = *Self::VARIANTS.first_chunk().expect("all but the last");

    /// The lower-case name of the variant, such as `udp`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Name => "name",
            Self::Port => "port",
            Self::Udp => "udp",
            Self::Tls => "tls",
            Self::Secret => "secret",
            Self::Identity => "identity",
            Self::Cluster => "cluster",
            Self::Version => "version",
            Self::Admission => "admission",
            Self::Return => "return",
            Self::Rpc => "rpc",
        }
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The result of one [`Check`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The check passed. The text describes what was found.
    Good(String),
    /// The check failed.
    Bad {
        /// A description of the problem.
        found: String,
        /// The suggested fix.
        fix: String,
    },
    /// The check was skipped, because an earlier one failed or it does not apply.
    Untested,
}

/// The results of all connectivity checks for one peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnosis {
    /// The peer that was checked.
    pub peer: Peer,
    /// The peer's gossip address, if it could be determined.
    pub address: Option<SocketAddr>,
    /// The name in the certificate of the node that responded, if the handshake succeeded.
    pub answered: Option<NodeName>,
    /// Whether the peer is the local node. If so, every step is [`Outcome::Untested`].
    pub is_myself: bool,
    /// Every check with its result, in the order of the variants of [`Check`].
    pub steps: Vec<(Check, Outcome)>,
}

impl Diagnosis {
    /// The first check that failed, or `None` if none did.
    pub fn failed(&self) -> Option<Check> {
        self.failure().map(|(check, _)| check)
    }

    /// Like [`Diagnosis::failed`], with what the check found.
    pub fn failure(&self) -> Option<(Check, &str)> {
        self.steps.iter().find_map(|step| match step {
            (check, Outcome::Bad { found, .. }) => Some((*check, found.as_str())),
            _ => None,
        })
    }
}

/// Checks connectivity to a peer without starting a node.
///
/// Uses a temporary socket, and the credentials, names and port map in `options`. Every step has a
/// timeout of a few seconds or less. Cancel safe.
///
/// # Errors
/// Returns a message if the credentials are unusable or no UDP socket can be opened. A check that
/// fails is not an error: see [`Diagnosis::failed`].
pub async fn diagnose(options: &Options, peer: &Peer) -> Result<Diagnosis, String> {
    let credential_store = CredentialStore::open(
        &options.name,
        options.secret.clone(),
        options.name_bindings.clone(),
        options.security.clone(),
    );
    let identity = credential_store
        .map_err(|error| error.to_string())?
        .identity()
        .clone();
    let bind = |ip: IpAddr| quinn::Endpoint::client(SocketAddr::new(ip, 0));
    let choice = options.address_policy().choose().await;
    let own = choice.ok().map(|choice| choice.listen);
    // Falls back to any address, so that a configuration for another host can be used here too.
    let endpoint = own.map_or_else(|| bind(Ipv4Addr::UNSPECIFIED.into()), bind);
    let endpoint = endpoint.or_else(|_| bind(Ipv4Addr::UNSPECIFIED.into()));
    let endpoint = endpoint.map_err(|error| format!("cannot open a UDP socket: {error}"))?;
    let diagnoser = Diagnoser {
        identity: &identity,
        cluster_name: &options.cluster_name,
        advertised: None,
        known: None,
        view: None,
        endpoint: &endpoint,
        rpc_endpoint: &endpoint,
        network: &*options.network,
        ports: &*options.port_map,
        crash_hints: options.engine.crash_hints && options.network.carries_tcp(),
    };
    Ok(diagnoser.to(peer).await)
}

/// Diagnoses a peer from a running node, using that node's sockets.
pub(crate) async fn from_node(
    shared: &Shared,
    view: &View,
    listen: SocketAddr,
    ports: &dyn PortMap,
    crash_hints: bool,
    peer: &Peer,
) -> Diagnosis {
    let own = shared.name();
    let advertised = view.member(own).map(|own| own.address);
    let is_myself = match peer {
        Peer::Name(name) => name == own,
        Peer::Address(address) => *address == listen || advertised == Some(*address),
    };
    let endpoints = shared.endpoints().filter(|_| !is_myself);
    let Some(endpoints) = endpoints else {
        return Diagnosis {
            peer: peer.clone(),
            address: advertised,
            answered: None,
            is_myself,
            steps: Check::VARIANTS
                .iter()
                .map(|&it| (it, Outcome::Untested))
                .collect(),
        };
    };
    let known = match peer {
        Peer::Name(name) => view.member(name).map(|member| member.address),
        Peer::Address(_) => None,
    };
    let diagnoser = Diagnoser {
        identity: &shared.identity,
        cluster_name: view.cluster_name(),
        advertised,
        known,
        view: Some(view),
        endpoint: &endpoints.gossip,
        rpc_endpoint: &endpoints.rpc,
        network: &*shared.network,
        crash_hints,
        ports,
    };
    diagnoser.to(peer).await
}
