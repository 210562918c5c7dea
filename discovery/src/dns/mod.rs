//! Finds seeds in the A, AAAA or SRV records of one name.
//!
//! The operator maintains the records, for example as a headless Service or a zone file. A and AAAA
//! records have no port or node name, so they yield `app@address`, and the port is derived from that
//! name. SRV records (RFC 2782) yield addresses with ports. Their priority and weight are ignored,
//! because any member can serve as a seed.
//!
//! Without a configured server, each pass asks the system resolver for A and AAAA records. Only its
//! addresses count, because it also calls a name unknown after a server has failed, and an empty answer
//! lets a cluster form. If it has none, or is slow, the name servers are asked directly.
//!
//! Their answer is cached for its TTL, and its expiry triggers a pass. An answer with a short TTL is
//! therefore refreshed before the next regular pass, and a long TTL saves queries. An empty answer is
//! never cached, so a node that starts before its records exist finds them in its next pass.

mod answer;
mod error;
mod options;
mod question;
mod resolver;
mod system;

use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::time::{Instant, timeout, timeout_at};

use crate::strategy::{BoxFuture, DiscoverError, ListedHost, Strategy};
use crate::{Seed, blocking};
use answer::Cache;
pub use error::DnsError;
pub use options::{DnsOptions, DnsOptionsError, DnsRecord};
use question::Question;
use resolver::PASS_TIMEOUT;

/// How long the system resolver is asked alone. It waits 5 s for a silent server, in each search domain.
const HEAD_START: Duration = Duration::from_millis(500);

/// A strategy that finds nodes in the A, AAAA or SRV records of a domain name.
///
/// An A or AAAA record yields the node name `app@address`, whose port follows from the name. An SRV
/// record yields addresses with the record's port; priority and weight are ignored.
///
/// Without [`DnsOptions::server`], each pass asks the system resolver for A and AAAA records. Any other
/// response is cached for its TTL, from 1 s to 5 minutes, and then queried again. An empty
/// response is not cached. The strategy does not register the local node. Its errors are
/// [`DnsError`]s.
#[derive(Debug)]
pub struct Dns {
    options: DnsOptions,
    cache: Cache,
    local: ArcSwapOption<IpAddr>,
    is_dual_stack: AtomicBool,
    /// Why the last answer had no seeds.
    remark: ArcSwapOption<String>,
    /// The SRV targets of the last answer.
    hosts: ArcSwap<Vec<ListedHost>>,
}

impl Dns {
    /// Creates the strategy. It sends no query and does not [check](DnsOptions::check) the options
    /// until the first pass.
    pub fn new(options: DnsOptions) -> Self {
        Self {
            options,
            cache: Cache::default(),
            local: ArcSwapOption::empty(),
            is_dual_stack: AtomicBool::new(false),
            remark: ArcSwapOption::empty(),
            hosts: ArcSwap::default(),
        }
    }

    async fn find(&self) -> Result<Vec<Seed>, DnsError> {
        self.options.check()?;
        if let Some(seeds) = self.cache.fresh(Instant::now()) {
            return Ok(seeds);
        }
        let outcome = self.ask().await;
        let remark = outcome
            .as_ref()
            .ok()
            .and_then(|it| self.explain_empty(it.as_deref()));
        self.remark.store(remark.map(Into::into));
        Ok(outcome?.unwrap_or_default())
    }

    /// `None` if there are no such records.
    async fn ask(&self) -> Result<Option<Vec<Seed>>, DnsError> {
        if self.options.server.is_some() || self.options.record == DnsRecord::Srv {
            return self.ask_servers().await;
        }
        let deadline = Instant::now() + PASS_TIMEOUT;
        let mut system = pin!(self.ask_system());
        match timeout(HEAD_START, &mut system).await {
            Ok(Some(seeds)) => Ok(Some(seeds)),
            Ok(None) => self.ask_servers().await,
            Err(_) => {
                let direct = self.ask_servers().await;
                // Where DNS has no such name, a slower source such as mDNS may have it.
                let limit = if matches!(direct, Ok(None)) {
                    deadline
                } else {
                    Instant::now()
                };
                match timeout_at(limit, system).await {
                    Ok(Some(seeds)) => Ok(Some(seeds)),
                    _ => direct,
                }
            }
        }
    }

    async fn ask_system(&self) -> Option<Vec<Seed>> {
        let found = blocking::lookup(&self.options.name, 0).await.ok()?;
        let mut ips: Vec<_> = found.iter().map(SocketAddr::ip).collect();
        ips.retain(|ip| ip.is_ipv4() == (self.options.record == DnsRecord::A));
        (!ips.is_empty()).then(|| self.options.seeds_at(ips))
    }

    async fn ask_servers(&self) -> Result<Option<Vec<Seed>>, DnsError> {
        self.cache.on_query();
        let local = self.local.load().as_deref().copied();
        let question = Question::new(&self.options, local, self.is_dual_stack.load(Relaxed))?;
        let answer = question.ask().await?;
        let hosts = answer.as_ref().map(|it| it.hosts.clone());
        self.hosts.store(hosts.unwrap_or_default().into());
        let Some(answer) = answer else {
            return Ok(None);
        };
        let seeds = answer.seeds.clone();
        self.cache.store(answer, Instant::now());
        Ok(Some(seeds))
    }

    fn explain_empty(&self, seeds: Option<&[Seed]>) -> Option<String> {
        let DnsOptions { name, record, .. } = &self.options;
        match seeds {
            Some([_, ..]) => None,
            Some([]) if *record == DnsRecord::Srv => Some(format!(
                "no SRV record of {name} has a port and a target that resolves"
            )),
            _ => Some(format!(
                "{name} has no {record} records: check the name and the record type"
            )),
        }
    }
}

impl Strategy for Dns {
    fn name(&self) -> &'static str {
        "dns"
    }

    fn source(&self) -> String {
        let DnsOptions {
            name,
            record,
            server,
            ..
        } = &self.options;
        let at = server.map_or_else(|| "the system resolver".to_owned(), |at| at.to_string());
        format!("{record} records of {name} at {at}")
    }

    fn remark(&self) -> Option<String> {
        self.remark.load().as_deref().cloned()
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        Box::pin(async { self.find().await.map_err(DiscoverError::source) })
    }

    fn listed_hosts(&self) -> Vec<ListedHost> {
        self.hosts.load().to_vec()
    }

    fn invalidate_cache(&self) {
        self.cache.clear();
    }

    fn set_local_address(&self, address: SocketAddr) {
        self.local.store(Some(address.ip().into()));
        self.cache.clear();
    }

    fn set_dual_stack(&self) {
        self.is_dual_stack.store(true, Relaxed);
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.cache.expired())
    }

    fn may_rest(&self) -> bool {
        true
    }
}
