//! Checks the local node's advertised address when a peer sees the node at a different one.
//!
//! That is normal behind NAT, where the advertised address may not be reachable from inside. So
//! only a definite fault is reported, and a lack of response is ignored.

use std::net::SocketAddr;
use std::time::Duration;

use convoke_core::remedy::Step;
use tokio::time::timeout;

use super::Check;
use super::diagnoser::Diagnoser;
use super::findings::Findings;
use super::handshake::{Handshake, try_handshake};
use crate::identity::peer_name;
use crate::net::address::serves_family;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);

impl Diagnoser<'_> {
    pub(super) async fn check_advertised(&self, seen_at: SocketAddr, findings: &mut Findings) {
        let Some(own) = self.advertised.filter(|own| *own != seen_at) else {
            return;
        };
        let same_host = seen_at.ip().is_loopback()
            || findings
                .address
                .is_some_and(|peer| peer.ip() == seen_at.ip());
        let fault = if own.ip().is_loopback() && !same_host {
            "a loopback address that other hosts cannot reach".to_owned()
        } else if !serves_family(self.local(), own.ip()) {
            format!(
                "but listens on {}, in the other address family",
                self.local()
            )
        } else {
            let handshake = try_handshake(self.identity, self.endpoint, own);
            let Ok(Handshake::Connected(connection)) = timeout(HANDSHAKE_TIMEOUT, handshake).await
            else {
                return;
            };
            match peer_name(&connection) {
                _ if self.identity.is_own(&connection) => return,
                Ok(name) if name == *self.identity.name() => return name_conflict(own, findings),
                Ok(name) => format!("where {name} answers"),
                Err(_) => return,
            }
        };
        findings.bad(
            Check::Return,
            format!("this node advertises {own}, {fault}"),
            format!("set node.advertise to an address that reaches this node; the peer sees it at {seen_at}"),
        );
    }
}

/// Reports a second running process with the local node's name.
pub(super) fn name_conflict(at: SocketAddr, findings: &mut Findings) {
    findings.bad(
        Check::Admission,
        format!("name conflict: another process with this node's name answers at {at}"),
        format!(
            "rename one of the nodes (node.name); if it is a clone, also stop it and {}",
            Step::Erase {
                on: "its host",
                dir: None
            }
        ),
    );
}
