//! Runs the checks of the configuration inside the agent.

use std::collections::BTreeMap;

use convoke::Node;
use convoke::ports::instance_key;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::{HeadStart, monitor, starting};
use crate::agent::holders::{Holder, Holders};
use crate::config::Settings;
use crate::config::checks::Check;
use crate::model::holds::{CheckReport, HoldUpdate};

type Tags = BTreeMap<String, String>;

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
    /// The node's readiness waits for the first results of these checks.
    pub(crate) fn start(node: &Node, holders: &Holders, checks: &[Check]) -> Self {
        let mut configured = Self {
            node: node.name().to_string(),
            holders: holders.clone(),
            running: Vec::new(),
        };
        let launch = |check| configured.launch(check, Some(holders.expect_first_result()));
        configured.running = checks.iter().map(launch).collect();
        configured
    }

    /// Applies a new configuration so that a fleet-wide change takes no service out of rotation. A
    /// check with the same name and probe keeps its state. Any other starts over, and until it has a
    /// result keeps those of its tags that the node had `before`.
    pub(crate) fn reload(&mut self, checks: &[Check], before: &Tags) {
        let inherited = Vec::from_iter(checks.iter().map(|it| self.inherited(it, before)));
        self.running.retain(|running| {
            let old = running.check.borrow();
            let is_same = |new: &Check| new.probe == old.probe && new.request == old.request;
            (checks.iter()).any(|new| new.name == old.name && is_same(new))
        });
        for check in checks {
            if let Some(running) = self.find(check).filter(|it| *it.check.borrow() != *check) {
                running.holder.prepare(&check.tags);
            }
        }
        for (check, inherited) in checks.iter().zip(inherited) {
            match self.find(check) {
                Some(running) if *running.check.borrow() == *check => {}
                Some(running) => {
                    running.holder.replace(check.tags.clone());
                    running.holder.inherit(inherited);
                    running.check.send_replace(check.clone());
                }
                None => {
                    let running = self.launch(check, None);
                    running.holder.inherit(inherited);
                    self.running.push(running);
                }
            }
        }
    }

    /// The tags to hold while `check` is starting. If it moves to another port, the earlier port
    /// stays until the new one has been probed.
    fn inherited(&self, check: &Check, before: &Tags) -> Tags {
        let had = |key: &String, value: &String| {
            let keys = [Some(key.clone()), instance_key(key, value)];
            (keys.iter().flatten()).any(|key| before.get(key) == Some(value))
        };
        let old = self.find(check).map(|it| it.check.borrow().tags.clone());
        let is_moved = |(key, value): &(String, String)| {
            check.tags.contains_key(key) && instance_key(key, value).is_some()
        };
        let old_ports = old.into_iter().flatten().filter(is_moved);
        let tags = old_ports.chain(check.tags.clone());
        tags.filter(|(key, value)| had(key, value)).collect()
    }

    fn find(&self, check: &Check) -> Option<&Running> {
        (self.running.iter()).find(|it| it.check.borrow().name == check.name)
    }

    fn launch(&self, check: &Check, waited_for: Option<watch::Receiver<()>>) -> Running {
        let holder = self.holders.open(check.tags.clone());
        let (holders, id) = (self.holders.clone(), holder.id.clone());
        let report = move |report: CheckReport| {
            let update = HoldUpdate {
                active: Some(report.is_passing()),
                checks: Some(vec![report]),
                crashed: false,
            };
            holders.update(&id, update);
        };
        report(starting(check));
        let (check, updates) = watch::channel(check.clone());
        let head_start = Some(HeadStart {
            _waited_for: waited_for,
        });
        let monitor = tokio::spawn(monitor(
            updates,
            Some(self.node.clone()),
            head_start,
            report,
        ));
        Running {
            check,
            holder,
            _monitor: AbortOnDropHandle::new(monitor),
        }
    }
}

/// Whether the checks of `next` can hold their tags beside those of `published` that `current` has not
/// set. Otherwise a reload would block them, and take their services away.
pub(crate) fn tags_fit(current: &Settings, next: &Settings, published: &Tags) -> bool {
    let held = |settings: &Settings| -> Tags {
        settings
            .checks
            .0
            .iter()
            .flat_map(|check| check.tags.clone())
            .collect()
    };
    let former = held(current);
    let mut all = held(next);
    if all == former {
        return true;
    }
    let configured = current.tags();
    let mut others = published.clone();
    others.retain(|key, value| configured.get(key) != Some(value) && !former.contains_key(key));
    all.extend(next.tags().into_iter().chain(others));
    convoke_core::member::tags_fit(&all)
}
