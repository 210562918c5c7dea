//! The DNS strategy's settings and their validation.

use std::fmt;
use std::net::SocketAddr;

use convoke_core::NodeName;
use hickory_resolver::proto::rr::{Name, RecordType};
use thiserror::Error;

/// The settings of [`Dns`](crate::Dns).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsOptions {
    /// The domain name whose records list the nodes, such as `nodes.example.org`, or
    /// `_service._udp.example.org` for SRV records. With the system resolver, the search domains
    /// apply unless the name ends in a dot.
    pub name: String,
    /// The part before the `@` in every node's name. With `convoke`, a record for 10.0.0.7 yields
    /// `convoke@10.0.0.7`. Not used for SRV records.
    pub app: String,
    /// The record type to query.
    pub record: DnsRecord,
    /// The DNS server to query. `None` uses the system's `/etc/hosts` and `/etc/resolv.conf`, which
    /// are read for every lookup.
    pub server: Option<SocketAddr>,
}

/// A DNS record type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DnsRecord {
    /// IPv4 addresses. The default.
    #[default]
    A,
    /// IPv6 addresses.
    Aaaa,
    /// Host names with ports. Their addresses come from the same response if it has them, and
    /// otherwise from further queries.
    Srv,
}

/// Why [`DnsOptions`] are invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DnsOptionsError {
    /// [`DnsOptions::name`] is not a valid domain name.
    #[error(
        "{name:?} is not a valid domain name: expected one such as \"nodes.example.org\" ({cause})"
    )]
    Name {
        /// The name, truncated to 80 characters.
        name: String,
        /// Why it is invalid.
        cause: String,
    },
    /// [`DnsOptions::app`] is not valid as the part of a node name before the `@`.
    #[error(
        "{0:?} is not a valid app name (the part of a node name before the @): use letters, digits, - and _"
    )]
    App(String),
}

impl DnsOptions {
    /// Validates the options without using the network.
    ///
    /// # Errors
    /// If `name` is not a domain name, or `app` is not valid in a node name.
    pub fn check(&self) -> Result<(), DnsOptionsError> {
        self.domain()?;
        let node = format!("{}@127.0.0.1", self.app).parse::<NodeName>();
        let whole = node.is_ok_and(|node| node.local_part() == self.app);
        match whole {
            true => Ok(()),
            false => Err(DnsOptionsError::App(shortened(&self.app))),
        }
    }

    pub(super) fn domain(&self) -> Result<Name, DnsOptionsError> {
        let wrong = |cause: String| DnsOptionsError::Name {
            name: shortened(&self.name),
            cause,
        };
        if self.name.trim_end_matches('.').is_empty() {
            return Err(wrong("it is empty".to_owned()));
        }
        // `from_ascii` accepts underscores, which occur in service names but not in host names.
        Name::from_ascii(&self.name).map_err(|cause| wrong(cause.to_string()))
    }

    /// The seeds for the addresses in A or AAAA records.
    pub(super) fn seeds_at(&self, ips: Vec<std::net::IpAddr>) -> Vec<crate::Seed> {
        let node = |ip| format!("{}@{ip}", self.app).parse().ok();
        ips.into_iter()
            .filter_map(node)
            .map(crate::Seed::Name)
            .collect()
    }
}

impl DnsRecord {
    pub(super) fn record_type(self) -> RecordType {
        match self {
            Self::A => RecordType::A,
            Self::Aaaa => RecordType::AAAA,
            Self::Srv => RecordType::SRV,
        }
    }
}

impl fmt::Display for DnsRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::A => "A",
            Self::Aaaa => "AAAA",
            Self::Srv => "SRV",
        })
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(80).collect()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn checked(name: &str, app: &str) -> Result<(), DnsOptionsError> {
        let options = DnsOptions {
            name: name.to_owned(),
            app: app.to_owned(),
            record: DnsRecord::A,
            server: None,
        };
        options.check()
    }

    #[test]
    fn host_and_service_names_are_accepted() {
        for name in [
            "nodes",
            "nodes.example.org",
            "nodes.example.org.",
            "_gossip._udp.fleet.test",
        ] {
            assert_eq!(checked(name, "convoke"), Ok(()), "{name}");
        }
    }

    #[test]
    fn invalid_names_are_refused_with_an_example() {
        let long = "a".repeat(64);
        for name in ["", ".", "..", "a..b", &long, &"a.".repeat(200)] {
            let error = checked(name, "convoke").unwrap_err();
            assert_matches!(error, DnsOptionsError::Name { .. }, "{name}");
            assert!(error.to_string().contains("nodes.example.org"), "{error}");
            assert!(error.to_string().len() < 400, "{error}");
        }
        for app in ["", "a@b", "a b", "é"] {
            let error = checked("nodes", app).unwrap_err();
            assert_eq!(error, DnsOptionsError::App(app.to_owned()));
        }
    }
}
