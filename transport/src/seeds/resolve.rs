//! Finds the peer that a target stands for.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::time::timeout;

use super::{Target, TargetError};
use crate::links::diagnose::{Check, Diagnosis};
use crate::net::address::lookup_host;
use crate::net::network::{Network, Udp};
use crate::net::peer::Peer;

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of a host's addresses to dial, per address family.
const ADDRESSES_MAX: usize = 32;

impl Target {
    /// The addresses of [`Target::endpoint`], in the resolver's order.
    pub(crate) async fn addresses(
        &self,
        network: &dyn Network,
    ) -> Result<Vec<SocketAddr>, TargetError> {
        let Some((host, port)) = self.endpoint() else {
            return Ok(Vec::new());
        };
        match lookup_host(network, host.clone(), ADDRESSES_MAX).await {
            Ok(ips) => Ok(ips.into_iter().map(|ip| (ip, port).into()).collect()),
            Err(cause) => Err(TargetError::of_host(format!(
                "cannot resolve {host} ({cause}): {}",
                cause.remedy_or("check the name, or use an IP address")
            ))),
        }
    }

    /// Like [`Node::locate`](crate::Node::locate), with a function that checks one candidate, such
    /// as [`diagnose`](crate::diagnose::diagnose), which needs no running node. Cancel safe.
    ///
    /// # Errors
    /// If the host does not resolve, or the node that the target names is not there.
    pub async fn locate_with<F>(&self, diagnose: impl Fn(Peer) -> F) -> Result<Peer, TargetError>
    where
        F: Future<Output = Option<Diagnosis>>,
    {
        self.locate_on(&Udp, diagnose).await
    }

    /// Like [`Target::locate_with`], with the host names of a node's network.
    pub(crate) async fn locate_on<F>(
        &self,
        network: &dyn Network,
        diagnose: impl Fn(Peer) -> F,
    ) -> Result<Peer, TargetError>
    where
        F: Future<Output = Option<Diagnosis>>,
    {
        let probe = |peer: Peer| {
            let diagnosis = timeout(PROBE_TIMEOUT, diagnose(peer));
            async move { diagnosis.await.ok().flatten() }
        };
        let addresses = match self {
            Self::Peer(peer) => return Ok(peer.clone()),
            Self::Domain(..) | Self::NameAt(..) => self.addresses(network).await?,
            Self::Word(name) => {
                let local = Peer::Name(name.clone());
                let addresses = self.addresses(network).await.unwrap_or_default();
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
        let mut is_silent = true;
        while let Some((address, found)) = probes.next().await {
            let Some(found) = found else { continue };
            is_silent &= found.failed() == Some(Check::Udp);
            fallback = match (wanted, &found.answered, found.failure()) {
                (Some(wanted), Some(name), _) if name == wanted => return Ok(address.into()),
                (Some(wanted), Some(name), _) => {
                    let target = Self::NameAt(name.clone(), address.port());
                    Err(format!(
                        "the node at {address} is {name}, not {wanted}: if you meant that node, use {target}"
                    ))
                }
                (Some(_), None, Some((_, reason))) => Err(format!("cannot reach {self}: {reason}")),
                (None, Some(_), None) if !found.is_myself => return Ok(address.into()),
                (None, Some(_), _) => Ok(address.into()),
                // The peer was reached but a later check failed, for example because of a wrong secret.
                // Return it anyway, so that the caller reports the refusal in full.
                (None, None, _) if found.failed() > Some(Check::Udp) => Ok(address.into()),
                (_, None, _) => fallback,
            };
        }
        fallback.map_err(|text| TargetError { text, is_silent })
    }
}
