//! The client's side of the campaign, renew and resign routes.

use std::time::Duration;

use anyhow::{Context as _, bail};
use convoke::elections::ElectionName;
use futures_util::{Stream, stream};
use hyper::Method;
use tokio::time::{sleep, timeout};

use crate::args::LeadArgs;
use crate::client::{Client, Url};
use crate::commands::job;
use crate::commands::monitor::Events;
use crate::exit::problem;
use crate::model::elections::{CampaignEvent, Renewal};

/// How long to wait for an event: four times the interval at which a node repeats `waiting`.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// Delay before a failed renewal is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long a node that cannot lead waits for a host whose job was started at the same time.
const LEADER_WAIT: Duration = Duration::from_secs(2);

/// A lease that the node holds for this process.
pub(super) struct Grant {
    pub(super) token: u64,
    id: String,
    name: ElectionName,
    client: Client,
    events: Events,
}

pub(super) enum Update {
    /// No other command leads before [`job::now`] reaches this value.
    Deadline(Duration),
    /// The command must stop, for this reason.
    Stop(String),
}

/// Runs one campaign, and passes each reason for waiting to `waiting`, with whether another client leads. Dropping the future, or a
/// grant that was never renewed, releases the lease.
pub(super) async fn win(
    client: Client,
    args: &LeadArgs,
    mut waiting: impl FnMut(&str, bool),
) -> anyhow::Result<Grant> {
    let lease = format!("{}ms", args.lease.as_millis());
    let url = route(&args.name, "campaign").with("lease", [lease]);
    let mut events = Events::new(client.stream(Method::POST, &url, Vec::new()).await?);
    let (token, id) = loop {
        let event = timeout(SILENCE_MAX, events.next_parsed(&client)).await;
        match event
            .ok()
            .with_context(|| format!("{} does not respond", client.name()))??
        {
            CampaignEvent::Waiting { reason, held } => waiting(&reason, held),
            CampaignEvent::Elected { token, id } => break (token, id),
            CampaignEvent::Refused { reason } | CampaignEvent::Lost { reason } => bail!(reason),
            CampaignEvent::Renewed | CampaignEvent::StepDown { .. } => {}
        }
    };
    let name = args.name.clone();
    Ok(Grant {
        token,
        id,
        name,
        client,
        events,
    })
}

/// Whether the node knows of a leader now or within [`LEADER_WAIT`].
pub(super) async fn has_leader(client: &Client, name: &ElectionName) -> bool {
    let url = Url::new("/v1/elections", &[name.as_str()]);
    let elected = async {
        while client.channel().text(url.as_str()).await.is_err() {
            sleep(RETRY_DELAY).await;
        }
    };
    timeout(LEADER_WAIT, elected).await.is_ok()
}

impl Grant {
    /// Requests a new deadline whenever the node has renewed the lease. The stream ends when the
    /// lease is lost.
    pub(super) fn updates(self) -> impl Stream<Item = Update> {
        stream::unfold(Some(self), |grant| async {
            let mut grant = grant?;
            Some(match grant.next_update().await {
                Ok(update) => (update, Some(grant)),
                Err(error) => (Update::Stop(format!("{error:#}")), None),
            })
        })
    }

    async fn next_update(&mut self) -> anyhow::Result<Update> {
        match self.events.next_parsed(&self.client).await? {
            CampaignEvent::StepDown { reason } => return Ok(Update::Stop(reason)),
            CampaignEvent::Lost { reason } => bail!(reason),
            _ => {}
        }
        loop {
            match self.renew().await {
                Err(error) if problem(&error).is_none() => sleep(RETRY_DELAY).await,
                renewed => return renewed.map(Update::Deadline),
            }
        }
    }

    /// Returns the new deadline.
    pub(super) async fn renew(&self) -> anyhow::Result<Duration> {
        let (url, sent) = (self.url("renew"), job::now());
        let renewal: Renewal = self.client.json(Method::POST, &url, Vec::new()).await?;
        Ok(sent + Duration::from_millis(renewal.remaining_ms))
    }

    pub(super) fn url(&self, action: &str) -> Url {
        route(&self.name, action)
            .with("token", [self.token])
            .with("id", [&self.id])
    }
}

fn route(name: &ElectionName, action: &str) -> Url {
    Url::new("/v1/elections", &[name.as_str(), action])
}
