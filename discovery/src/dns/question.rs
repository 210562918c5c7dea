//! One lookup, including the follow-up queries for SRV targets.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream;
use hickory_resolver::proto::rr::{Name, RData, Record};

use super::answer::Answer;
use super::error::DnsError;
use super::options::{DnsOptions, DnsRecord};
use super::resolver::Resolver;
use crate::{ListedHost, Seed, backoff, family};

/// Maximum number of SRV targets resolved per pass, if the response lacks their addresses. If there
/// are more, each pass takes a random sample.
const HOSTS_MAX: usize = 64;
/// SRV targets resolved concurrently.
const HOSTS_AT_ONCE: usize = 16;

/// A lookup with its resolver. Each pass creates one, because the system's configuration may
/// change.
pub(super) struct Question<'a> {
    options: &'a DnsOptions,
    resolver: Resolver,
    local: Option<IpAddr>,
    /// Whether the node can also reach the family that `local` is not in.
    is_dual_stack: bool,
}

impl<'a> Question<'a> {
    pub(super) fn new(
        options: &'a DnsOptions,
        local: Option<IpAddr>,
        is_dual_stack: bool,
    ) -> Result<Self, DnsError> {
        Ok(Self {
            options,
            resolver: Resolver::new(options.server, options.record)?,
            local,
            is_dual_stack,
        })
    }

    /// `None` if there are no such records.
    pub(super) async fn ask(&self) -> Result<Option<Answer>, DnsError> {
        let name = self.options.domain()?;
        if self.options.record == DnsRecord::Srv {
            return self.services(&name).await;
        }
        let found = self.resolve(&name, self.options.record).await?;
        Ok(found.map(|(ips, time_to_live)| Answer {
            seeds: self.options.seeds_at(ips),
            time_to_live,
            hosts: Vec::new(),
        }))
    }

    /// The addresses of one family, and their time to live.
    async fn resolve(
        &self,
        name: &Name,
        record: DnsRecord,
    ) -> Result<Option<(Vec<IpAddr>, Duration)>, DnsError> {
        let found = self.resolver.search(name, record).await?;
        Ok(found.map(|found| {
            let ips = found.answers().iter().filter_map(|r| r.data.ip_addr());
            (ips.collect(), time_to_live(found.answers()))
        }))
    }

    /// The addresses and ports of the SRV records of a name.
    async fn services(&self, name: &Name) -> Result<Option<Answer>, DnsError> {
        let Some(found) = self.resolver.search(name, DnsRecord::Srv).await? else {
            return Ok(None);
        };
        let ports = ports(found.answers());
        let mut hosts = addresses(found.additionals(), ports.keys());
        // A caching server adds only the records that it happens to have.
        hosts.retain(|_, ips| ips.iter().any(|ip| family::is_local(*ip, self.local)));
        let mut shortest = time_to_live(found.answers());
        if !hosts.is_empty() {
            shortest = shortest.min(time_to_live(found.additionals()));
        }
        let missing = ports.keys().filter(|host| !hosts.contains_key(*host));
        let missing = chosen(missing.cloned().collect());
        let mut failures = Failures::new();
        let lasts = self.resolve_targets(missing, &mut hosts, &mut failures);
        shortest = shortest.min(lasts.await?);
        let listed = listed_hosts(&ports, &hosts, &failures);
        let mut seeds = Vec::new();
        for (host, ips) in hosts {
            let mut ips = Vec::from_iter(ips);
            family::prefer(&mut ips, self.local, |ip| *ip);
            for port in ports.get(&host).into_iter().flatten() {
                seeds.extend(
                    ips.iter()
                        .map(|ip| Seed::Address(SocketAddr::new(*ip, *port))),
                );
            }
        }
        Ok(Some(Answer {
            seeds,
            time_to_live: shortest,
            hosts: listed,
        }))
    }

    /// Adds each of `targets` to `found` or to `failures`, and returns how long the addresses may be
    /// cached. A failed lookup is an error only if no address is known at all.
    async fn resolve_targets(
        &self,
        targets: Vec<Name>,
        found: &mut Addresses,
        failures: &mut Failures,
    ) -> Result<Duration, DnsError> {
        let lookups = stream::iter(targets).map(|host| async move {
            let (four, six) = tokio::join!(
                self.resolve(&host, DnsRecord::A),
                self.resolve(&host, DnsRecord::Aaaa)
            );
            // Addresses in the other family count only if the node can reach them, and must not hide that the
            // lookup in its own has failed.
            let (outcomes, records) = match self.local.map(|ip| ip.to_canonical()) {
                Some(IpAddr::V4(_)) if !self.is_dual_stack || four.is_err() => {
                    ([four, Ok(None)], "A")
                }
                Some(IpAddr::V6(_)) if !self.is_dual_stack || six.is_err() => {
                    ([Ok(None), six], "AAAA")
                }
                _ => ([four, six], "A or AAAA"),
            };
            (host, outcomes, records)
        });
        let mut lookups = lookups.buffer_unordered(HOSTS_AT_ONCE);
        let (mut shortest, mut failed) = (Duration::MAX, None);
        while let Some((host, outcomes, records)) = lookups.next().await {
            let mut cause = format!("it has no {records} record");
            for outcome in outcomes {
                match outcome {
                    Ok(Some((ips, time_to_live))) => {
                        found.entry(host.clone()).or_default().extend(ips);
                        shortest = shortest.min(time_to_live);
                    }
                    Ok(None) => {}
                    Err(error) => {
                        cause = error.to_string();
                        failed = Some(error);
                    }
                }
            }
            if !found.contains_key(&host) {
                failures.insert(host, cause);
            }
        }
        match failed {
            Some(error) if found.is_empty() => Err(error),
            _ => Ok(shortest),
        }
    }
}

/// IP addresses by host name.
type Addresses = BTreeMap<Name, BTreeSet<IpAddr>>;

/// Why each of these hosts has no address.
type Failures = BTreeMap<Name, String>;

/// The SRV targets that are known to resolve or not to, once for each port.
fn listed_hosts(
    ports: &BTreeMap<Name, BTreeSet<u16>>,
    found: &Addresses,
    failures: &Failures,
) -> Vec<ListedHost> {
    let mut listed = Vec::new();
    for host in found.keys().chain(failures.keys()) {
        let name = host.to_ascii().trim_end_matches('.').to_owned();
        let failure = failures.get(host);
        let failure = failure.map(|cause| format!("cannot resolve the SRV target {name}: {cause}"));
        listed.extend(ports[host].iter().map(|&port| ListedHost {
            name: name.clone(),
            port,
            failure: failure.clone(),
        }));
    }
    listed
}

/// The ports of each SRV target. The target `.` means that the service is not available.
fn ports(records: &[Record]) -> BTreeMap<Name, BTreeSet<u16>> {
    let mut ports = BTreeMap::<Name, BTreeSet<u16>>::new();
    for record in records {
        if let RData::SRV(service) = &record.data
            && !service.target.is_root()
            && service.port != 0
        {
            let host = ports.entry(service.target.clone()).or_default();
            host.insert(service.port);
        }
    }
    ports
}

/// The addresses that `records` give for `hosts`.
fn addresses<'a>(records: &[Record], hosts: impl Iterator<Item = &'a Name>) -> Addresses {
    let mut found = Addresses::new();
    for host in hosts {
        let own = records.iter().filter(|record| record.name == *host);
        let ips: BTreeSet<_> = own.filter_map(|record| record.data.ip_addr()).collect();
        if !ips.is_empty() {
            found.insert(host.clone(), ips);
        }
    }
    found
}

/// Selects up to [`HOSTS_MAX`] hosts in random order, so that slow lookups do not always delay the
/// same hosts.
fn chosen(mut hosts: Vec<Name>) -> Vec<Name> {
    fastrand::Rng::with_seed(backoff::jitter_seed()).shuffle(&mut hosts);
    hosts.truncate(HOSTS_MAX);
    hosts
}

fn time_to_live(records: &[Record]) -> Duration {
    let shortest = records.iter().map(|record| record.ttl).min();
    Duration::from_secs(shortest.unwrap_or_default().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> Name {
        Name::from_ascii(text).unwrap()
    }

    #[test]
    fn every_srv_target_is_eventually_sampled() {
        let hosts: Vec<Name> = (0..500).map(|n| name(&format!("n{n}.test."))).collect();
        assert_eq!(chosen(hosts.clone()).len(), HOSTS_MAX);
        let seen: BTreeSet<Name> = (0..200).flat_map(|_| chosen(hosts.clone())).collect();
        assert!(seen.len() > 490, "{}", seen.len());
    }
}
