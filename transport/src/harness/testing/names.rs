//! The name server of a cluster, and each host's way to it.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::net::network::{Network as _, Udp};
use crate::services::lock;

/// The addresses of each host name that a test has set.
pub(super) type Records = Mutex<HashMap<String, Vec<IpAddr>>>;

pub(super) struct Resolver {
    records: Arc<Records>,
    pub(super) faults: Mutex<LookupFaults>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct LookupFaults {
    pub(super) delay: Duration,
    pub(super) is_failing: bool,
}

impl Resolver {
    pub(super) fn new(records: Arc<Records>) -> Self {
        let faults = Mutex::default();
        Self { records, faults }
    }

    /// The system resolves the names that the test has not set.
    pub(super) async fn lookup(&self, domain: &str) -> io::Result<Vec<IpAddr>> {
        let addresses = lock(&self.records).get(domain).cloned();
        let Some(addresses) = addresses else {
            return Udp.lookup(domain).await;
        };
        let faults = *lock(&self.faults);
        tokio::time::sleep(faults.delay).await;
        if faults.is_failing {
            return Err(io::Error::other("the test made lookups fail"));
        }
        Ok(addresses)
    }
}
