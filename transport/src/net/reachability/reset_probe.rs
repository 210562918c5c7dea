//! Checks that a node is running by eliciting a QUIC stateless reset (RFC 9000 §10.3).
//!
//! The probe looks like a packet of an unknown connection. Its connection id and the expected
//! token derive from the cluster secret and the peer's name, so only that node answers. A probe
//! takes 45 bytes; an unanswered handshake takes five packets of 1,200.
//!
//! In PKI mode the token is unknown, and any answer that has the form of a reset counts.
//!
//! An answer can be replayed, so it never counts as an ack for the failure detector.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use convoke_core::dial_policy::reset_probe::{
    ACTIVE_FOR, PROBE_BYTES, TIMES, TRIED_EVERY, TRIED_EVERY_MAX,
};
use convoke_core::{Instant, NodeName};

use crate::host::runtime::random;
use crate::host::runtime::timeout::within;
use crate::identity::TlsIdentity;
use crate::net::reachability::socket::ProbeSocket;

/// Length of the reset token that ends a response.
const TOKEN_BYTES: usize = 16;

/// A reset probe for one peer.
#[derive(Debug)]
pub(crate) struct ResetProbe {
    packet: [u8; PROBE_BYTES],
    token: Option<[u8; TOKEN_BYTES]>,
}

impl ResetProbe {
    /// A fresh probe that only the named node can answer.
    pub(crate) fn new(identity: &TlsIdentity, name: &NodeName) -> Self {
        let (id, tag) = identity.credentials().probe(name);
        let token = tag.and_then(|tag| tag.as_ref().first_chunk().copied());
        Self::with_id(&id, token)
    }

    /// A probe that any node answers while it looks for its first cluster. The token is unknown, so any reset counts.
    pub(crate) fn for_anyone(identity: &TlsIdentity) -> Self {
        Self::with_id(&identity.credentials().probe_anyone(), None)
    }

    fn with_id(id: &[u8], token: Option<[u8; TOKEN_BYTES]>) -> Self {
        let mut packet = random::<PROBE_BYTES>();
        // A QUIC short header: the fixed bit is set and the long header bit is clear.
        packet[0] = 0x40 | packet[0] & 0x3f;
        packet[1..=id.len()].copy_from_slice(id);
        Self { packet, token }
    }

    /// A probe for the named node's RPC port. That port uses different reset keys, so the token is
    /// unknown and any reset counts.
    pub(crate) fn for_rpc(identity: &TlsIdentity, name: &NodeName) -> Self {
        Self {
            token: None,
            ..Self::new(identity, name)
        }
    }

    /// Sends the probe on a connected socket, and returns whether the peer answers in time.
    pub(crate) async fn is_answered(&self, socket: &ProbeSocket, timeout: Duration) -> bool {
        self.is_answered_at_length::<PROBE_BYTES>(socket, timeout)
            .await
    }

    /// Like [`Self::is_answered`], with the probe padded to `BYTES`.
    pub(crate) async fn is_answered_at_length<const BYTES: usize>(
        &self,
        socket: &ProbeSocket,
        timeout: Duration,
    ) -> bool {
        let mut packet = [0; BYTES];
        packet[..PROBE_BYTES].copy_from_slice(&self.packet);
        let pause = timeout / ((1 << TIMES) - 1);
        for turn in 0..TIMES {
            // A failed send counts as a lost packet.
            let _ = socket.send(&packet).await;
            let answer = within(pause * (1 << turn), self.receive_reset::<BYTES>(socket)).await;
            if answer == Some(true) {
                return true;
            }
        }
        false
    }

    /// Like [`Self::is_answered`], without retransmissions.
    pub(crate) async fn is_answered_once(&self, socket: &ProbeSocket, timeout: Duration) -> bool {
        let _ = socket.send(&self.packet).await;
        within(timeout, self.receive_reset::<PROBE_BYTES>(socket)).await == Some(true)
    }

    /// Waits for the reset. After an ICMP error it never completes: the error may be forged, so the
    /// caller repeats the probe at its usual time.
    async fn receive_reset<const BYTES: usize>(&self, socket: &ProbeSocket) -> bool {
        let mut packet = [0; BYTES];
        while let Ok(bytes) = socket.recv(&mut packet).await {
            if self.is_answer(&packet[..bytes], BYTES) {
                return true;
            }
        }
        std::future::pending().await
    }

    /// Whether a packet is the expected reset. If the token is unknown, any packet counts that has a
    /// short header and is smaller than the probe, which had `sent` bytes.
    fn is_answer(&self, packet: &[u8], sent: usize) -> bool {
        match &self.token {
            Some(token) => packet.ends_with(token),
            None => (TOKEN_BYTES + 1..sent).contains(&packet.len()) && packet[0] & 0xc0 == 0x40,
        }
    }
}

/// Decides when dials start with a reset probe: only while some peer was recently unresponsive.
#[derive(Debug)]
pub(crate) struct ProbePolicy {
    last: AtomicU64,
    /// Unanswered reset probes since the last dial that went ahead anyway.
    silent: AtomicU32,
    tried_every: AtomicU32,
}

impl Default for ProbePolicy {
    fn default() -> Self {
        Self {
            last: AtomicU64::default(),
            silent: AtomicU32::default(),
            tried_every: TRIED_EVERY.into(),
        }
    }
}

impl ProbePolicy {
    pub(crate) fn note(&self, now: Instant) {
        self.last.fetch_max(now.as_micros(), Relaxed);
    }

    /// Records an unanswered reset probe. Returns whether to dial the peer anyway.
    pub(crate) fn on_silence(&self, now: Instant) -> bool {
        self.note(now);
        let is_due = self.silent.fetch_add(1, Relaxed) + 1 >= self.tried_every.load(Relaxed);
        if is_due {
            self.silent.store(0, Relaxed);
        }
        is_due
    }

    /// Records the result of a dial that followed an unanswered reset probe. If the peer answered the
    /// dial, reset probes are unreliable on this network, so the next unanswered probe is also followed
    /// by a dial. If not, such dials become rarer.
    pub(crate) fn on_try(&self, answered: bool) {
        let every = match answered {
            true => 1,
            false => (self.tried_every.load(Relaxed) * 2).min(TRIED_EVERY_MAX),
        };
        self.tried_every.store(every, Relaxed);
    }

    pub(crate) fn is_active(&self, now: Instant) -> bool {
        let last = self.last.load(Relaxed);
        last != 0 && now.since(Instant::from_micros(last)) < ACTIVE_FOR
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};
    use std::sync::Arc;

    use tokio::net::UdpSocket;

    use super::*;
    use crate::identity::GOSSIP_ALPN;
    use crate::net::network::Udp;
    use crate::secret::Secret;

    const SOON: Duration = Duration::from_millis(70);
    const PATIENCE: Duration = Duration::from_secs(180);

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    fn endpoint(identity: &TlsIdentity) -> quinn::Endpoint {
        let socket = std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let (config, server) = (
            identity.endpoint_config(),
            identity.server_config(GOSSIP_ALPN),
        );
        let runtime = Arc::new(quinn::TokioRuntime);
        quinn::Endpoint::new(config, Some(server), socket, runtime).unwrap()
    }

    async fn connected(to: SocketAddr) -> ProbeSocket {
        ProbeSocket::connect(&Udp, to.ip(), to).await.unwrap()
    }

    #[tokio::test]
    async fn a_node_answers_only_probes_for_its_secret_and_name() {
        let secret = Secret::generate();
        let (a, b) = (name("a@127.0.0.1"), name("b@127.0.0.1"));
        let caller = TlsIdentity::new(&a, &secret).unwrap();
        let callee = TlsIdentity::new(&b, &secret).unwrap();
        let endpoint = endpoint(&callee);
        let at = endpoint.local_addr().unwrap();
        for _ in 0..50 {
            let socket = connected(at).await;
            assert!(
                ResetProbe::new(&caller, &b)
                    .is_answered(&socket, PATIENCE)
                    .await
            );
            let long = ResetProbe::new(&caller, &b);
            assert!(long.is_answered_at_length::<1200>(&socket, PATIENCE).await);
        }
        let socket = connected(at).await;
        let stranger = TlsIdentity::new(&a, &Secret::generate()).unwrap();
        assert!(
            !ResetProbe::new(&caller, &a)
                .is_answered(&socket, SOON)
                .await
        );
        assert!(
            !ResetProbe::new(&stranger, &b)
                .is_answered(&socket, SOON)
                .await
        );
        let [own, foreign] = [caller, stranger].map(|it| ResetProbe::for_anyone(&it));
        assert!(!own.is_answered(&connected(at).await, SOON).await);
        callee.is_seeking.store(true, Relaxed);
        assert!(!foreign.is_answered(&connected(at).await, SOON).await);
        assert!(own.is_answered(&connected(at).await, PATIENCE).await);
    }

    #[tokio::test]
    async fn a_closed_port_or_another_probes_token_is_no_answer() {
        let secret = Secret::generate();
        let b = name("b@127.0.0.1");
        let caller = TlsIdentity::new(&b, &secret).unwrap();
        let silent = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let at = silent.local_addr().unwrap();
        let socket = connected(at).await;
        let other = ResetProbe::new(&caller, &b).token.unwrap();
        socket.send(&[0]).await.unwrap();
        let (_, from) = silent.recv_from(&mut [0]).await.unwrap();
        silent.send_to(&other, from).await.unwrap();
        assert!(
            !ResetProbe::new(&caller, &b)
                .is_answered(&socket, SOON)
                .await
        );
        // The host now refuses packets from others, and no other test can take the port.
        silent.connect(at).await.unwrap();
        assert!(
            !ResetProbe::new(&caller, &b)
                .is_answered(&socket, SOON)
                .await,
            "refused"
        );
    }

    #[test]
    fn probing_stops_after_a_quiet_period() {
        let (probe_policy, at) = (ProbePolicy::default(), |s| {
            Instant::ORIGIN + Duration::from_secs(s)
        });
        assert!(!probe_policy.is_active(at(1)));
        probe_policy.note(at(100));
        probe_policy.note(at(99));
        assert!(probe_policy.is_active(at(129)) && !probe_policy.is_active(at(130)));
    }

    #[test]
    fn silent_peers_are_dialed_less_often_until_one_answers() {
        let probe_policy = ProbePolicy::default();
        let until_tried = |answered| {
            let silent = (1..).find(|_| probe_policy.on_silence(Instant::ORIGIN));
            probe_policy.on_try(answered);
            silent.unwrap()
        };
        let vain = [(); 5].map(|()| until_tried(false));
        assert_eq!(vain, [8, 16, 32, 64, 64]);
        assert_eq!([true, true, false, false].map(until_tried), [64, 1, 1, 2]);
    }
}
