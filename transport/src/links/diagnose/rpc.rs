//! Checks the RPC port. Membership works without it, but keys, events, queries and calls need it.

use std::net::{IpAddr, SocketAddr};

use convoke_core::NodeName;
use quinn::VarInt;
use tokio::time::{Instant, timeout};

use super::diagnoser::{Diagnoser, HANDSHAKE_TIMEOUT};
use super::findings::Findings;
use super::handshake::{Failed, offer};
use super::{Check, Outcome};
use crate::identity::{RPC_ALPN, peer_name};
use crate::links::quic::errors;
use crate::setting_names::Setting;

const CONSEQUENCE: &str = "keys, events, queries and calls need it";

impl Diagnoser<'_> {
    /// Runs the `rpc` check. Returns `None` if an earlier check has failed, or the port is unknown.
    pub(super) async fn check_rpc(&self, ip: IpAddr, findings: &Findings) -> Option<Outcome> {
        let name = findings.answered.as_ref()?;
        let listed = || Some(self.view?.member(name)?.rpc_address.port());
        let port = findings.rpc.map(|rpc| rpc.port).or_else(listed);
        let port = port.filter(|_| findings.first_failure().is_none())?;
        let (to, began) = (SocketAddr::new(ip, port), Instant::now());
        if let Err(problem) = self.call(name, to).await {
            return Some(Outcome::Bad {
                found: format!("the RPC port at {to} {problem}; {CONSEQUENCE}"),
                fix: format!(
                    "open UDP port {port} in both directions in the firewalls on and between both hosts; behind NAT, forward it and set {} on {name}",
                    Setting("node.rpc_advertise_port")
                ),
            });
        }
        // The peer's failed probe of this node's RPC port is meaningful only if its probe of the
        // gossip port arrived.
        let returns = |step: &_| matches!(step, (Check::Return, Outcome::Good(_)));
        let unreached = findings.rpc.and_then(|rpc| rpc.unreached);
        Some(
            match unreached.filter(|_| findings.steps.iter().any(returns)) {
                Some(own) => Outcome::Bad {
                    found: format!(
                        "the peer cannot reach this node's RPC port at {own}; {CONSEQUENCE}"
                    ),
                    fix: format!(
                        "open UDP port {} to new inbound traffic in this host's firewall and any upstream firewall",
                        own.port()
                    ),
                },
                None => Outcome::Good(format!("{to} responded in {:.1?}", began.elapsed())),
            },
        )
    }

    /// Performs a handshake. The error completes a sentence that starts with "the RPC port".
    async fn call(&self, name: &NodeName, to: SocketAddr) -> Result<(), String> {
        let protocols = [RPC_ALPN.to_vec()];
        let handshake = offer(self.identity, self.rpc_endpoint, to, &protocols);
        let connection = match timeout(HANDSHAKE_TIMEOUT, handshake).await {
            Ok(Ok(connection)) => connection,
            Ok(Err(Failed::Ended(error))) => return Err(errors::describe(&error)),
            Ok(Err(Failed::NotStarted(error))) => return Err(format!("cannot be dialed: {error}")),
            Err(_) => return Err("does not respond over UDP".into()),
        };
        let found = peer_name(&connection).ok();
        connection.close(VarInt::from_u32(0), b"diagnosed");
        match found {
            Some(found) if found == *name => Ok(()),
            Some(found) => Err(format!("belongs to {found}")),
            None => Err("has a certificate without a node name".into()),
        }
    }
}
