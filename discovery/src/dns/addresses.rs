//! The addresses of a name according to the system resolver, with all of its sources and settings.

use std::io;
use std::net::IpAddr;

use dns_lookup::{AddrFamily, AddrInfoHints, LookupErrorKind, SockType, getaddrinfo};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::error::DnsError;
use super::options::DnsRecord;
use super::resolver::PASS_TIMEOUT;
use crate::blocking;

/// The lookup in progress. With a silent server, it can take longer than a pass, and the next pass then
/// waits for the same one.
#[derive(Debug, Default)]
pub(super) struct Addresses(Mutex<Option<JoinHandle<io::Result<Vec<IpAddr>>>>>);

impl Addresses {
    /// Empty if the name has no such records. Cancel safe.
    pub(super) async fn of(&self, name: &str, record: DnsRecord) -> Result<Vec<IpAddr>, DnsError> {
        let mut pending = self.0.lock().await;
        // A failure from before this pass says nothing about the present.
        if let Some(earlier) = pending.take_if(|it| it.is_finished())
            && let Ok(Ok(found)) = earlier.await
        {
            return Ok(found);
        }
        let lookup = pending.get_or_insert_with(|| {
            let name = name.to_owned();
            tokio::spawn(async move { blocking::run(move || look_up(&name, record)).await? })
        });
        let failed = |cause| DnsError::System(format!("{record} records of {name}: {cause}"));
        let outcome = timeout(PASS_TIMEOUT, lookup).await;
        let outcome =
            outcome.map_err(|_| failed(format!("no response within {PASS_TIMEOUT:?}")))?;
        *pending = None;
        let found = outcome.unwrap_or_else(|panic| Err(panic.into()));
        found.map_err(|cause| failed(cause.to_string()))
    }
}

fn look_up(name: &str, record: DnsRecord) -> io::Result<Vec<IpAddr>> {
    let family = if record == DnsRecord::A {
        AddrFamily::Inet
    } else {
        AddrFamily::Inet6
    };
    let hints = AddrInfoHints {
        address: family.into(),
        socktype: SockType::DGram.into(),
        ..AddrInfoHints::default()
    };
    match getaddrinfo(Some(name), None, Some(hints)) {
        Ok(found) => found.map(|it| Ok(it?.sockaddr.ip())).collect(),
        Err(error)
            if matches!(
                error.kind(),
                LookupErrorKind::NoName | LookupErrorKind::NoData
            ) =>
        {
            Ok(Vec::new())
        }
        Err(error) => Err(error.into()),
    }
}
