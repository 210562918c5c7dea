//! Repeats campaigns until one is won or `--wait` has passed, and reports why it waits. It campaigns
//! only while its checks pass.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::campaign::{self, Grant};
use crate::agent::checks::{Group, Reports, verify_ca_files};
use crate::args::LeadArgs;
use crate::client::Client;
use crate::commands::hold::Hold;
use crate::commands::job::Resignation;
use crate::commands::stale_token::StaleToken;
use crate::commands::{Wanted, is_refusal, report, report_problem};
use crate::exit::problem;

/// Delay before campaigning again, after a failed campaign or after leading.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How long to wait for the outcome of the first claim, even if `--wait` is shorter.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between two tests of the token while a campaign waits.
const TOKEN_TEST_INTERVAL: Duration = Duration::from_secs(2);
/// If this process freezes, the node keeps showing its check results for this long.
const REPORT_TTL: Duration = Duration::from_secs(10);

pub(super) struct Candidate<'a> {
    args: &'a LeadArgs,
    wanted: Wanted,
    client: Client,
    /// Whether the node has accepted a campaign. After that, refusals are retried, so that a
    /// service outlasts an upgrade.
    was_accepted: bool,
    /// Whether the last reason for waiting was another leader.
    is_held: bool,
    checks: Group,
    /// Shows the checks in the node's status.
    _reporting: Option<AbortOnDropHandle<()>>,
}

impl<'a> Candidate<'a> {
    pub(super) async fn new(args: &'a LeadArgs, wanted: &Wanted) -> anyhow::Result<Self> {
        let checks = args.checks.checks(args.name.as_str())?;
        verify_ca_files(&checks)?;
        if let Some(warning) = args.checks.warning() {
            report_problem(&warning);
        }
        let (has_checks, client) = (!checks.is_empty(), wanted.client().await?);
        let wanted = wanted.pinned_to(&client);
        let checks = Group::start(checks, wanted.node.as_deref(), |_| ());
        let reporting = has_checks.then(|| {
            let mut hold = Hold::new(&wanted, Default::default(), REPORT_TTL);
            hold.attach(client.clone());
            let reports = checks.reports();
            // A stale token also ends the campaigns, which report it.
            AbortOnDropHandle::new(tokio::spawn(async move { drop(hold.keep(reports).await) }))
        });
        Ok(Self {
            args,
            wanted,
            checks,
            _reporting: reporting,
            client,
            was_accepted: false,
            is_held: false,
        })
    }

    /// The name of the node, if it is on this host.
    pub(super) fn local_node(&self) -> Option<&str> {
        self.wanted.node.as_deref()
    }

    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    pub(super) fn checks(&self) -> Reports {
        self.checks.reports()
    }

    pub(super) fn resignation(&self, grant: &Grant) -> Resignation {
        Resignation::new(grant.url("resign"), &self.wanted, &self.client)
    }

    /// Whether another command leads, after [`Self::win`] has given up. This node may have had a reason of
    /// its own, such as maintenance.
    pub(super) async fn is_outrun(&self) -> bool {
        self.is_held || campaign::has_leader(&self.client, &self.args.name).await
    }

    /// Campaigns until it wins, and returns the grant, which has not been renewed yet. If `--wait`
    /// passes first, the inner `Err` is the last reason for waiting.
    pub(super) async fn win(&mut self) -> anyhow::Result<Result<Grant, String>> {
        let (args, last, answered) = (self.args, RefCell::new(None), Notify::new());
        let is_held = Cell::new(false);
        let waiting = |reason: &str, held| {
            is_held.set(held);
            let is_new = last.replace(Some(reason.to_owned())).as_deref() != Some(reason);
            if is_new && args.wait != Some(Duration::ZERO) {
                report(&format!("waiting to lead {}: {reason}", args.name));
            }
            answered.notify_one();
        };
        let mut checks = self.checks();
        let first_attempt = async {
            let _ = checks.settled().await;
            timeout(ATTEMPT_TIMEOUT, answered.notified()).await
        };
        let limit = async {
            match args.wait {
                Some(wait) => tokio::join!(sleep(wait), first_attempt),
                None => pending().await,
            }
        };
        let outcome = tokio::select! {
            biased;
            grant = self.campaign(waiting) => grant.map(Ok),
            _ = limit => Ok(Err(last.take().unwrap_or_else(|| {
                format!("no decision within {ATTEMPT_TIMEOUT:?}: check the node and its voters")
            }))),
        };
        self.is_held = is_held.get();
        outcome
    }

    async fn campaign(&mut self, waiting: impl Fn(&str, bool)) -> anyhow::Result<Grant> {
        if self.was_accepted {
            // After a handover, the candidates that were waiting go first.
            sleep(RETRY_DELAY).await;
        }
        let (mut checks, mut token) = (self.checks(), StaleToken::default());
        loop {
            while let Err(failing) = checks.settled().await {
                waiting(&failing.to_string(), false);
                checks.changed().await;
            }
            let accepted = |reason: &str, held| {
                self.was_accepted = true;
                token.on_accepted();
                waiting(reason, held);
            };
            let won = tokio::select! {
                biased;
                _ = checks.failure() => continue,
                won = campaign::win(self.client.clone(), self.args, accepted) => won,
                refusal = token_refusal(&self.client) => Err(refusal),
            };
            match won {
                Ok(grant) => {
                    self.was_accepted = true;
                    return Ok(grant);
                }
                Err(error) if !self.was_accepted && is_refusal(&error) => {
                    return Err(error);
                }
                Err(error) => {
                    waiting(&format!("{error:#}"), false);
                    token.on_error(&error)?;
                }
            }
            sleep(RETRY_DELAY).await;
            // A restarted node may have another socket or token. If the node cannot be found, the
            // old client stays and the next campaign reports the error.
            if let Ok(client) = self.wanted.client().await {
                self.client = client;
            }
        }
    }
}

/// Completes when the node refuses the client's token. A standby sends no other request, so it would
/// find out only when it is needed.
async fn token_refusal(client: &Client) -> anyhow::Error {
    let channel = client.channel();
    while channel.authorization().is_some() {
        sleep(TOKEN_TEST_INTERVAL).await;
        match channel.text("/v1/node").await {
            Err(error) if problem(&error) == Some("wrong-token") => return error,
            _ => {}
        }
    }
    pending().await
}
