//! The checks of one `run` or `lead` command, all of which must pass.

use std::future::pending;

use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{monitor, starting};
use crate::config::checks::Check;
use crate::model::holds::{CheckReport, CheckState};

/// Dropping it stops the checks.
pub(crate) struct Group {
    reports: watch::Sender<Vec<CheckReport>>,
    _monitors: JoinSet<()>,
}

/// The latest results of a [`Group`]. All waits are cancel safe.
#[derive(Clone)]
pub(crate) struct Reports(watch::Receiver<Vec<CheckReport>>);

impl Group {
    /// Calls `on_change` whenever the state of a check changes.
    pub(crate) fn start(
        checks: Vec<Check>,
        node: Option<&str>,
        on_change: fn(&CheckReport),
    ) -> Self {
        let reports = watch::Sender::new(Vec::from_iter(checks.iter().map(starting)));
        let mut monitors = JoinSet::new();
        for (index, check) in checks.into_iter().enumerate() {
            let reports = reports.clone();
            let store = move |report: CheckReport| {
                reports.send_if_modified(|all| {
                    let has_changed = all[index].state != report.state;
                    if has_changed {
                        on_change(&report);
                    }
                    let before = std::mem::replace(&mut all[index], report);
                    has_changed || before.probe_failed != all[index].probe_failed
                });
            };
            monitors.spawn(monitor(
                watch::channel(check).1,
                node.map(Into::into),
                None,
                store,
            ));
        }
        Self {
            reports,
            _monitors: monitors,
        }
    }

    pub(crate) fn reports(&self) -> Reports {
        Reports(self.reports.subscribe())
    }
}

impl Reports {
    pub(crate) fn latest(&mut self) -> Vec<CheckReport> {
        self.0.borrow_and_update().clone()
    }

    /// Waits until a check's state, or whether its last probe failed, has changed since the last call
    /// of [`Self::latest`].
    pub(crate) async fn changed(&mut self) {
        if self.0.changed().await.is_err() {
            pending::<()>().await;
        }
    }

    /// Returns `Ok` once all checks pass. If a check is failing or damped first, returns its report
    /// as the error.
    pub(crate) async fn settled(&mut self) -> Result<(), CheckReport> {
        loop {
            let mut others = self.latest();
            others.retain(|it| !it.is_passing());
            match others.iter().find(|it| it.state != CheckState::Starting) {
                Some(failing) => return Err(failing.clone()),
                None if others.is_empty() => return Ok(()),
                None => self.changed().await,
            }
        }
    }

    /// Waits until a check fails.
    pub(crate) async fn failure(&mut self) -> CheckReport {
        loop {
            match self.settled().await {
                Ok(()) => self.changed().await,
                Err(failing) => return failing,
            }
        }
    }
}
