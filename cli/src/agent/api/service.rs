//! The state that request handlers share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use convoke::Node;
use tokio::sync::{Notify, watch};

use super::campaigns::Campaigns;
use super::http_addresses::HttpAddresses;
use super::limits::StreamLimits;
use super::members_in_maintenance::MembersInMaintenance;
use super::tls::Tls;
use crate::agent::conditions::{Setup, Warnings};
use crate::agent::discovery::Discovery;
use crate::agent::dns;
use crate::agent::epmd::Epmd;
use crate::agent::events::feed::HeldQueries;
use crate::agent::events::journal::Journal;
use crate::agent::holders::Holders;
use crate::model::Details;
use crate::model::credentials::Rotation;

/// A node with its journal and discovery, as the API sees them. Clones share all state.
#[derive(Clone)]
pub(crate) struct Service {
    pub(super) node: Node,
    pub(super) journal: Journal,
    pub(super) discovery: Arc<Discovery>,
    pub(super) epmd: Option<Arc<Epmd>>,
    /// As of startup.
    pub(super) details: Arc<Details>,
    /// Present if the TCP listener serves HTTPS.
    pub(super) tls: Option<Arc<Tls>>,
    /// Present if the DNS interface is on.
    pub(super) dns: Option<dns::Metrics>,
    pub(super) http_addresses: Arc<HttpAddresses>,
    pub(super) streams: StreamLimits,
    pub(super) rotation: watch::Sender<Rotation>,
    pub(super) held_queries: Arc<HeldQueries>,
    pub(super) campaigns: Campaigns,
    pub(super) holders: Holders,
    pub(super) in_maintenance: MembersInMaintenance,
    pub(super) setup: Setup,
    pub(super) warnings: Warnings,
    stop: Arc<Notify>,
    /// Once the node has drained: whether it is left with the only copy of a write.
    has_only_copy: watch::Sender<Option<bool>>,
    changes: Arc<AtomicUsize>,
}

/// What the agent gives its API.
pub(crate) struct Parts {
    pub(crate) node: Node,
    pub(crate) journal: Journal,
    pub(crate) discovery: Arc<Discovery>,
    pub(crate) epmd: Option<Arc<Epmd>>,
    pub(crate) dns: Option<dns::Metrics>,
    pub(crate) holders: Holders,
    pub(crate) details: Details,
    pub(crate) setup: Setup,
}

impl Service {
    /// `tls` and `warnings` come from opening the TCP listener.
    pub(crate) fn new(parts: Parts, tls: Option<Arc<Tls>>, warnings: Warnings) -> Self {
        Self {
            campaigns: Campaigns::new(&parts.node),
            node: parts.node,
            journal: parts.journal,
            discovery: parts.discovery,
            epmd: parts.epmd,
            details: Arc::new(parts.details),
            dns: parts.dns,
            holders: parts.holders,
            setup: parts.setup,
            tls,
            warnings,
            http_addresses: Arc::default(),
            in_maintenance: MembersInMaintenance::default(),
            streams: StreamLimits::default(),
            rotation: watch::Sender::default(),
            held_queries: Arc::default(),
            stop: Arc::default(),
            has_only_copy: watch::Sender::default(),
            changes: Arc::default(),
        }
    }

    /// Completes after `POST /v1/stop`. Cancel safe.
    pub(crate) async fn stop_requested(&self) {
        self.stop.notified().await;
    }

    pub(super) fn request_stop(&self) {
        self.stop.notify_one();
    }

    pub(crate) fn report_drain(&self, has_only_copy: bool) {
        self.has_only_copy.send_replace(Some(has_only_copy));
    }

    /// Waits for [`Service::report_drain`], and returns its argument.
    pub(super) async fn drained(&self) -> bool {
        let mut reports = self.has_only_copy.subscribe();
        let report = reports.wait_for(Option::is_some).await;
        report.is_ok_and(|it| *it == Some(true))
    }

    /// Marks a join or leave as in progress until the guard is dropped.
    pub(super) fn begin_change(&self) -> Change<'_> {
        self.changes.fetch_add(1, Ordering::Relaxed);
        Change(&self.changes)
    }

    pub(super) fn is_changing(&self) -> bool {
        self.changes.load(Ordering::Relaxed) > 0
    }
}

/// See [`Service::begin_change`].
pub(super) struct Change<'a>(&'a AtomicUsize);

impl Drop for Change<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
