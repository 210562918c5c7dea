//! Runs the checks of the configuration inside the agent.

use convoke::Node;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::{monitor, starting};
use crate::config::checks::Check;
use crate::holders::{Holder, Holders};
use crate::model::holds::{CheckReport, HoldUpdate};

/// Dropping it stops the checks and withdraws their tags.
pub(crate) struct Configured {
    node: String,
    holders: Holders,
    running: Vec<Running>,
}

struct Running {
    check: watch::Sender<Check>,
    holder: Holder,
    _monitor: AbortOnDropHandle<()>,
}

impl Configured {
    pub(crate) fn start(node: &Node, holders: &Holders, checks: &[Check]) -> Self {
        let mut configured = Self {
            node: node.name().to_string(),
            holders: holders.clone(),
            running: Vec::new(),
        };
        configured.reload(checks);
        configured
    }

    /// A check with the same name and probe keeps its state, so that a fleet-wide change of an
    /// interval or a tag does not take a service out of rotation. Returns whether anything has
    /// changed.
    pub(crate) fn reload(&mut self, checks: &[Check]) -> bool {
        let count = self.running.len();
        self.running.retain(|running| {
            let old = running.check.borrow();
            (checks.iter()).any(|new| new.name == old.name && new.probe == old.probe)
        });
        let mut has_changed = self.running.len() != count;
        for check in checks {
            if let Some(running) = self.find(check).filter(|it| *it.check.borrow() != *check) {
                running.holder.prepare(&check.tags);
            }
        }
        for check in checks {
            match self.find(check) {
                Some(running) if *running.check.borrow() == *check => continue,
                Some(running) => {
                    running.holder.replace(check.tags.clone());
                    running.check.send_replace(check.clone());
                }
                None => self.running.push(self.launch(check)),
            }
            has_changed = true;
        }
        has_changed
    }

    fn find(&self, check: &Check) -> Option<&Running> {
        (self.running.iter()).find(|it| it.check.borrow().name == check.name)
    }

    fn launch(&self, check: &Check) -> Running {
        let holder = self.holders.open(check.tags.clone());
        let (holders, id) = (self.holders.clone(), holder.id.clone());
        let report = move |report: CheckReport| {
            let update = HoldUpdate {
                active: Some(report.is_passing()),
                checks: Some(vec![report]),
            };
            holders.update(&id, update);
        };
        report(starting(check));
        let (check, updates) = watch::channel(check.clone());
        let monitor = tokio::spawn(monitor(updates, Some(self.node.clone()), report));
        Running {
            check,
            holder,
            _monitor: AbortOnDropHandle::new(monitor),
        }
    }
}
