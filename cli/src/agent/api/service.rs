//! The state that request handlers share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use convoke::Node;
use convoke_core::config::QuorumRule;
use tokio::sync::{Notify, watch};

use super::campaigns::Campaigns;
use super::http_addresses::HttpAddresses;
use super::limits::StreamLimits;
use super::tls::Tls;
use crate::agent::conditions::{NextStart, Outgrown, UnusedDirectories, Warnings};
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
    pub(crate) dns: Option<dns::Metrics>,
    pub(super) http_addresses: Arc<HttpAddresses>,
    pub(super) streams: StreamLimits,
    pub(super) rotation: watch::Sender<Rotation>,
    pub(super) held_queries: Arc<HeldQueries>,
    pub(super) campaigns: Campaigns,
    pub(crate) holders: Holders,
    /// Follows reloads.
    pub(crate) expected: watch::Sender<Option<u32>>,
    pub(crate) outgrown: Outgrown,
    pub(crate) is_autoheal_off: bool,
    pub(crate) quorum_rule: Option<QuorumRule>,
    pub(crate) next_start: NextStart,
    pub(crate) unused_directories: UnusedDirectories,
    pub(super) warnings: Warnings,
    stop: Arc<Notify>,
    /// Once the node has drained: whether it is left with the only copy of a write.
    has_only_copy: watch::Sender<Option<bool>>,
    changes: Arc<AtomicUsize>,
}

impl Service {
    pub(crate) fn new(
        node: Node,
        journal: Journal,
        discovery: Arc<Discovery>,
        epmd: Option<Arc<Epmd>>,
        details: Arc<Details>,
    ) -> Self {
        Self {
            campaigns: Campaigns::new(&node),
            holders: Holders::new(&node),
            node,
            journal,
            discovery,
            epmd,
            details,
            tls: None,
            dns: None,
            http_addresses: Arc::default(),
            streams: StreamLimits::default(),
            rotation: watch::Sender::default(),
            held_queries: Arc::default(),
            expected: watch::Sender::default(),
            outgrown: Outgrown::default(),
            is_autoheal_off: false,
            quorum_rule: None,
            next_start: NextStart::default(),
            unused_directories: UnusedDirectories::default(),
            warnings: Warnings::default(),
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
