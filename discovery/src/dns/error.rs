//! DNS lookup errors.

use std::net::IpAddr;

use convoke_core::setting_names::Setting;
use hickory_resolver::net::{DnsError as Refused, NetError};
use hickory_resolver::proto::op::ResponseCode;
use thiserror::Error;

use super::options::{DnsOptionsError, DnsRecord};

const SERVER: Setting = Setting("cluster.dns.server");

/// Why a DNS lookup failed. A name without records is not an error: it yields no seeds.
#[derive(Clone, Debug, Error)]
pub enum DnsError {
    /// No server responded in time, or none could be reached.
    #[error(
        "no response from the DNS server {server} for {name} ({record}): check that it is running and reachable over UDP and TCP"
    )]
    Silent {
        /// The server that was queried.
        server: String,
        /// The domain name in the query.
        name: String,
        /// The record type in the query.
        record: DnsRecord,
    },
    /// The server responded with an error code.
    #[error("the DNS server {server} returned {code} for {name} ({record}): {hint}")]
    Refused {
        /// The server that was queried.
        server: String,
        /// The domain name in the query.
        name: String,
        /// The record type in the query.
        record: DnsRecord,
        /// The response code, such as `SERVFAIL` or `REFUSED`.
        code: String,
        /// A suggestion for the operator.
        hint: &'static str,
    },
    /// The query failed for another reason, such as a malformed response.
    #[error("query to the DNS server {server} for {name} ({record}) failed: {cause}")]
    Failed {
        /// The server that was queried.
        server: String,
        /// The domain name in the query.
        name: String,
        /// The record type in the query.
        record: DnsRecord,
        /// The resolver's error.
        cause: String,
    },
    /// The system's resolver configuration cannot be read, or lists no server.
    #[error("cannot use the system resolver ({0}): fix /etc/resolv.conf, or set {SERVER}")]
    System(String),
    /// The [`DnsOptions`](crate::DnsOptions) are invalid.
    #[error(transparent)]
    Options(#[from] DnsOptionsError),
    /// No valid node name can be formed from the address in a record.
    #[error("cannot derive a node name from the address {address}: {cause}")]
    Address {
        /// The address in the record.
        address: IpAddr,
        /// Why the node name is invalid.
        cause: String,
    },
}

impl DnsError {
    /// Converts a resolver error. Returns `None` if it only says that there are no such records.
    pub(super) fn of(
        error: &NetError,
        server: &str,
        name: String,
        record: DnsRecord,
    ) -> Option<Self> {
        let server = server.to_owned();
        Some(match error {
            NetError::Dns(Refused::NoRecordsFound(_)) => return None,
            NetError::Dns(Refused::ResponseCode(code)) => Self::Refused {
                server,
                name,
                record,
                code: words(*code),
                hint: hint(*code),
            },
            // A closed port is an I/O error on some systems and a timeout on others.
            NetError::Timeout | NetError::NoConnections | NetError::Io(_) => Self::Silent {
                server,
                name,
                record,
            },
            other => Self::Failed {
                server,
                name,
                record,
                cause: other.to_string(),
            },
        })
    }

    /// Whether the server did not respond.
    pub(super) fn is_silence(&self) -> bool {
        matches!(self, Self::Silent { .. })
    }
}

fn words(code: ResponseCode) -> String {
    match code {
        ResponseCode::ServFail => "SERVFAIL".to_owned(),
        ResponseCode::Refused => "REFUSED".to_owned(),
        ResponseCode::FormErr => "FORMERR".to_owned(),
        ResponseCode::NotImp => "NOTIMP".to_owned(),
        other => other.to_string(),
    }
}

fn hint(code: ResponseCode) -> &'static str {
    match code {
        ResponseCode::ServFail => "the server or one of its upstreams failed; check its log",
        ResponseCode::Refused => {
            "check that it serves this name and accepts queries from this host"
        }
        _ => "check that this is the correct server",
    }
}
