//! Picks the host's own address from several of the same [rank](super::rank::Rank).
//!
//! The others may lead into a VPN that the peers cannot reach, or be shared with other hosts, as a load
//! balancer's is. No single sign tells them apart: the kernel may send from a shared address, a cloud
//! may lease the host a /32, and the last run may have chosen wrongly. So several signs are counted, and
//! the shape of the addresses decides only a draw.
//!
//! The signs mislead on an ordinary host with two networks, whose name is on the management network or
//! whose route to the peers begins in a tunnel. So they never lead to a link that has no other claim.
//!
//! An address that `node.name` states wins. Otherwise only these links are considered: that of the first
//! address, that of the last run, and that with the default route or, if none has it, the first whose address
//! has a subnet. Of their addresses, the one with the most of these signs wins, and an earlier sign decides a draw:
//!
//! 1. Its link leads to the members of the last run, or at a first start to the static seeds. The seeds do not
//!    count with `cluster.expect`, or on a node that may not form a cluster. Seeds of one word count only if
//!    there are no others.
//! 2. The host in `node.name` resolves to it. The node waits up to 1 s for the lookups.
//! 3. The last run had it. If the default route's source is an ordinary address, this sign is ignored for
//!    addresses on `lo` and for added ones without a subnet.
//! 4. Its link has the default route.
//!
//! If the signs do not decide, the default route's source wins, and added addresses come last.

use std::net::IpAddr;
use std::time::Duration;

use convoke_core::{Host, NodeName};
use futures_util::future::join_all;

use super::interfaces::{Assigned, Interfaces, source_towards};
use super::lookup_host;
use crate::host::runtime::timeout::within;
use crate::net::network::Udp;

/// How long a choice waits for name lookups. It then goes on without the late ones.
const LOOKUP_WAIT: Duration = Duration::from_secs(1);
/// The number of peers whose routes are examined.
pub(super) const PEERS_MAX: usize = 8;
/// Addresses per family that are read for one name.
const ADDRESSES_MAX: usize = 16;

/// The signs that point to the host's own address.
#[derive(Clone, Debug, Default)]
pub(super) struct Evidence {
    /// The addresses from which the kernel sends to the node's peers.
    pub(super) sources: Vec<IpAddr>,
    /// The addresses of the host in the node's name.
    pub(super) named: Vec<IpAddr>,
    /// Addresses that the node had before, best first.
    pub(super) former: Vec<IpAddr>,
}

impl Evidence {
    /// Adds the signs that take lookups. Sends nothing to the peers.
    pub(super) async fn gather(&mut self, name: &NodeName, peers: &[Host], machine: &Interfaces) {
        let resolve = async |host: Host| {
            let found = within(LOOKUP_WAIT, lookup_host(&Udp, host.clone(), ADDRESSES_MAX)).await;
            if found.is_none() {
                tracing::warn!(node = %name, "choosing among equal addresses without {host}: its lookup took over {LOOKUP_WAIT:?}");
            }
            found.and_then(Result::ok).unwrap_or_default()
        };
        let hosts = [name.host()].into_iter().chain(peers.iter().cloned());
        let mut found = join_all(hosts.map(resolve)).await.into_iter();
        self.named = found.next().unwrap_or_default();
        // A seed may be this host, or an address that it shares.
        let remote = found.flatten().filter(|ip| !machine.has(*ip));
        self.sources = remote.filter_map(source_towards).collect();
    }

    /// Those of `equals` that are on the link of the first, of a former one or of the default route. If
    /// none has that route, the first with a subnet stands in for it.
    pub(super) fn contenders<'a>(
        &self,
        equals: &[IpAddr],
        machine: &'a Interfaces,
    ) -> Vec<&'a Assigned> {
        let all = || equals.iter().filter_map(|ip| machine.find(*ip));
        let main = (all().find(|at| at.is_source)).or_else(|| all().find(|at| at.has_subnet));
        let former = all().filter(|at| self.former.contains(&at.ip));
        let links: Vec<_> = (all().take(1).chain(main).chain(former))
            .map(Assigned::link)
            .collect();
        all().filter(|at| links.contains(&at.link())).collect()
    }

    /// The first of `equals` with the best evidence.
    pub(super) fn pick(&self, equals: &[IpAddr], machine: &Interfaces) -> Option<IpAddr> {
        let contenders = self.contenders(equals, machine);
        let all = || contenders.iter().copied();
        let sender = sender(all());
        let sources: Vec<_> = all().filter(|at| self.sources.contains(&at.ip)).collect();
        let former = |at: &Assigned| {
            // An earlier run may have taken a shared address, when the host had no other yet.
            let was_stopgap = at.is_added && sender.is_some_and(|it| !it.is_added);
            (self.former.iter()).position(|ip| *ip == at.ip && !was_stopgap)
        };
        let best = all().min_by_key(|at| {
            // An address on a device without routes is reached through the other links.
            let is_beside = |other: &&Assigned| other.link() == at.link() || !at.has_routes;
            let signs = [
                sources.iter().any(is_beside),
                self.named.contains(&at.ip),
                former(at).is_some(),
                sender.iter().any(is_beside),
            ];
            let lacking = signs.map(|sign| !sign);
            (
                lacking.iter().filter(|it| **it).count(),
                lacking,
                former(at),
                sender != Some(at),
                at.is_added,
            )
        });
        best.map(|at| at.ip).or(equals.first().copied())
    }
}

/// The address that sends on the default route. Of the IPv6 addresses of a link, the kernel takes the
/// newest, so an added one only stands for its link.
fn sender<'a>(mut all: impl Iterator<Item = &'a Assigned> + Clone) -> Option<&'a Assigned> {
    let source = all.clone().find(|at| at.is_source)?;
    let is_newest = source.ip.is_ipv6() && source.is_added;
    let own = all.find(|at| is_newest && at.link() == source.link() && !at.is_added);
    own.or(Some(source))
}
