//! Runs the connectivity checks to a node, in order.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use convoke_core::NodeName;
use quinn::{ConnectionError, Endpoint, VarInt};
use strum::VariantArray as _;
use tokio::time::{Instant, timeout};

use super::advertised::name_conflict;
use super::comparison::other_version;
use super::findings::Findings;
use super::handshake::{Handshake, try_handshake};
use super::{Check, Diagnosis, Outcome, hints, path};
use crate::identity::{self, TlsIdentity};
use crate::links::quic::errors::{self, Refused};
use crate::links::quic::hello;
use crate::net::network::Network;
use crate::net::peer::Peer;
use crate::net::port_map::PortMap;
use crate::net::reachability::route::RouteProblem;
use crate::security::Mode;
use crate::view::View;

pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(2500);
/// The remaining wait for the handshake after an ICMP error. It is not zero, because such an error
/// can be forged.
const HOPELESS_TIMEOUT: Duration = Duration::from_millis(300);
/// A check makes only one attempt, so it can fail on a link over which the failure detector gets through.
const PACKET_LOSS: &str = "This member counts as running, so first repeat the check: a result that varies points to packet loss";

/// The local side of a diagnosis: its identity, endpoints and settings.
pub(super) struct Diagnoser<'a> {
    pub(super) identity: &'a TlsIdentity,
    pub(super) cluster_name: &'a str,
    /// The address that the local node advertises, if it runs.
    pub(super) advertised: Option<SocketAddr>,
    /// The peer's address in the local member list, if it is a member.
    pub(super) known: Option<SocketAddr>,
    /// The member list of the local node, if it runs.
    pub(super) view: Option<&'a View>,
    pub(super) endpoint: &'a Endpoint,
    pub(super) rpc_endpoint: &'a Endpoint,
    pub(super) network: &'a dyn Network,
    pub(super) ports: &'a dyn PortMap,
    /// Whether the local node uses crash hints.
    pub(super) crash_hints: bool,
}

impl Diagnoser<'_> {
    /// Runs the checks. Those that a failure prevents are reported as untested.
    pub(super) async fn to(&self, peer: &Peer) -> Diagnosis {
        let mut findings = self.find(peer).await;
        if let Some(to) = findings.address.filter(|_| findings.answered.is_some()) {
            let hints = hints::describe(self.crash_hints, self.local(), to);
            let (hints, rpc) = tokio::join!(hints, self.check_rpc(to.ip(), &findings));
            findings
                .steps
                .extend(rpc.map(|outcome| (Check::Rpc, outcome)));
            findings.add(Check::Udp, &hints);
        }
        if !self.is_running_member(peer) {
            self.compare_identities(&mut findings);
        } else if findings.address != self.advertised {
            findings.add_to_fixes(PACKET_LOSS);
        }
        let steps = Check::VARIANTS.iter().map(|&check| {
            let found = findings.steps.iter().find(|(of, _)| *of == check);
            found.cloned().unwrap_or((check, Outcome::Untested))
        });
        Diagnosis {
            peer: peer.clone(),
            address: findings.address,
            answered: findings.answered,
            is_myself: false,
            steps: steps.collect(),
        }
    }

    fn is_running_member(&self, peer: &Peer) -> bool {
        let member = self.view.and_then(|view| match peer {
            Peer::Name(name) => view.member(name),
            Peer::Address(address) => view.members().find(|member| member.address == *address),
        });
        member.is_some_and(|member| member.state.is_running())
    }

    /// Runs the checks from `udp` onwards against one address.
    pub(super) async fn check_address(&self, to: SocketAddr, meant: Option<&NodeName>) -> Findings {
        let mut findings = Findings {
            address: Some(to),
            ..Findings::default()
        };
        if let Some(result) = self.check_udp(to, meant, &mut findings).await {
            self.check_handshake(to, meant, result, &mut findings).await;
        } else if let Some(problem) = RouteProblem::find(self.local(), to) {
            findings.bad(
                Check::Udp,
                format!("cannot send to {to}: {problem}"),
                problem.fix(),
            );
        }
        if self.advertised.is_some()
            && findings.reached(self.identity.name())
            && !findings.is_wrong_address()
        {
            name_conflict(to, &mut findings);
        }
        findings
    }

    /// The IP address that the local endpoint is bound to.
    pub(super) fn local(&self) -> IpAddr {
        let local = self.endpoint.local_addr().map(|local| local.ip());
        local.unwrap_or(Ipv4Addr::UNSPECIFIED.into())
    }

    /// Runs the `udp` check. Returns the result of the handshake if anything responded over QUIC.
    async fn check_udp(
        &self,
        to: SocketAddr,
        meant: Option<&NodeName>,
        findings: &mut Findings,
    ) -> Option<Handshake> {
        let Ok(local) = self.endpoint.local_addr() else {
            findings.bad(
                Check::Udp,
                "this node's UDP socket is closed",
                "restart this node",
            );
            return None;
        };
        let began = Instant::now();
        let handshake = timeout(
            HANDSHAKE_TIMEOUT,
            try_handshake(self.identity, self.endpoint, to),
        );
        let probing = path::probe(self.network, local, to, self.identity, meant);
        tokio::pin!(handshake, probing);
        let mut path = None;
        let result = loop {
            tokio::select! {
                result = &mut handshake => break result.ok(),
                probed = &mut probing, if path.is_none() => {
                    let hopeless = probed.is_hopeless();
                    path = Some(probed);
                    if hopeless {
                        break timeout(HOPELESS_TIMEOUT, &mut handshake).await.ok().and_then(Result::ok);
                    }
                }
            }
        };
        let took = began.elapsed();
        let silent =
            |result: &Handshake| matches!(result, Handshake::Refused(_, ConnectionError::TimedOut));
        match result.filter(|result| !silent(result)) {
            Some(Handshake::NotStarted(error)) => {
                findings.bad(
                    Check::Udp,
                    format!("cannot connect to {to}: {error}"),
                    "check the address",
                );
                None
            }
            Some(result) => {
                findings.good(Check::Udp, format!("{to} responded in {took:.1?}"));
                Some(result)
            }
            None => {
                let path = match path {
                    Some(path) => path,
                    None => probing.await,
                };
                findings.steps.push((Check::Udp, path.outcome()));
                None
            }
        }
    }

    async fn check_handshake(
        &self,
        to: SocketAddr,
        meant: Option<&NodeName>,
        result: Handshake,
        findings: &mut Findings,
    ) {
        match result {
            Handshake::Connected(connection) => {
                let heard = hello::receive(&connection).await.map(|it| {
                    findings.rpc = it.rpc;
                    findings.identity = it.identity;
                    it.hello
                });
                // The peer checks this node's certificate after the handshake has ended here.
                if let Some(error) = connection.close_reason().filter(errors::is_refusal) {
                    return self.refused(to, errors::kind(&error), &error, findings);
                }
                findings.good(Check::Tls, "mutual TLS 1.3 over QUIC");
                findings.good(Check::Secret, self.agreement());
                let name = identity::peer_name(&connection).ok();
                let is_own = self.identity.is_own(&connection);
                connection.close(VarInt::from_u32(0), b"thank you");
                if self.check_identity(to, meant, name, is_own, findings) {
                    self.compare(heard, findings).await;
                }
            }
            Handshake::Refused(kind, error) => self.refused(to, kind, &error, findings),
            Handshake::Version(protocol) => {
                findings.good(Check::Tls, "the peer is a Convoke node and responds over QUIC");
                other_version(&protocol, findings);
            }
            Handshake::RpcPort => findings.bad(
                Check::Tls,
                format!("{to} is a node's RPC port (node.rpc_listen), not its gossip port"),
                "use the gossip port, shown in the \"This node\" line of `convoke cluster status` on that host",
            ),
            Handshake::OtherProtocol => findings.bad(
                Check::Tls,
                format!("{to} supports QUIC but no known Convoke protocol: it is another program or an incompatible version"),
                format!("identify the program with `ss -ulpn 'sport = :{}'` on that host, and compare `convoke --version` on both hosts", to.port()),
            ),
            Handshake::NotStarted(error) => findings.bad(Check::Tls, error, "try again"),
        }
    }

    fn agreement(&self) -> String {
        let (fingerprint, credentials) = (self.identity.fingerprint(), self.identity.credentials());
        match credentials.mode {
            Mode::Pki => {
                format!("each side accepts the other's certificate (local CA {fingerprint})")
            }
            _ if credentials.accepts_others() => format!(
                "each side accepts the other's credentials (local fingerprint {fingerprint})"
            ),
            _ => format!("the same on both sides (fingerprint {fingerprint})"),
        }
    }

    fn refused(
        &self,
        to: SocketAddr,
        kind: Refused,
        error: &ConnectionError,
        findings: &mut Findings,
    ) {
        let words = format!("{to} {}", errors::describe(error));
        match kind {
            Refused::Secret => {
                findings.good(Check::Tls, "the peer is a Convoke node and responds over QUIC");
                let fingerprint = self.identity.fingerprint();
                findings.bad(
                    Check::Secret,
                    format!("the peer uses a different secret (local fingerprint {fingerprint})"),
                    "compare `convoke secret fingerprint` on both hosts, and copy the correct secret file to the other host (mode 0600): the current one, if the secret was rotated. A running agent reads it within 3 s",
                );
            }
            Refused::Certificate(rejection) => {
                findings.good(Check::Tls, "the peer is a Convoke node and responds over QUIC");
                let found = errors::describe_defect(rejection, errors::is_ours(error));
                findings.bad(Check::Secret, format!("{to} {found}"), rejection.fix());
            }
            Refused::Busy => findings.bad(Check::Tls, words, "try again; if the problem persists, check the load on the peer's host"),
            _ => findings.bad(Check::Tls, words, format!("check whether another program is using UDP port {} (`ss -ulpn` on that host), and compare `convoke --version` on both hosts", to.port())),
        }
    }

    /// Runs the `identity` check. Returns whether the peer is the expected node.
    fn check_identity(
        &self,
        to: SocketAddr,
        meant: Option<&NodeName>,
        name: Option<NodeName>,
        is_own: bool,
        findings: &mut Findings,
    ) -> bool {
        let Some(name) = name else {
            findings.bad(
                Check::Identity,
                "the peer's certificate has no valid node name",
                "compare `convoke --version` on both hosts",
            );
            return false;
        };
        findings.answered = Some(name.clone());
        match meant {
            _ if is_own => findings.bad(
                Check::Identity,
                format!("{to} routes back to this node itself"),
                "check the address and any port forwarding rules",
            ),
            Some(meant) if *meant != name => findings.bad(
                Check::Identity,
                format!("the node at {to} is {name}, not {meant}"),
                fix_for_other_name(meant, &name),
            ),
            _ => {
                findings.good(Check::Identity, format!("the peer is {name}"));
                return true;
            }
        }
        false
    }
}

/// If only the hosts differ, the operator has probably written the same host in another form.
fn fix_for_other_name(meant: &NodeName, found: &NodeName) -> String {
    let other_node =
        format!("use the address of {meant} (see `convoke cluster status` on its host)");
    if meant.local_part() == found.local_part() {
        format!("if you meant that node, use its name {found}; otherwise {other_node}")
    } else {
        format!("{other_node}, or run each node on the conventional port for its name")
    }
}
