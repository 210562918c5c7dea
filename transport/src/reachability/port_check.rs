//! Detects a closed UDP port from the host's ICMP port unreachable message.
//!
//! The kernel reports that message only on a connected socket, so QUIC's socket never sees it.
//! The packet is too short for a running QUIC endpoint to answer.
//!
//! On Linux a refusal counts only if it quotes the packet's random payload (compare RFC 5927 §4),
//! so an off-path attacker cannot get a member declared failed. An on-path attacker can.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
#[cfg(target_os = "linux")]
use std::os::fd::AsRawFd;
use std::time::Duration;

#[cfg(target_os = "linux")]
use nix::sys::socket::{MsgFlags, recv, setsockopt, sockopt};
use tokio::net::UdpSocket;

use crate::runtime::random;

/// How long a host has to refuse; a probe does not wait for that. Linux refuses a sender once a
/// second where it has spent its first six, and what QUIC repeats competes for that one: so the
/// knock is repeated for a little longer than a second.
const TIMEOUT: Duration = Duration::from_millis(1100);
const REPEAT_EVERY: Duration = Duration::from_millis(200);
/// To QUIC it looks like a packet of a connection that is forgotten, and is too short to be answered by a
/// stateless reset: that takes more than 21 bytes.
const PACKET_BYTES: usize = 17;
/// The most refusals that are looked at together. A flood of forged ones is over sooner or later.
#[cfg(target_os = "linux")]
const QUOTES_MAX: usize = 64;

/// What comes of a knock.
#[derive(Debug)]
pub(crate) enum PortState {
    /// The host says that nothing listens there. Not `proven`: whoever says so does not quote what
    /// was sent, and may be anybody.
    Refused { proven: bool },
    /// Something answers. A node does not.
    Answered,
    /// It could not even be sent, or there is no way to the host.
    Failed(io::Error),
    /// Nothing comes back.
    Silent,
}

/// Knocks, and waits for what comes of it.
pub(crate) async fn check(local: IpAddr, to: SocketAddr) -> PortState {
    let mut trouble = None;
    match tokio::time::timeout(TIMEOUT, send_and_wait(local, to, &mut trouble)).await {
        Ok(Ok(state)) => state,
        Ok(Err(error)) => PortState::Failed(error),
        Err(_) => match trouble {
            Some(error) if is_refusal(&error) => PortState::Refused { proven: false },
            Some(error) => PortState::Failed(error),
            None => PortState::Silent,
        },
    }
}

/// Whether the host of an address says that nothing listens there.
pub(crate) async fn is_refused(local: IpAddr, to: SocketAddr) -> bool {
    matches!(check(local, to).await, PortState::Refused { proven: true })
}

/// `trouble`: the last error that proves nothing. Anybody may have sent it, and a refusal may still come.
async fn send_and_wait(
    local: IpAddr,
    to: SocketAddr,
    trouble: &mut Option<io::Error>,
) -> io::Result<PortState> {
    let socket = connected(local, to).await?;
    ask_for_quotes(&socket, to)?;
    let mut knock = [0; PACKET_BYTES];
    knock[1..].copy_from_slice(&random::<{ PACKET_BYTES - 1 }>());
    let mut answer = [0];
    let mut repeat = tokio::time::interval(REPEAT_EVERY);
    loop {
        // Either is told of an error that came before.
        let told = tokio::select! {
            _ = repeat.tick() => socket.send(&knock).await.map(|_| None),
            heard = socket.recv(&mut answer) => heard.map(|_| Some(PortState::Answered)),
        };
        match told {
            Ok(None) => {}
            Ok(Some(answered)) => return Ok(answered),
            Err(error) if is_refusal(&error) && is_quoted(&socket, &knock) => {
                return Ok(PortState::Refused { proven: true });
            }
            Err(error) => *trouble = Some(error),
        }
    }
}

fn is_refusal(error: &io::Error) -> bool {
    error.kind() == ErrorKind::ConnectionRefused
}

/// Has the system keep what ICMP errors quote.
#[cfg(target_os = "linux")]
fn ask_for_quotes(socket: &UdpSocket, to: SocketAddr) -> io::Result<()> {
    // A socket of IPv6 may be connected to a mapped address of IPv4.
    setsockopt(socket, sockopt::Ipv4RecvErr, &true)?;
    if to.is_ipv6() {
        setsockopt(socket, sockopt::Ipv6RecvErr, &true)?;
    }
    Ok(())
}

/// Whether an ICMP error that came for a socket quotes this packet.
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

/// Other systems tell that a packet was refused, and not which.
#[cfg(not(target_os = "linux"))]
fn ask_for_quotes(_: &UdpSocket, _: SocketAddr) -> io::Result<()> {
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn is_quoted(_: &UdpSocket, _: &[u8; PACKET_BYTES]) -> bool {
    true
}

/// A socket of its own that is connected to an address.
pub(crate) async fn connected(local: IpAddr, to: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((source(local, to), 0)).await?;
    socket.connect(to).await?;
    Ok(socket)
}

/// The address that gossip comes from; any where that is any, or of the other family.
pub(crate) fn source(local: IpAddr, to: SocketAddr) -> IpAddr {
    match (local, to) {
        (IpAddr::V4(_), SocketAddr::V4(_)) | (IpAddr::V6(_), SocketAddr::V6(_)) => local,
        (_, SocketAddr::V4(_)) => Ipv4Addr::UNSPECIFIED.into(),
        (_, SocketAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_that_nobody_holds_refuses_and_one_that_is_held_does_not() {
        for host in ["127.0.0.1", "::1"] {
            let local: IpAddr = host.parse().unwrap();
            let Ok(held) = UdpSocket::bind((local, 0)).await else {
                // A host without IPv6 can't be asked about it.
                assert!(local.is_ipv6());
                continue;
            };
            let at = held.local_addr().unwrap();
            let unspecified = source("0.0.0.0".parse().unwrap(), at);
            assert!(!is_refused(local, at).await, "{at} is held");
            drop(held);
            assert!(is_refused(local, at).await, "{at} is free");
            assert!(is_refused(unspecified, at).await, "{at}, from anywhere");
        }
    }

    #[tokio::test]
    async fn a_knock_is_repeated_while_the_host_says_nothing() {
        let local = IpAddr::from(Ipv4Addr::LOCALHOST);
        let held = UdpSocket::bind((local, 0)).await.unwrap();
        let at = held.local_addr().unwrap();
        // Without the time limit, which a busy machine could reach first.
        let asked = tokio::spawn(async move { send_and_wait(local, at, &mut None).await });
        for _ in 0..3 {
            held.recv_from(&mut [0; 8]).await.unwrap();
        }
        drop(held);
        let ended = tokio::time::timeout(Duration::from_secs(60), asked).await;
        let state = ended.unwrap().unwrap().unwrap();
        assert!(
            matches!(state, PortState::Refused { proven: true }),
            "{state:?}"
        );
    }

    #[tokio::test]
    async fn an_answer_is_no_refusal() {
        let local = IpAddr::from(Ipv4Addr::LOCALHOST);
        let held = UdpSocket::bind((local, 0)).await.unwrap();
        let at = held.local_addr().unwrap();
        let asked = tokio::spawn(is_refused(local, at));
        let (bytes, from) = held.recv_from(&mut [0; 8]).await.unwrap();
        assert_eq!(bytes, 8, "it is longer than what is read of it");
        held.send_to(&[1, 2, 3], from).await.unwrap();
        assert!(!asked.await.unwrap());
    }
}
