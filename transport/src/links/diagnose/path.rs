//! Tests the network path to a UDP port without a handshake, to explain why QUIC got no response.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use convoke_core::NodeName;
use rustix::io::Errno;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Outcome;
use crate::identity::TlsIdentity;
use crate::net::address::Interfaces;
use crate::net::network::Network;
use crate::net::reachability::port_check::{self, PortState};
use crate::net::reachability::reset_probe::ResetProbe;
use crate::net::reachability::socket::ProbeSocket;
use crate::setting_names::Setting;

/// How long to wait for the host to accept or refuse a TCP connection. Either shows that it is up.
const TCP_TIMEOUT: Duration = Duration::from_millis(1100);
/// How long to wait for the reply to a reset probe.
const PROBE_TIMEOUT: Duration = Duration::from_millis(700);

/// The minimum size of the datagrams that start a QUIC handshake (RFC 9000 §14.1).
const INITIAL_BYTES: usize = 1200;

/// The results of the port check, the reset probes and the TCP test.
#[derive(Debug)]
pub(super) struct Path {
    local: SocketAddr,
    to: SocketAddr,
    state: PortState,
    probe_reply: ProbeReply,
    host: Host,
}

/// Which reset probes the expected node answered. The probes use a temporary port, so a reply can
/// show that only the local gossip port is blocked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProbeReply {
    Nothing,
    Small,
    /// Both small datagrams and those of [`INITIAL_BYTES`].
    Large,
}

/// The state of the target's host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Host {
    /// The address is local.
    Own,
    /// It accepted a TCP connection.
    Up,
    /// It refused a TCP connection, which a running node accepts for crash hints.
    Refusing,
    /// No host has the address, there is no route to it, or a firewall rejects the connection.
    Unreached,
    /// It did not respond.
    Silent,
}

/// Runs the three tests concurrently. Reset probes need `meant`, the name of the expected node.
pub(super) async fn probe(
    network: &dyn Network,
    local: SocketAddr,
    to: SocketAddr,
    identity: &TlsIdentity,
    meant: Option<&NodeName>,
) -> Path {
    let probe = async {
        let socket = ProbeSocket::connect(network, local.ip(), to).await;
        let (Some(name), Ok(socket)) = (meant, socket) else {
            return ProbeReply::Nothing;
        };
        if !ResetProbe::new(identity, name)
            .is_answered(&socket, PROBE_TIMEOUT)
            .await
        {
            return ProbeReply::Nothing;
        }
        let long = ResetProbe::new(identity, name);
        let long = long.is_answered_at_length::<INITIAL_BYTES>(&socket, PROBE_TIMEOUT);
        match long.await {
            true => ProbeReply::Large,
            false => ProbeReply::Small,
        }
    };
    let (state, probe_reply, host) =
        tokio::join!(port_check::check(network, local.ip(), to), probe, host(to));
    Path {
        local,
        to,
        state,
        probe_reply,
        host,
    }
}

async fn host(to: SocketAddr) -> Host {
    if Interfaces::is_local(to.ip()) {
        return Host::Own;
    }
    match timeout(TCP_TIMEOUT, TcpStream::connect(to)).await {
        Err(_) => Host::Silent,
        Ok(Ok(_)) => Host::Up,
        Ok(Err(error)) => match error.kind() {
            ErrorKind::ConnectionRefused => Host::Refusing,
            ErrorKind::ConnectionReset => Host::Up,
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => Host::Unreached,
            _ => Host::Silent,
        },
    }
}

impl Path {
    /// Whether a handshake cannot succeed: the port is closed, sending fails, or the host is
    /// unreachable.
    pub(super) fn is_hopeless(&self) -> bool {
        matches!(self.state, PortState::Refused { .. } | PortState::Failed(_))
            || self.host == Host::Unreached
    }

    /// Explains why the QUIC handshake got no response.
    pub(super) fn outcome(&self) -> Outcome {
        let (to, port) = (self.to, self.to.port());
        let bad = |found: String, fix: String| Outcome::Bad { found, fix };
        match (&self.state, self.host) {
            (PortState::Refused { .. }, _) => bad(
                format!("{to} returned port unreachable: the host is up, but nothing is listening on UDP port {port}"),
                "start the node; if it is running, check its gossip address (`convoke cluster status` on its host) and look for a firewall reject rule".to_owned(),
            ),
            (PortState::Failed(error), _) => self.unsent(error),
            _ if self.probe_reply == ProbeReply::Large => {
                let own = self.local.port();
                bad(
                    format!("the node responds at {to} with small datagrams, but no handshake reaches this node's UDP port {own}"),
                    format!("allow UDP to and from port {own} in the firewalls on and between both hosts; if they allow it, raise the path MTU from that host to at least 1280"),
                )
            }
            _ if self.probe_reply == ProbeReply::Small => bad(
                format!("the node at {to} responds to small datagrams, but not to the {INITIAL_BYTES}-byte datagrams of a QUIC handshake"),
                "raise the path MTU to at least 1280, as IPv6 and QUIC require; check tunnels and VPNs first".to_owned(),
            ),
            (PortState::Answered, _) => bad(
                format!("the response from {to} is not QUIC: another program is using UDP port {port}"),
                format!("find the program with `ss -ulpn 'sport = :{port}'` on that host and stop it, or move the node to another port ({})", Setting("node.listen")),
            ),
            (PortState::Silent, Host::Own) => bad(
                format!("{to} is a local address, but the process on UDP port {port} does not respond"),
                format!("run `ss -ulpn 'sport = :{port}'` to look for another program or a hung node, and check this host's firewall"),
            ),
            (PortState::Silent, Host::Up) => bad(
                format!("no UDP response from {to}, but the host is up (it responds over TCP)"),
                format!("check whether the node's process is frozen, as by swapping or a paused container; if not, open UDP port {port} in both directions in the firewalls on and between both hosts, or check whether another program is using the port (`ss -ulpn 'sport = :{port}'` on that host)"),
            ),
            // A closed port can be silent too. Hosts limit their ICMP errors, and the members'
            // attempts to reach a stopped node use up that allowance.
            (PortState::Silent, Host::Refusing) => bad(
                format!("no UDP response from {to}, and the host is up but refuses TCP on that port: the node is probably stopped"),
                format!("start the node; if it is running and not frozen, check its gossip address (`convoke cluster status` on its host), and open UDP port {port} in both directions in the firewalls on and between both hosts"),
            ),
            (PortState::Silent, Host::Unreached) => bad(
                format!("host {} is unreachable: the address is unused, there is no route to it, or a firewall rejects the packets", to.ip()),
                format!("check the node name and address, that the host is up, and the routes on both hosts, then open UDP port {port} in both directions in the firewalls on and between both hosts"),
            ),
            (PortState::Silent, Host::Silent) => bad(
                format!("no response from {to} or its host: a firewall is dropping packets, the host is down or frozen, or the address is wrong"),
                format!("check that the host is up and has this address, then open UDP port {port} in both directions in the firewalls on and between both hosts"),
            ),
        }
    }

    /// The kernel reports a firewall's ICMP "prohibited" as an unreachable host or network, and for IPv6
    /// as a denied permission. Hosts limit those replies, so the check cannot rely on reading one.
    fn unsent(&self, error: &io::Error) -> Outcome {
        let (to, found) = (self.to, format!("cannot send to {}: {error}", self.to));
        let port = to.port();
        let open = format!(
            "open UDP port {port} in both directions in the firewalls on and between both hosts"
        );
        let fix = match error.kind() {
            ErrorKind::PermissionDenied if Errno::from_io_error(error) == Some(Errno::ACCESS) => {
                format!("a firewall or a route prohibits the packets: {open}, and check this host's routes")
            }
            ErrorKind::PermissionDenied => {
                format!("allow outbound UDP to port {port} in this host's firewall")
            }
            ErrorKind::HostUnreachable => format!(
                "host unreachable, or a firewall rejects the packets, as firewalld does by default: check the node name and address, and that the host is up, then {open}"
            ),
            ErrorKind::NetworkUnreachable => {
                "network unreachable: check the address and this host's routes, then look for a firewall reject rule".to_owned()
            }
            _ => "check the address and this host's network configuration".to_owned(),
        };
        Outcome::Bad { found, fix }
    }
}
