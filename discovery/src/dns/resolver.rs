//! Queries name servers and search domains in the order that the C library uses, for what the system resolver
//! cannot tell: SRV records, the answer of a configured server, and whether a name is really unknown.
//!
//! The first server that answers decides, even with NXDOMAIN. One that refuses, fails or is silent
//! is skipped. Hickory's server pool stops at a refusal and shares one timeout among all servers, so
//! each server has its own client here.
//!
//! Of the settings in `resolv.conf`, `nameserver`, `search`, `domain`, `ndots` and `timeout` apply, and
//! `rotate` and `attempts` do not. A lookup has 9 s, so a server gets at most 4.5 s if there are two, and
//! 3 s if there are more.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts};
use hickory_resolver::lookup::Lookup;
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::Name;
use tokio::time::{Instant, timeout, timeout_at};

use super::error::DnsError;
use super::options::DnsRecord;
use super::system;

/// Search domains beyond this number are ignored.
const SEARCH_MAX: usize = 8;
/// Time after which the next search domain is queried while the previous query is still pending.
const SEARCH_STAGGER: Duration = Duration::from_millis(500);
/// Time for all queries of a pass, below the watch loop's default timeout.
pub(super) const PASS_TIMEOUT: Duration = Duration::from_secs(9);
const SERVER_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The resolver for one pass.
pub(super) struct Resolver {
    servers: Vec<Server>,
    config: ResolverConfig,
    ndots: usize,
    deadline: Instant,
}

struct Server {
    client: TokioResolver,
    label: String,
    /// A server that timed out is queried last for the rest of the pass.
    silent: AtomicBool,
}

impl Resolver {
    /// Uses `server`, or else those of `/etc/resolv.conf`, to find records of the type `record`.
    pub(super) fn new(server: Option<SocketAddr>, record: DnsRecord) -> Result<Self, DnsError> {
        let (config, mut options) = match server {
            Some(server) => (own(server), ResolverOpts::default()),
            None => system::settings()?,
        };
        let sharing = config.name_servers().len().clamp(1, 3) as u32;
        options.timeout = options
            .timeout
            .clamp(SERVER_TIMEOUT_MIN, PASS_TIMEOUT / sharing);
        // Hickory retransmits over UDP within one attempt.
        options.attempts = 0;
        options.cache_size = 0;
        // Only SRV targets bypass the system resolver, which knows when the hosts file applies.
        options.use_hosts_file = if server.is_none() && record == DnsRecord::Srv {
            ResolveHosts::Always
        } else {
            ResolveHosts::Never
        };
        let connect = |name_server: &NameServerConfig| {
            let config = ResolverConfig::from_parts(None, Vec::new(), vec![name_server.clone()]);
            let mut builder =
                TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
            *builder.options_mut() = options.clone();
            Ok(Server {
                client: builder
                    .build()
                    .map_err(|cause| DnsError::System(cause.to_string()))?,
                label: match server {
                    Some(server) => server.to_string(),
                    None => format!("{} (/etc/resolv.conf)", name_server.ip),
                },
                silent: AtomicBool::new(false),
            })
        };
        let servers = config.name_servers().iter().map(connect);
        Ok(Self {
            servers: servers.collect::<Result<_, DnsError>>()?,
            ndots: options.ndots,
            deadline: Instant::now() + PASS_TIMEOUT,
            config,
        })
    }

    /// The records in the first search domain that has any. If no domain has records and a query
    /// failed, returns an error.
    pub(super) async fn search(
        &self,
        name: &Name,
        record: DnsRecord,
    ) -> Result<Option<Lookup>, DnsError> {
        let mut names = candidates(name.clone(), &self.config, self.ndots).into_iter();
        let (mut pending, mut failed) = (FuturesOrdered::new(), None);
        loop {
            if let Some(name) = names.next() {
                pending.push_back(self.query(name, record));
            }
            match timeout(SEARCH_STAGGER, pending.next()).await {
                Ok(Some(Ok(Some(found)))) => return Ok(Some(found)),
                Ok(Some(Err(error))) => failed = failed.or(Some(error)),
                Ok(Some(Ok(None))) | Err(_) => {}
                Ok(None) => return failed.map_or(Ok(None), Err),
            }
        }
    }

    async fn query(&self, name: Name, record: DnsRecord) -> Result<Option<Lookup>, DnsError> {
        let mut servers: Vec<&Server> = self.servers.iter().collect();
        servers.sort_by_key(|server| server.silent.load(Relaxed));
        let mut failed = None;
        for server in servers {
            let lookup = server.client.lookup(name.clone(), record.record_type());
            let error = match timeout_at(self.deadline, lookup).await {
                Ok(Ok(found)) => return Ok(Some(found)),
                Ok(Err(error)) => error,
                Err(_) => NetError::Timeout,
            };
            let Some(error) = DnsError::of(&error, &server.label, name.to_ascii(), record) else {
                return Ok(None);
            };
            server.silent.store(error.is_silence(), Relaxed);
            failed = failed.or(Some(error));
        }
        failed.map_or(Ok(None), Err)
    }
}

/// The names to query, in the C library's order. A name with at least `dots` dots is tried
/// unchanged before the search domains, and any other name after them.
fn candidates(name: Name, config: &ResolverConfig, dots: usize) -> Vec<Name> {
    if name.is_fqdn() {
        return vec![name];
    }
    let searched = match config.search() {
        [] => config.domain().cloned().into_iter().collect(),
        search => search.to_vec(),
    };
    let searched = searched.iter().take(SEARCH_MAX);
    let mut names: Vec<Name> = searched
        .filter_map(|domain| name.clone().append_domain(domain).ok())
        .collect();
    let mut whole = name;
    whole.set_fqdn(true);
    let first = usize::from(whole.num_labels()) > dots;
    let place = if first { 0 } else { names.len() };
    names.insert(place, whole);
    names
}

fn own(server: SocketAddr) -> ResolverConfig {
    let mut name_server = NameServerConfig::udp_and_tcp(server.ip());
    for connection in &mut name_server.connections {
        connection.port = server.port();
    }
    ResolverConfig::from_parts(None, Vec::new(), vec![name_server])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> Name {
        Name::from_ascii(text).unwrap()
    }

    #[test]
    fn names_are_searched_for_as_the_system_does() {
        let search = vec![name("a.test."), name("b.test.")];
        let config = ResolverConfig::from_parts(Some(name("c.test.")), search, Vec::new());
        let tried = |text: &str, dots| {
            let names = candidates(name(text), &config, dots);
            names.iter().map(Name::to_ascii).collect::<Vec<_>>()
        };
        assert_eq!(tried("nodes.test.", 5), ["nodes.test."]);
        assert_eq!(
            tried("nodes", 1),
            ["nodes.a.test.", "nodes.b.test.", "nodes."]
        );
        assert_eq!(tried("n.x", 1), ["n.x.", "n.x.a.test.", "n.x.b.test."]);
        assert_eq!(tried("n.x", 5), ["n.x.a.test.", "n.x.b.test.", "n.x."]);
        let config = ResolverConfig::from_parts(Some(name("c.test.")), Vec::new(), Vec::new());
        let names = candidates(name("nodes"), &config, 1);
        assert_eq!(names, [name("nodes.c.test."), name("nodes.")]);
        let config = ResolverConfig::from_parts(None, vec![name("a."); 100], Vec::new());
        assert_eq!(candidates(name("nodes"), &config, 1).len(), SEARCH_MAX + 1);
    }
}
