//! Finds the peers that one seed stands for, and how it counts towards the first quorum.
//!
//! A seed of one word has two meanings: the node `word@127.0.0.1`, and the host `word`. A node on
//! loopback proposes both, because its peers may start later. Any other node proposes the first only once
//! it has found it running, because a proposed seed is awaited and reported.

use std::net::{Ipv4Addr, SocketAddr};

use convoke_core::{Host, NodeName, Uncertainty};
use futures_util::future::join_all;

use super::SeedList;
use crate::links::diagnose::occupant::{Occupant, occupant};
use crate::links::quic::address_of;
use crate::net::address::serves_family;
use crate::net::peer::Peer;
use crate::net::reachability::port_check::is_refused;
use crate::node::Node;
use crate::seeds::table::Meaning;
use crate::seeds::{Target, TargetError};

impl SeedList {
    /// The peers that a target stands for at present, and how it counts towards the first quorum.
    pub(super) async fn resolve(&self, node: &Node, target: &Target) -> (Vec<Peer>, Vec<Target>) {
        let Target::Word(word) = target else {
            let literal = target.literal();
            propose(node, literal.as_slice()).await;
            let found = self.look_up(node, target).await;
            // The watch loop reports the lookups of a node name.
            if literal.is_none() {
                node.record_lookup(target, found.as_ref().err());
            }
            return self.conclude(target, literal, found.ok(), target.as_written());
        };
        if self.running_member(target).is_some() {
            self.seeds.set_meaning(target, Meaning::Local);
            node.record_lookup(target, None);
            let found = (vec![word.clone().into()], vec![target.as_written()]);
            propose(node, &found.0).await;
            self.seeds.set_stands_for(target, &found.1, true);
            return found;
        }
        self.resolve_word(node, target, word).await
    }

    /// Like [`Self::resolve`], for a word that is not the name of a running member.
    async fn resolve_word(
        &self,
        node: &Node,
        target: &Target,
        word: &NodeName,
    ) -> (Vec<Peer>, Vec<Target>) {
        let meaning = self.seeds.meaning(target);
        let local = Peer::Name(word.clone());
        if is_on_loopback(node) || target.endpoint().is_none() || meaning == Some(Meaning::Local) {
            let literal = (meaning != Some(Meaning::Host)).then_some(local);
            propose(node, literal.as_slice()).await;
            let found = self.look_up(node, target).await;
            // The word need not be a host name.
            node.record_lookup(target, None);
            return self.conclude(target, literal, found.ok(), target.as_written());
        }
        let ask_local = async {
            if meaning == Some(Meaning::Host) {
                return None;
            }
            let at = address_of(&node.resolve(&local).await.ok()?);
            let found = occupant(&node.0.started.shared, at).await?;
            if found == Occupant::Named(word.clone()) {
                self.seeds.set_meaning(target, Meaning::Local);
                propose(node, std::slice::from_ref(&local)).await;
            }
            Some(found)
        };
        let (occupant, found) = tokio::join!(Box::pin(ask_local), self.look_up(node, target));
        let is_local = match occupant {
            Some(Occupant::Named(name)) => name == *word,
            // If there is no such host, the credentials are the likely mistake, and a dial reports them.
            Some(Occupant::Untrusted) => found.is_err(),
            None => false,
        };
        node.record_lookup(target, found.as_ref().err().filter(|_| !is_local));
        if is_local {
            self.conclude(target, Some(local), found.ok(), target.as_written())
        } else {
            self.conclude(target, None, found.ok(), target.as_host())
        }
    }

    /// Looks up the host of a target, and proposes its addresses.
    async fn look_up(&self, node: &Node, target: &Target) -> Result<Found, TargetError> {
        let mut counts_as = None;
        let peers = match target {
            Target::NameAt(..) => match self.running_member(target) {
                Some(member) => vec![member.address.into()],
                None => vec![locate(node, target).await?],
            },
            _ => {
                let addresses = usable_addresses(node, target).await?;
                if let Some((seeds, has_member)) = count(node, target, &addresses) {
                    if has_member && matches!(target, Target::Word(_)) {
                        self.seeds.set_meaning(target, Meaning::Host);
                    }
                    counts_as = Some(seeds);
                }
                addresses.into_iter().map(Peer::Address).collect()
            }
        };
        if let Some((host, _)) = target.endpoint() {
            let address = |peer: &Peer| match peer {
                Peer::Address(address) => Some(*address),
                Peer::Name(_) => None,
            };
            let addresses: Vec<_> = peers.iter().filter_map(address).collect();
            (self.seeds).set_host(&host, &addresses, node.0.started.shared.now());
        }
        propose(node, &peers).await;
        Ok(Found { peers, counts_as })
    }

    /// Combines the peer that needs no lookup with those of the lookup. The target counts as `written`,
    /// unless the lookup knows better.
    fn conclude(
        &self,
        target: &Target,
        literal: Option<Peer>,
        found: Option<Found>,
        written: Target,
    ) -> (Vec<Peer>, Vec<Target>) {
        let is_found = found.is_some();
        let Found { peers, counts_as } = found.unwrap_or_default();
        let counts_as = counts_as.unwrap_or_else(|| vec![written]);
        self.seeds.set_stands_for(target, &counts_as, is_found);
        (literal.into_iter().chain(peers).collect(), counts_as)
    }
}

/// The result of a lookup.
#[derive(Default)]
struct Found {
    peers: Vec<Peer>,
    /// `None` if the target counts as it is written.
    counts_as: Option<Vec<Target>>,
}

/// Like [`Target::addresses`]. The system resolver does not report a lookup that has failed in one family
/// alone, so a host with addresses only in the other one counts as unresolved.
async fn usable_addresses(node: &Node, target: &Target) -> Result<Vec<SocketAddr>, TargetError> {
    let addresses = target.addresses(&*node.0.started.shared.network).await?;
    // A hosts file often has only an IPv4 loopback address for the machine's own name. That is no other host.
    let is_usable = |it: &SocketAddr| {
        it.ip().is_loopback() || serves_family(node.gossip_address().ip(), it.ip())
    };
    match (target.endpoint(), addresses.first()) {
        (Some((Host::Domain(host), _)), Some(first)) if !addresses.iter().any(is_usable) => {
            Err(TargetError::of_host(format!(
                "{host} resolves only to the other address family ({}): check its A and AAAA records",
                first.ip()
            )))
        }
        _ => Ok(addresses),
    }
}

/// Like [`Node::locate`]. A new node waits for a silent seed, so it checks whether the port is closed.
async fn locate(node: &Node, target: &Target) -> Result<Peer, TargetError> {
    let shared = &node.0.started.shared;
    let network = &*shared.network;
    let mut found = node.locate(target).await;
    if let Err(error) = &mut found
        && error.is_silent
        && node.view().uncertainty() == Some(Uncertainty::NotReached)
        && let Ok(addresses) = target.addresses(network).await
    {
        let local = shared.bound().gossip;
        let is_closed = |at| async move {
            network.carries_port_check(local, at) && is_refused(network, local.ip(), at).await
        };
        let closed = join_all(addresses.into_iter().map(is_closed)).await;
        error.is_silent = closed.contains(&false);
    }
    found
}

/// Proposes peers before the pass ends, so that another seed's slow lookup does not delay them.
async fn propose(node: &Node, peers: &[Peer]) {
    for peer in peers {
        // The watch loop proposes the peer again, and reports a failure.
        let _ = node.propose(peer).await;
    }
}

/// Whether the node's name or address suggests a cluster on one machine.
fn is_on_loopback(node: &Node) -> bool {
    node.name().host() == Host::Ip(Ipv4Addr::LOCALHOST.into())
        || node.discovery_identity().address.ip().is_loopback()
}

/// How a host counts towards the first quorum, and whether a member runs there.
///
/// A host that appears in a member's name counts as one seed. Any other host name may stand for
/// several nodes, which must not each form a cluster. Each of its addresses therefore counts as a
/// seed, but only within one address family.
fn count(node: &Node, target: &Target, addresses: &[SocketAddr]) -> Option<(Vec<Target>, bool)> {
    let ((host, port), view) = (target.endpoint()?, node.view());
    let running = || view.members().filter(|member| member.state.is_running());
    if let Some(member) = running().find(|of| of.address.port() == port && of.name.host() == host) {
        return Some((vec![Target::Peer(member.name.clone().into())], true));
    }
    let own = node.discovery_identity().address;
    let in_family = |address: &SocketAddr| address.is_ipv4() == own.is_ipv4();
    let has_family = addresses.iter().any(in_family);
    // Debian's hosts file maps the machine's own name to 127.0.1.1.
    let is_own =
        |at: &SocketAddr| at.ip().is_loopback() && !own.ip().is_loopback() && port == own.port();
    let counted = addresses.iter().filter(|at| !has_family || in_family(at));
    let counted = counted.map(|at| if is_own(at) { own } else { *at });
    let has_member = counted
        .clone()
        .any(|at| running().any(|of| of.address == at));
    Some((
        counted.map(|at| Target::Peer(at.into())).collect(),
        has_member,
    ))
}
