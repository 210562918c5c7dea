//! The state of one holder.

use std::sync::Arc;
use std::time::SystemTime;

use convoke::{HeldTags, Node, ServiceError};
use tokio::sync::Notify;
use tokio::time::Instant;
use tracing::{info, warn};

use super::Tags;
use super::returning::Recorded;
use crate::model::holds::{CheckReport, CheckState, CheckStatus, bounded};
use crate::model::rfc3339;

pub(super) struct Entry {
    pub(super) tags: Tags,
    /// The reserved tags, or why they could not be reserved. A failed reservation is retried at
    /// each update.
    pub(super) held: Result<HeldTags, ServiceError>,
    /// Tags from before a reload, which are held while the holder's check is starting.
    pub(super) inherited: Option<HeldTags>,
    /// A guard without tags, which tells the other members of the failure while `held` is an error.
    pub(super) blocked: Option<HeldTags>,
    pub(super) is_active: bool,
    /// Since when it has been published as active without a break.
    pub(super) active_since: Option<Instant>,
    pub(super) opened: Instant,
    pub(super) has_crashed: bool,
    /// Whether the holder is [lost](super::lost) if its stream ends. A client that reports checks, as `run` does,
    /// ends its hold with a request.
    pub(super) must_be_ended: bool,
    /// `None` for a configured check.
    pub(super) client: Option<Recorded>,
    /// The holder's latest reports, from which `checks` is derived.
    pub(super) reports: Vec<CheckReport>,
    pub(super) checks: Vec<CheckStatus>,
    pub(super) updated: Arc<Notify>,
}

impl Entry {
    /// A check outlasts a few failed probes so that its tags do not flap. That is no reason to bring
    /// back tags that are withdrawn.
    pub(super) fn end_grace(&mut self) {
        for report in self.reports.iter_mut().filter(|it| it.probe_failed) {
            self.is_active = false;
            if report.is_passing() {
                report.state = CheckState::Failing;
            }
        }
    }

    /// Gives the guard its state.
    pub(super) fn publish(&mut self, node: &Node) {
        let since = self.active_since.unwrap_or_else(Instant::now);
        self.active_since = self.is_active.then_some(since);
        let blocked = self.blocked.take().filter(|_| self.held.is_err());
        match &self.held {
            Ok(held) if !self.is_active && self.checks.iter().any(CheckStatus::fails) => {
                held.set_failing();
            }
            Ok(held) => held.set_active(self.is_active),
            Err(_) => {
                let guard = blocked.or_else(|| node.reserve_tags(Tags::new()).ok());
                self.blocked = guard.inspect(HeldTags::set_failing);
            }
        }
    }

    pub(super) fn derive_checks(&mut self) {
        self.checks = (self.reports.iter().map(|it| self.status(it.clone()))).collect();
    }

    /// Whether lists have its instances, in service or not.
    pub(super) fn is_listed(&self) -> bool {
        let fails = !self.has_crashed && self.checks.iter().any(CheckStatus::fails);
        self.held.is_ok() && (self.is_active || fails)
    }

    pub(super) fn is_starting(&self) -> bool {
        (self.checks.iter()).any(|it| it.state == CheckState::Starting.as_str())
    }

    /// Turns a report into a status, carrying over `since` and `falls` from the previous status of
    /// the same check. Logs a change of state.
    fn status(&self, mut report: CheckReport) -> CheckStatus {
        if let Err(error) = &self.held {
            (report.state, report.output) = (CheckState::Blocked, error.to_string());
        }
        report.output = bounded(&report.output);
        let before = self.checks.iter().find(|it| it.name == report.name);
        let unchanged = before.filter(|it| it.state == report.state.as_str());
        match (unchanged, report.state) {
            (Some(_), _) | (_, CheckState::Starting) => {}
            (None, CheckState::Passing) => info!("{report}"),
            (None, _) => warn!("{report}"),
        }
        let falls =
            |it: &CheckStatus| it.falls + u64::from(it.is_passing() && !report.is_passing());
        CheckStatus {
            since: unchanged.map_or_else(|| rfc3339(SystemTime::now()), |it| it.since.clone()),
            falls: before.map_or(0, falls),
            state: report.state.as_str().into(),
            tags: self.tags.clone(),
            name: report.name,
            output: report.output,
        }
    }
}
