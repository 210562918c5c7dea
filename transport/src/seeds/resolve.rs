//! Finds the peer that a target stands for.

use std::net::SocketAddr;
use std::time::Duration;

use convoke::diagnose::{Check, Diagnosis};
use convoke::{Node, Peer};
use convoke_core::Host;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::net::lookup_host;
use tokio::time::timeout;

use super::Target;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(4);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Further addresses of a host are not dialed.
const ADDRESSES_MAX: usize = 32;

impl Target {
    /// The addresses of [`Target::endpoint`], in the resolver's order.
    pub(crate) async fn addresses(&self) -> Result<Vec<SocketAddr>, String> {
        let (domain, port) = match self.endpoint() {
            None => return Ok(Vec::new()),
            Some((Host::Ip(ip), port)) => return Ok(vec![SocketAddr::new(ip, port)]),
            Some((Host::Domain(domain), port)) => (domain, port),
        };
        let cause = match timeout(LOOKUP_TIMEOUT, lookup_host((domain.as_str(), port))).await {
            Ok(Ok(addresses)) => return Ok(addresses.take(ADDRESSES_MAX).collect()),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {LOOKUP_TIMEOUT:?}"),
        };
        Err(format!(
            "cannot resolve {domain} ({cause}): check the name, or use an IP address"
        ))
    }

    /// The peer to dial from `node`: one that answers if there is a choice. Cancel safe.
    ///
    /// # Errors
    /// When the host does not resolve, or the node that the target names is not there.
    pub(crate) async fn locate(&self, node: &Node) -> Result<Peer, String> {
        self.locate_with(|peer| async move {
            let mut found = node.diagnose(&peer).await;
            if found.is_myself {
                found.answered = Some(node.name().clone());
            }
            Some(found)
        })
        .await
    }

    /// As [`Target::locate`], with a function that checks one candidate.
    pub(crate) async fn locate_with<F>(&self, diagnose: impl Fn(Peer) -> F) -> Result<Peer, String>
    where
        F: Future<Output = Option<Diagnosis>>,
    {
        let probe = |peer: Peer| {
            let diagnosis = timeout(PROBE_TIMEOUT, diagnose(peer));
            async move { diagnosis.await.ok().flatten() }
        };
        let addresses = match self {
            Self::Peer(peer) => return Ok(peer.clone()),
            Self::Domain(..) | Self::NameAt(..) => self.addresses().await?,
            Self::Word(name) => {
                let local = Peer::Name(name.clone());
                let addresses = self.addresses().await.unwrap_or_default();
                let runs = |found: Diagnosis| found.answered.as_ref() == Some(name);
                if addresses.is_empty() || probe(local.clone()).await.is_some_and(runs) {
                    return Ok(local);
                }
                addresses
            }
        };
        let wanted = match self {
            Self::NameAt(name, _) => Some(name),
            _ => None,
        };
        if let (None, [only]) = (wanted, addresses.as_slice()) {
            return Ok(Peer::Address(*only));
        }
        let tried: Vec<_> = addresses.iter().map(SocketAddr::to_string).collect();
        let mut fallback = Err(format!(
            "no response from {self} at {}: check that the node runs and its UDP port is open",
            tried.join(", ")
        ));
        let probes = addresses.into_iter().map(|address| {
            let found = probe(address.into());
            async move { (address, found.await) }
        });
        let mut probes: FuturesUnordered<_> = probes.collect();
        while let Some((address, found)) = probes.next().await {
            let Some(found) = found else { continue };
            fallback = match (wanted, &found.answered, failure(&found)) {
                (Some(wanted), Some(name), _) if name == wanted => return Ok(address.into()),
                (Some(wanted), Some(name), _) => {
                    Err(format!("the node at {address} is {name}, not {wanted}"))
                }
                (Some(_), None, Some(reason)) => Err(format!("cannot reach {self}: {reason}")),
                (None, Some(_), None) if !found.is_myself => return Ok(address.into()),
                (None, Some(_), _) => Ok(address.into()),
                // A refusal, such as of the secret, is worth reporting in full.
                (None, None, _) if found.failed() > Some(Check::Udp) => Ok(address.into()),
                (_, None, _) => fallback,
            };
        }
        fallback
    }
}

fn failure(diagnosis: &Diagnosis) -> Option<&str> {
    diagnosis
        .steps
        .iter()
        .find_map(|(_, outcome)| match outcome {
            convoke::diagnose::Outcome::Bad { found, .. } => Some(found.as_str()),
            _ => None,
        })
}
