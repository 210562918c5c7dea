//! Finds the HTTP addresses of members.
//!
//! Addresses are fetched by RPC on demand, so they take no room in gossip. An address changes only
//! with a restart, which raises the incarnation, so a known address is fetched once per incarnation. A
//! failed member keeps its last address, which lets a scraper report it as down.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use convoke::{MemberView, Node, RpcError, View};
use convoke_core::{Incarnation, NodeName};
use futures_util::{StreamExt as _, stream};
use tokio::sync::Mutex;

/// The name under which agents advertise their HTTP listener.
const SERVICE: &str = "convoke-http";
/// Advertised in addition if that listener serves HTTPS.
const TLS_SERVICE: &str = "convoke-https";

const CONCURRENT_LOOKUPS: usize = 32;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for one refresh. The next one continues with the remaining members.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before a member that gave no address is asked again. It doubles with each attempt.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(300);

/// A member's TCP listener.
#[derive(Clone, Copy)]
pub(super) struct Listener {
    pub(super) address: SocketAddr,
    pub(super) is_https: bool,
}

/// Publishes the local node's listener.
pub(super) fn advertise(node: &Node, address: SocketAddr, is_https: bool) {
    // `TLS_SERVICE` is advertised first, so that a member that finds the address also finds its scheme.
    node.advertise_service(TLS_SERVICE, is_https.then_some(address));
    node.advertise_service(SERVICE, Some(address));
}

/// A cache with at most one entry per member.
#[derive(Default)]
pub(super) struct HttpAddresses(Mutex<BTreeMap<NodeName, Entry>>);

#[derive(Clone, Copy)]
struct Entry {
    address: Option<Listener>,
    incarnation: Incarnation,
    asked_at: Instant,
    /// `None` once this incarnation has given an address.
    retry_after: Option<Duration>,
}

impl HttpAddresses {
    /// The known addresses of the members of `view`. Cancel safe.
    pub(super) async fn addresses(&self, node: &Node, view: &View) -> BTreeMap<NodeName, Listener> {
        let deadline = tokio::time::sleep(REFRESH_TIMEOUT);
        // Held during the lookups, so that concurrent requests do not repeat them.
        let mut entries = self.0.lock().await;
        entries.retain(|name, _| view.member(name).is_some());
        let mut lookups = Vec::new();
        for member in view.members().filter(|member| member.state.is_running()) {
            let entry = entries.get(&member.name).copied();
            if entry.is_none_or(|entry| entry.is_due(member)) {
                lookups.push((member.clone(), entry));
            }
        }
        // Members that were never asked go first, so that unresponsive members cannot use up the
        // time limit.
        lookups.sort_by_key(|(_, entry)| entry.map(|entry| entry.asked_at));
        let answers = stream::iter(lookups)
            .map(|(member, entry)| look_up(node, member, entry))
            .buffer_unordered(CONCURRENT_LOOKUPS)
            .take_until(deadline);
        tokio::pin!(answers);
        while let Some((name, entry)) = answers.next().await {
            entries.insert(name, entry);
        }
        entries
            .iter()
            .filter_map(|(name, entry)| Some((name.clone(), entry.address?)))
            .collect()
    }
}

impl Entry {
    fn is_due(&self, member: &MemberView) -> bool {
        self.incarnation != member.incarnation
            || self
                .retry_after
                .is_some_and(|delay| self.asked_at.elapsed() >= delay)
    }
}

async fn look_up(node: &Node, member: MemberView, previous: Option<Entry>) -> (NodeName, Entry) {
    let backoff = previous
        .filter(|entry| entry.incarnation == member.incarnation)
        .and_then(|entry| entry.retry_after)
        .map_or(RETRY_MIN, |delay| RETRY_MAX.min(delay * 2));
    let (address, retry_after) = match listener(node, &member).await {
        Ok(Some(address)) => (Some(address), None),
        // Ask again later, because a starting agent joins its cluster before it opens its listener.
        Ok(None) => (None, Some(backoff)),
        Err(_) => (previous.and_then(|entry| entry.address), Some(backoff)),
    };
    let entry = Entry {
        address,
        incarnation: member.incarnation,
        asked_at: Instant::now(),
        retry_after,
    };
    (member.name, entry)
}

async fn listener(node: &Node, member: &MemberView) -> Result<Option<Listener>, RpcError> {
    let ask = |service| node.service_address(member, service, LOOKUP_TIMEOUT);
    let Some(address) = ask(SERVICE).await? else {
        return Ok(None);
    };
    let is_https = ask(TLS_SERVICE).await?.is_some();
    Ok(Some(Listener { address, is_https }))
}
