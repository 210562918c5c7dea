//! The client's side of `/v1/holds`: keeps tags and the results of checks on a node, also across
//! its restarts.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::time::{sleep, timeout};

use super::Wanted;
use super::lead::{is_refusal, report};
use super::monitor::Events;
use crate::checks::Reports;
use crate::client::{Client, Url};
use crate::model::holds::{CheckReport, HoldEvent, HoldRequest, HoldUpdate};

/// Delay before reconnecting. It adds to the time for which the tags are missing after an agent's
/// restart.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Delay before reconnecting after a refusal, such as a conflict with another tag.
const REFUSED_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Updates sent per TTL. An update may be late by up to three intervals before the hold expires.
const UPDATES_PER_TTL: u32 = 4;
/// How long the node may take to send the first event.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Dropping it closes the connection, which makes the node withdraw the tags.
pub(super) struct Hold {
    wanted: Wanted,
    client: Client,
    tags: BTreeMap<String, String>,
    ttl: Duration,
    /// The stream, and the path for updates.
    open: Option<(Events, Url)>,
}

impl Hold {
    pub(super) fn new(
        wanted: &Wanted,
        client: &Client,
        tags: BTreeMap<String, String>,
        ttl: Duration,
    ) -> Self {
        Self {
            wanted: wanted.pinned_to(client),
            client: client.clone(),
            tags,
            ttl,
            open: None,
        }
    }

    /// Reserves the tags. Fails only if the node refuses them for a reason that waiting does not cure.
    pub(super) async fn reserve(&mut self) -> anyhow::Result<()> {
        match self.connect().await {
            Ok(open) => self.open = Some(open),
            Err(error) if is_refusal(&error) => return Err(error),
            Err(_) => {}
        }
        Ok(())
    }

    /// Holds the tags whenever all checks pass. Never returns.
    pub(super) async fn keep(mut self, mut checks: Reports) {
        let subject = match self.tags.is_empty() {
            true => "report the checks",
            false => "hold the tags",
        };
        let mut reported = None;
        loop {
            let on_update = || {
                if reported.take().is_some() {
                    report(&format!("able to {subject} again"));
                }
            };
            let Err(error) = self.serve(&mut checks, on_update).await;
            let reason = format!("cannot {subject}, retrying: {error:#}");
            if reported.replace(reason.clone()).as_ref() != Some(&reason) {
                report(&reason);
            }
            let is_refused =
                is_refusal(&error) && crate::exit::problem(&error) != Some("no-such-hold");
            sleep(if is_refused {
                REFUSED_RETRY_DELAY
            } else {
                RETRY_DELAY
            })
            .await;
            // A restarted node may have another socket or token.
            if let Ok(client) = self.wanted.client().await {
                self.client = client;
            }
        }
    }

    /// Sends updates for as long as one connection lasts.
    async fn serve(
        &mut self,
        checks: &mut Reports,
        mut on_update: impl FnMut(),
    ) -> anyhow::Result<std::convert::Infallible> {
        let (mut events, url) = match self.open.take() {
            Some(open) => open,
            None => self.connect().await?,
        };
        let mut client = self.client.clone();
        let updates = async {
            loop {
                let reports = checks.latest();
                let update = HoldUpdate {
                    active: Some(reports.iter().all(CheckReport::is_passing)),
                    checks: Some(reports),
                };
                let mut sent = client.post_for_stream(url.as_str(), &update).await;
                if sent.as_ref().is_err_and(is_refusal) {
                    // The token may have been rotated.
                    client = self.wanted.client().await?;
                    sent = client.post_for_stream(url.as_str(), &update).await;
                }
                // After a failure, closing the connection is the reliable way to withdraw the tags.
                drop(sent?);
                on_update();
                let _ = timeout(self.ttl / UPDATES_PER_TTL, checks.changed()).await;
            }
        };
        tokio::select! {
            biased;
            event = events.next_parsed(&self.client) => match event? {
                HoldEvent::Ended { reason } => bail!(reason),
                HoldEvent::Opened { .. } => bail!("the node opened the hold twice"),
            },
            failed = updates => failed,
        }
    }

    /// Opens an inactive hold.
    async fn connect(&self) -> anyhow::Result<(Events, Url)> {
        let request = HoldRequest {
            tags: self.tags.clone(),
            ttl_ms: Some(self.ttl.as_millis() as u64),
            active: Some(false),
        };
        let mut events = Events::new(self.client.post_for_stream("/v1/holds", &request).await?);
        let first = timeout(ANSWER_TIMEOUT, events.next_parsed(&self.client)).await;
        match first.with_context(|| format!("{} does not respond", self.client.name()))?? {
            HoldEvent::Opened { id } => Ok((events, Url::new("/v1/holds", &[&id]))),
            HoldEvent::Ended { reason } => bail!(reason),
        }
    }
}
