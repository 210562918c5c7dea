//! Detects a closed UDP port from the host's ICMP port unreachable message.
//!
//! The kernel reports that message only on a connected socket, so QUIC's socket never sees it.
//! The packet is too short for a running QUIC endpoint to answer.
//!
//! On Linux a refusal counts only if it quotes the packet's random payload (compare RFC 5927 §4),
//! so an off-path attacker cannot get a member declared failed. An on-path attacker can.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
#[cfg(target_os = "linux")]
use std::os::fd::AsRawFd;
use std::time::Duration;

use convoke_core::dial_policy::port_check::PACKET_BYTES;
#[cfg(target_os = "linux")]
use nix::sys::socket::{MsgFlags, recv, setsockopt, sockopt};
use tokio::net::UdpSocket;

use crate::host::runtime::random;
use crate::net::network::Network;
use crate::net::reachability::socket::ProbeSocket;

/// Time limit of a port check, which may outlast the probe that started it. Linux limits its ICMP errors to
/// each peer to a burst of six and then one per second, and QUIC's retransmissions to the closed port use up
/// that allowance too. The packet is therefore repeated for slightly more than a second.
const TIMEOUT: Duration = Duration::from_millis(1100);
const REPEAT_EVERY: Duration = Duration::from_millis(200);
/// ICMP errors read at a time, so that a flood of forged ones cannot block the task.
#[cfg(target_os = "linux")]
const QUOTES_MAX: usize = 64;

/// The result of a port check.
#[derive(Debug)]
pub(crate) enum PortState {
    /// The host reported the port closed. Unless `proven`, the ICMP error did not quote the packet
    /// and may be forged.
    Refused { proven: bool },
    /// Something replied, so the port belongs to another program: a node never replies.
    Answered,
    /// The packet could not be sent, or the host is unreachable.
    Failed(io::Error),
    /// No response arrived in time.
    Silent,
}

/// Runs a port check.
pub(crate) async fn check(network: &dyn Network, local: IpAddr, to: SocketAddr) -> PortState {
    let mut last_error = None;
    let checking = send_and_wait(network, local, to, &mut last_error);
    match tokio::time::timeout(TIMEOUT, checking).await {
        Ok(Ok(state)) => state,
        Ok(Err(error)) => PortState::Failed(error),
        Err(_) => match last_error {
            Some(error) if is_refusal(&error) => PortState::Refused { proven: false },
            Some(error) => PortState::Failed(error),
            None => PortState::Silent,
        },
    }
}

/// Whether a port check proves that the port is closed.
pub(crate) async fn is_refused(network: &dyn Network, local: IpAddr, to: SocketAddr) -> bool {
    matches!(
        check(network, local, to).await,
        PortState::Refused { proven: true }
    )
}

/// Repeats the packet until there is a reply or a proven refusal. Any other error may be forged, so
/// it is stored in `last_error` and the check continues.
async fn send_and_wait(
    network: &dyn Network,
    local: IpAddr,
    to: SocketAddr,
    last_error: &mut Option<io::Error>,
) -> io::Result<PortState> {
    let socket = ProbeSocket::connect(network, local, to).await?;
    if let ProbeSocket::System(socket) = &socket {
        enable_error_queue(socket, to)?;
    }
    let mut packet = [0; PACKET_BYTES];
    packet[1..].copy_from_slice(&random::<{ PACKET_BYTES - 1 }>());
    let mut answer = [0];
    let mut repeat = tokio::time::interval(REPEAT_EVERY);
    loop {
        // Either call can return the error that an earlier packet caused.
        let outcome = tokio::select! {
            _ = repeat.tick() => socket.send(&packet).await.map(|()| None),
            received = socket.recv(&mut answer) => received.map(|_| Some(PortState::Answered)),
        };
        match outcome {
            Ok(None) => {}
            Ok(Some(answered)) => return Ok(answered),
            Err(error) if is_refusal(&error) && is_proven(&socket, &packet) => {
                return Ok(PortState::Refused { proven: true });
            }
            Err(error) => *last_error = Some(error),
        }
    }
}

fn is_refusal(error: &io::Error) -> bool {
    error.kind() == ErrorKind::ConnectionRefused
}

/// Whether a refusal is the response to this packet. A custom network is trusted.
fn is_proven(socket: &ProbeSocket, packet: &[u8; PACKET_BYTES]) -> bool {
    match socket {
        ProbeSocket::System(socket) => is_quoted(socket, packet),
        ProbeSocket::Custom(..) => true,
    }
}

/// Makes the kernel queue ICMP errors with the packets that they quote.
#[cfg(target_os = "linux")]
fn enable_error_queue(socket: &UdpSocket, to: SocketAddr) -> io::Result<()> {
    // Always set, because an IPv6 socket may be connected to an IPv4-mapped address.
    setsockopt(socket, sockopt::Ipv4RecvErr, &true)?;
    if to.is_ipv6() {
        setsockopt(socket, sockopt::Ipv6RecvErr, &true)?;
    }
    Ok(())
}

/// Whether one of the socket's queued ICMP errors quotes this packet.
#[cfg(target_os = "linux")]
fn is_quoted(socket: &UdpSocket, packet: &[u8; PACKET_BYTES]) -> bool {
    let flags = MsgFlags::MSG_ERRQUEUE | MsgFlags::MSG_DONTWAIT;
    let next = |_| {
        let mut quoted = [0; PACKET_BYTES];
        let bytes = recv(socket.as_raw_fd(), &mut quoted, flags).ok()?;
        Some(quoted[..bytes] == *packet)
    };
    (0..QUOTES_MAX).map_while(next).any(|is_it| is_it)
}

/// Does nothing, because systems other than Linux do not report which packet was refused.
#[cfg(not(target_os = "linux"))]
fn enable_error_queue(_: &UdpSocket, _: SocketAddr) -> io::Result<()> {
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn is_quoted(_: &UdpSocket, _: &[u8; PACKET_BYTES]) -> bool {
    true
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::net::Ipv4Addr;

    use super::*;
    use crate::net::network::Udp;
    use crate::net::reachability::socket::source;

    /// Makes the host refuse packets to this socket. Unlike a drop, it leaves the port to no other test.
    async fn close(held: &UdpSocket) {
        held.connect(held.local_addr().unwrap()).await.unwrap();
    }

    /// Like `check`, without the time limit that a busy machine could reach.
    async fn response(local: IpAddr, to: SocketAddr) -> PortState {
        let mut last_error = None;
        let checking = send_and_wait(&Udp, local, to, &mut last_error);
        let ended = tokio::time::timeout(Duration::from_secs(180), checking).await;
        ended.unwrap().unwrap()
    }

    #[tokio::test]
    async fn only_a_closed_port_refuses() {
        for host in ["127.0.0.1", "::1"] {
            let local: IpAddr = host.parse().unwrap();
            let Ok(held) = UdpSocket::bind((local, 0)).await else {
                // Skip IPv6 on a host without it.
                assert!(local.is_ipv6());
                continue;
            };
            let at = held.local_addr().unwrap();
            let unspecified = source("0.0.0.0".parse().unwrap(), at);
            assert!(!is_refused(&Udp, local, at).await, "{at} is held");
            close(&held).await;
            for from in [local, unspecified] {
                let state = response(from, at).await;
                assert_matches!(
                    state,
                    PortState::Refused { proven: true },
                    "{at} from {from}: {state:?}"
                );
            }
        }
    }

    #[tokio::test]
    async fn the_packet_is_repeated_until_there_is_a_response() {
        let local = IpAddr::from(Ipv4Addr::LOCALHOST);
        let held = UdpSocket::bind((local, 0)).await.unwrap();
        let at = held.local_addr().unwrap();
        let asked = tokio::spawn(response(local, at));
        for _ in 0..3 {
            held.recv_from(&mut [0; 8]).await.unwrap();
        }
        close(&held).await;
        let state = asked.await.unwrap();
        assert_matches!(state, PortState::Refused { proven: true });
    }

    #[tokio::test]
    async fn an_answer_is_no_refusal() {
        let local = IpAddr::from(Ipv4Addr::LOCALHOST);
        let held = UdpSocket::bind((local, 0)).await.unwrap();
        let at = held.local_addr().unwrap();
        let asked = tokio::spawn(response(local, at));
        let (bytes, from) = held.recv_from(&mut [0; 8]).await.unwrap();
        assert_eq!(bytes, 8, "the packet fills the 8-byte buffer");
        held.send_to(&[1, 2, 3], from).await.unwrap();
        assert_matches!(asked.await.unwrap(), PortState::Answered);
    }
}
