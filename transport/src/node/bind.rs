//! Binds the gossip and RPC sockets on the addresses that [`Policy`] chooses.
//!
//! An explicitly configured address is used as given, or the start fails.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::os::unix::net::UnixDatagram;
use std::sync::Arc;

use convoke_core::Host;
use quinn::AsyncUdpSocket;

use crate::error::StartError;
use crate::host::shortage::Shortage;
use crate::links::shared::Bound;
use crate::net::address::{AddressError, Choice, Interfaces, Policy};
use crate::net::network::Network;
use crate::options::Options;
use crate::storage::file::StoredState;

type Socket = (Arc<dyn AsyncUdpSocket>, SocketAddr);

/// The sockets and addresses of a node that is about to start.
pub(crate) struct Ports {
    pub(crate) policy: Policy,
    pub(crate) choice: Choice,
    /// The snapshot from which the choice was made.
    pub(crate) interfaces: Interfaces,
    pub(crate) sockets: Sockets,
    /// The gossip address that other members use.
    pub(crate) advertised: SocketAddr,
    /// The warnings that only a restart can end.
    pub(crate) warnings: Vec<String>,
}

#[derive(Clone)]
pub(crate) struct Sockets {
    pub(crate) gossip: Arc<dyn AsyncUdpSocket>,
    pub(crate) rpc: Arc<dyn AsyncUdpSocket>,
    pub(crate) bound: Bound,
}

impl Ports {
    /// The address and the peers of the last run help to choose among equal addresses.
    pub(crate) async fn bind(
        options: &Options,
        stored: Option<&StoredState>,
    ) -> Result<Self, StartError> {
        let last = stored.and_then(|it| it.address);
        let peers = stored.into_iter().flat_map(|it| &it.contacts);
        let peers = peers.filter(|it| !it.forgotten);
        let policy = options.address_policy();
        let policy = policy.with_peers(peers.map(|it| Host::Ip(it.address.ip())));
        let interfaces = Interfaces::read();
        let choice = policy.choose_from(&interfaces, last.as_slice()).await;
        let choice = choice.map_err(|error| blame_shortage(options, error))?;
        let mut warnings = Vec::from_iter(policy.unused_setting(choice));
        let gossip = bind_gossip(options, choice.listen).map_err(|it| blame_name(options, it))?;
        let rpc = bind_rpc(options, gossip.1, &mut warnings)?;
        let advertised = match options.advertise {
            Some(configured) if configured.port() != 0 => configured,
            None if !choice.listen.is_unspecified() => gossip.1,
            _ => SocketAddr::new(choice.advertise, gossip.1.port()),
        };
        if advertised.ip().is_unspecified() {
            return Err(StartError::Unreachable {
                address: advertised,
            });
        }
        Ok(Self {
            policy,
            choice,
            interfaces,
            sockets: Sockets::new(gossip, rpc),
            advertised,
            warnings,
        })
    }
}

impl Sockets {
    fn new(gossip: Socket, rpc: Socket) -> Self {
        Self {
            gossip: gossip.0,
            rpc: rpc.0,
            bound: Bound {
                gossip: gossip.1,
                rpc: rpc.1,
            },
        }
    }

    /// Binds the same ports on another IP address. The RPC socket is kept if its IP address differs
    /// from that of the gossip socket.
    pub(crate) fn moved_to(&self, network: &dyn Network, ip: IpAddr) -> Result<Self, StartError> {
        let Bound { gossip, rpc } = self.bound;
        let moved = bind(network, (ip, gossip.port()).into(), "gossip", "node.listen")?;
        let rpc = if rpc.ip() == gossip.ip() {
            bind(network, (ip, rpc.port()).into(), "RPC", "node.rpc_listen")?
        } else {
            (self.rpc.clone(), rpc)
        };
        Ok(Self::new(moved, rpc))
    }
}

/// Without a socket to ask with, the machine seems to have no interfaces, and the resolver may call a name
/// unknown. So if no socket can be opened, that is reported instead.
fn blame_shortage(options: &Options, error: AddressError) -> AddressError {
    match UnixDatagram::unbound() {
        Err(cause) if error.is_temporary() && Shortage::of(&cause).is_some() => {
            AddressError::Unresolved {
                name: options.name.clone(),
                cause: cause.into(),
            }
        }
        _ => error,
    }
}

/// An address that this machine lacks can only come from `node.listen`, or else from the node's name.
fn blame_name(options: &Options, mut error: StartError) -> StartError {
    if let StartError::Bind {
        address,
        setting,
        cause,
        ..
    } = &mut error
        && cause.kind() == io::ErrorKind::AddrNotAvailable
        && options.listen.is_none()
        && options.name.host() == Host::Ip(address.ip())
    {
        *setting = "node.name";
    }
    error
}

fn bind_gossip(options: &Options, ip: IpAddr) -> Result<Socket, StartError> {
    let network = &*options.network;
    if let Some(configured) = options.listen {
        return bind(network, configured, "gossip", "node.listen");
    }
    let ports = options.port_map.gossip_ports(&options.name)?;
    // The setting that an error tells the operator to change. With a port mapping service, the port
    // comes from a range, so the fix is to widen that range.
    let setting = match options.port_map.is_fixed() {
        true => "node.listen",
        false => "node.dist_listen_max",
    };
    bind_first(network, ip, ports, setting)
}

/// Falls back to a free port if the default one is in use. A configured port has no fallback.
fn bind_rpc(
    options: &Options,
    gossip: SocketAddr,
    warnings: &mut Vec<String>,
) -> Result<Socket, StartError> {
    let network = &*options.network;
    let bind = |address| bind(network, address, "RPC", "node.rpc_listen");
    if let Some(configured) = options.rpc_listen {
        return bind(configured);
    }
    let is_gossip_free = options.listen.is_some_and(|listen| listen.port() == 0);
    let default = match options.port_map.rpc_port(&options.name) {
        // No firewall or NAT expects a port of this node, so its name need not imply one.
        Err(_) if is_gossip_free && options.rpc_advertise_port.is_none() => 0,
        default => default?,
    };
    match bind(SocketAddr::new(gossip.ip(), default)) {
        // No fallback with `rpc_advertise_port`, because a NAT then forwards to the default port.
        Err(StartError::PortTaken { .. }) if options.rpc_advertise_port.is_none() => {
            let (socket, address) = bind(SocketAddr::new(gossip.ip(), 0))?;
            warnings.push(format!(
                "the default RPC port {default} is in use: using {} (set node.rpc_listen to choose one)",
                address.port()
            ));
            Ok((socket, address))
        }
        bound => bound,
    }
}

/// Binds the first free port of a range.
fn bind_first(
    network: &dyn Network,
    host: IpAddr,
    ports: RangeInclusive<u16>,
    setting: &'static str,
) -> Result<Socket, StartError> {
    let (first, last) = (*ports.start(), *ports.end());
    for port in ports {
        match bind(network, SocketAddr::new(host, port), "gossip", setting) {
            Err(StartError::PortTaken { .. }) if first < last => {}
            bound => return bound,
        }
    }
    Err(StartError::PortsTaken { host, first, last })
}

fn bind(
    network: &dyn Network,
    address: SocketAddr,
    purpose: &'static str,
    setting: &'static str,
) -> Result<Socket, StartError> {
    let bound = network.bind(address).and_then(|socket| {
        let address = socket.local_addr()?;
        Ok((socket, address))
    });
    bound.map_err(|cause| match cause.kind() {
        io::ErrorKind::AddrInUse => StartError::PortTaken {
            purpose,
            address,
            setting,
        },
        _ => StartError::Bind {
            purpose,
            address,
            setting,
            cause,
        },
    })
}
