//! Finds seeds in the A, AAAA or SRV records of one name.
//!
//! The operator maintains the records, for example as a headless Service or a zone file. A and AAAA
//! records have no port or node name, so they yield `app@address`, and the port is derived from that
//! name. SRV records (RFC 2782) yield addresses with ports. Their priority and weight are ignored,
//! because any member can serve as a seed.
//!
//! An answer is cached for its TTL, and its expiry triggers a pass. An answer with a short TTL is
//! therefore refreshed before the next regular pass, and a long TTL saves queries. An empty answer is
//! never cached, so a node that starts before its records exist finds them in its next pass.

mod answer;
mod error;
mod hosts;
mod options;
mod question;
mod resolver;
mod system;

use std::net::{IpAddr, SocketAddr};

use arc_swap::ArcSwapOption;
use tokio::time::Instant;

use crate::Seed;
use crate::strategy::{BoxFuture, DiscoverError, Strategy};
use answer::{Answer, Cache};
pub use error::DnsError;
pub use options::{DnsOptions, DnsOptionsError, DnsRecord};
use question::Question;

/// A strategy that finds nodes in the A, AAAA or SRV records of a domain name.
///
/// An A or AAAA record yields the node name `app@address`, whose port follows from the name. An SRV
/// record yields addresses with the record's port; priority and weight are ignored.
///
/// A response is cached for its TTL, from 1 s to 5 minutes, and then queried again. An empty
/// response is not cached. The strategy does not register the local node. Its errors are
/// [`DnsError`]s.
#[derive(Debug)]
pub struct Dns {
    options: DnsOptions,
    cache: Cache,
    local: ArcSwapOption<IpAddr>,
    /// Why the last answer had no seeds.
    remark: ArcSwapOption<String>,
}

impl Dns {
    /// Creates the strategy. It sends no query and does not [check](DnsOptions::check) the options
    /// until the first pass.
    pub fn new(options: DnsOptions) -> Self {
        Self {
            options,
            cache: Cache::default(),
            local: ArcSwapOption::empty(),
            remark: ArcSwapOption::empty(),
        }
    }

    async fn find(&self) -> Result<Vec<Seed>, DnsError> {
        if let Some(seeds) = self.cache.fresh(Instant::now()) {
            return Ok(seeds);
        }
        self.cache.on_query();
        let local = self.local.load().as_deref().copied();
        let question = Question::new(&self.options, local)?;
        let outcome = question.ask().await;
        let remark = match &outcome {
            Ok(answer) => self.explain_empty(answer.as_ref()),
            Err(_) => None,
        };
        self.remark.store(remark.map(Into::into));
        let Some(answer) = outcome? else {
            return Ok(Vec::new());
        };
        let seeds = answer.seeds.clone();
        self.cache.store(answer, Instant::now());
        Ok(seeds)
    }

    fn explain_empty(&self, answer: Option<&Answer>) -> Option<String> {
        let DnsOptions { name, record, .. } = &self.options;
        match answer {
            Some(answer) if !answer.seeds.is_empty() => None,
            Some(_) if *record == DnsRecord::Srv => Some(format!(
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

    fn invalidate_cache(&self) {
        self.cache.clear();
    }

    fn set_local_address(&self, address: SocketAddr) {
        self.local.store(Some(address.ip().into()));
        self.cache.clear();
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.cache.expired())
    }

    fn may_rest(&self) -> bool {
        true
    }
}
