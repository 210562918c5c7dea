//! The end of a round: every fault is undone, and the fleet must become one ready cluster.
//!
//! The operator does only what the manual's procedures say: join the nodes that were taken out or have no discovery,
//! and remove those that have departed. Any further command needs a named exception whose cause has occurred.

use std::cmp::Reverse;
use std::fs;
use std::time::Duration;

use convoke::{Hazard, NoQuorum, Node, NodeName, Phase};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::facts::Round;
use super::findings::{Exception, Promise};
use super::fleet::Fleet;
use super::history::Step::*;
use super::history::{Discovery, Machines, on};
use super::monitor::{describe_all, is_ready};
use super::steps::is_withdrawn;
use crate::common::{NEVER, ms, secs};

/// How long the fleet has for each stage of its recovery.
pub(super) const RECOVERY: Duration = secs(60);
/// One remedy can uncover the need for another, but not for ever.
const REMEDIES_MAX: usize = 8;

/// A promise is broken, and the history ends.
pub(super) struct Failed;

impl Fleet {
    pub(super) async fn repair(&mut self) -> Result<(), Failed> {
        self.facts.lock().trace("Repair");
        let wanted = self.facts.lock().select(|it| it.is_wanted);
        for step in [
            Heal,
            RepairDiscovery,
            Resume(self.all()),
            RepairDisk(self.all()),
            Start(wanted),
        ] {
            self.apply(step).await;
        }
        let disks_busy_until = self
            .facts
            .lock()
            .machines
            .iter()
            .map(|it| it.disk_busy_until)
            .max();
        sleep_until(disks_busy_until.unwrap()).await;
        self.finish_commands().await?;
        let mut remedies = 0;
        while !self.recovers().await? {
            remedies += 1;
            if remedies > REMEDIES_MAX || !self.apply_remedy().await? {
                let nodes = describe_all(&self.nodes());
                return self.fail(
                    Promise::Recovery,
                    &format!("the fleet does not recover:{nodes}"),
                );
            }
        }
        self.audit().await?;

        self.is_closed = self.setup.closes_founding;
        let cluster = self.nodes()[0].1.view().identity();
        let mut facts = self.facts.lock();
        let follows_lost_votes = !facts.round.split_brain().is_broken();
        if follows_lost_votes {
            facts.leases.clear();
        }
        facts.round = Round::new(facts.wanted_voters(), cluster);
        facts.round.follows_lost_votes = follows_lost_votes;
        for machine in &mut facts.machines {
            machine.may_be_out = false;
            machine.removal = None;
        }
        facts.trace("the fleet has recovered");
        Ok(())
    }

    pub(super) fn fail<T>(&self, promise: Promise, details: &str) -> Result<T, Failed> {
        self.facts.lock().find(promise, details);
        Err(Failed)
    }

    pub(super) fn nodes(&self) -> Vec<(usize, Node)> {
        self.facts.lock().awake()
    }

    /// Also waits for the stops of retired machines.
    async fn finish_commands(&mut self) -> Result<(), Failed> {
        let stops = self.processes.values_mut().filter_map(|it| it.stop.take());
        self.commands.extend(stops);
        for command in std::mem::take(&mut self.commands) {
            if timeout(NEVER, command).await.is_err() {
                return self.fail(Promise::Runs, "a command does not end");
            }
        }
        let retired = self.facts.lock().select(|it| !it.is_wanted);
        for n in retired.iter() {
            self.end(n).await;
        }
        Ok(())
    }

    /// Follows the routine procedures, and returns whether the fleet becomes whole in time.
    async fn recovers(&mut self) -> Result<bool, Failed> {
        let began = Instant::now();
        while began.elapsed() < RECOVERY {
            if let Some((home, member)) = self.home() {
                self.join_outsiders(home, &member).await?;
                self.remove_departed(&member).await;
            }
            let is_whole = self.cluster.converged(ms(250)).await.is_ok();
            let are_writable = self
                .nodes()
                .iter()
                .all(|it| it.1.storage_problem().is_none());
            if is_whole && are_writable && self.departed.is_empty() {
                return Ok(true);
            }
            sleep(ms(250)).await;
        }
        Ok(false)
    }

    /// A node with quorum to which the others belong. It is in the round's cluster while any node is.
    fn home(&self) -> Option<(usize, Node)> {
        let old = self.facts.lock().round.cluster;
        let mut nodes = self.nodes();
        nodes.retain(|(_, node)| !is_withdrawn(node));
        let is_old = |node: &Node| old.is_some() && node.view().identity() == old;
        if nodes.iter().any(|(_, node)| is_old(node)) {
            nodes.retain(|(_, node)| is_old(node));
        }
        nodes.retain(|(_, node)| node.view().quorum());
        // A node that was removed a moment ago may not know that yet.
        let removed = self.facts.lock().select(|it| it.removal.is_some());
        nodes.into_iter().min_by_key(|(n, node)| {
            (
                removed.has(*n),
                self.setup.is_worker(*n),
                Reverse(node.view().size()),
            )
        })
    }

    async fn join_outsiders(&mut self, home: usize, member: &Node) -> Result<(), Failed> {
        let has_discovery = self.setup.discovery != Discovery::Manual;
        for (n, node) in self.nodes().into_iter().filter(|it| it.0 != home) {
            let is_out = is_withdrawn(&node);
            if is_out && !self.facts.lock().machines[n].may_be_out {
                return self.fail(
                    Promise::Removals,
                    &format!(
                        "{n} has dropped out by itself:{}",
                        describe_all(&self.nodes())
                    ),
                );
            }
            if is_out
                && has_discovery
                && is_ready(&node)
                && self.facts.lock().machines[n].removal.is_some()
                && !self.has_left(n)
            {
                return self.fail(
                    Promise::Removals,
                    &format!("{n} is ready after its removal"),
                );
            }
            let identity = node.view().identity();
            let is_apart = identity.is_none() || identity != member.view().identity();
            if is_out || (is_apart && !has_discovery) {
                self.join(n, home);
                self.finish_commands().await?;
            } else if has_discovery && identity.is_some() && !node.discovery_enabled() {
                // A fault has interrupted the procedure after the join.
                node.set_discovery(true).await;
            }
        }
        Ok(())
    }

    fn has_left(&self, n: usize) -> bool {
        self.facts
            .lock()
            .round
            .touched(|it| matches!(it, Leave(_)))
            .has(n)
    }

    async fn remove_departed(&mut self, member: &Node) {
        for name in self.departed.clone() {
            let removed = member.remove_member(&name).await;
            self.facts
                .lock()
                .trace(format_args!("{member:?} removes {name}: {removed:?}"));
            if matches!(removed, Ok(_) | Err(convoke::RemoveError::Unknown(_))) {
                self.departed.remove(&name);
            }
        }
    }

    /// Returns whether a named exception explains why the fleet is stuck.
    async fn apply_remedy(&mut self) -> Result<bool, Failed> {
        Ok(self.remove_lost_voters().await
            || self.give_up_keys().await
            || self.merge_clusters().await?
            || self.rebuild().await)
    }

    fn except(&self, exception: Exception) {
        let nodes = describe_all(&self.nodes());
        let mut facts = self.facts.lock();
        facts.trace(format_args!("the operator acts on {exception:?}:{nodes}"));
        facts.find(exception, "see above");
        facts.on_change();
    }

    fn is_gone(&self, name: &NodeName) -> bool {
        self.facts.lock().round.gone.contains(name)
    }

    async fn remove_lost_voters(&mut self) -> bool {
        let nodes = self.nodes();
        let is_stuck = |node: &&Node| {
            let view = node.view();
            let status = view.quorum_status();
            let gone = status.voters().filter(|it| self.is_gone(it)).count();
            let waits = matches!(
                status.awaited(),
                Some(NoQuorum::VotersUnreachable(_) | NoQuorum::Unconfirmed(_))
            );
            waits && gone > 0 && 2 * gone >= status.voters().count()
        };
        let survivors = nodes.iter().map(|it| &it.1).filter(is_stuck);
        let Some(survivor) = survivors
            .max_by_key(|it| (!self.is_gone(it.name()), it.view().quorum_status().epoch()))
        else {
            return false;
        };
        self.except(Exception::VotersGone);
        let lost = survivor.view().quorum_status().unreachable();
        self.force_removal(survivor, &lost).await;
        true
    }

    async fn force_removal(&self, survivor: &Node, names: &[NodeName]) {
        {
            let mut facts = self.facts.lock();
            facts.round.is_forced = true;
            for n in facts.select(|it| names.contains(&it.name)).iter() {
                facts.on_dismissed(n);
            }
        }
        let removed = survivor.remove_members(names, true).await;
        self.facts.lock().trace(format_args!(
            "{survivor:?} removes {names:?} by force: {removed:?}"
        ));
    }

    async fn give_up_keys(&mut self) -> bool {
        let mut has_acted = false;
        for (_, node) in self.nodes() {
            let Some(missing) = node
                .missing_keys()
                .filter(|_| self.facts.lock().ledger.has_losses())
            else {
                continue;
            };
            let holders: Vec<_> = missing.holders().cloned().collect();
            self.except(Exception::KeysGone);
            if !holders.is_empty() {
                self.force_removal(&node, &holders).await;
            }
            // Each file or directory that the node names is moved aside.
            for path in missing
                .cause()
                .split([' ', ','])
                .filter(|it| it.starts_with('/'))
            {
                fs::rename(path, format!("{path}.old")).unwrap();
            }
            has_acted = true;
        }
        has_acted
    }

    async fn merge_clusters(&mut self) -> Result<bool, Failed> {
        let nodes = self.nodes();
        let is_reported = |node: &Node| {
            node.view()
                .hazards()
                .iter()
                .any(|it| matches!(it, Hazard::ForeignSeed(_)))
        };
        let has_new_nodes = {
            let round = &self.facts.lock().round;
            round.is_first_start()
                || !round.gone.is_empty()
                || round
                    .touched(|it| matches!(it, Start(_)))
                    .without(round.voters)
                    .len()
                    > 0
        };
        let serving = || {
            nodes
                .iter()
                .find(|(_, node)| is_ready(node) && !is_withdrawn(node))
                .cloned()
        };
        let Some((home, member)) = self.home().or_else(serving) else {
            return Ok(false);
        };
        if self.is_closed || !has_new_nodes || !nodes.iter().any(|(_, node)| is_reported(node)) {
            return Ok(false);
        }
        self.except(Exception::SecondCluster);
        for (n, node) in nodes.iter().filter(|it| it.0 != home) {
            let identity = node.view().identity();
            if identity.is_none() || identity != member.view().identity() {
                self.join(*n, home);
                self.finish_commands().await?;
            }
        }
        Ok(true)
    }

    async fn rebuild(&mut self) -> bool {
        let nodes = self.nodes();
        let is_new_or_out = |node: &Node| {
            is_withdrawn(node)
                || (node.view().quorum_status().epoch().is_none()
                    && node.lifecycle().phase == Phase::Starting)
        };
        let voters = self.facts.lock().wanted_voters();
        let is_too_small = self
            .setup
            .expect
            .is_some_and(|it| 2 * voters.len() <= it as usize);
        let has_cause =
            self.is_closed || is_too_small || nodes.iter().any(|(_, node)| is_withdrawn(node));
        let awaits_set =
            |node: &Node| node.view().quorum_status().awaited() == Some(&NoQuorum::NoVoterSet);
        let is_set_lost =
            self.facts.lock().ledger.has_losses() && nodes.iter().any(|it| awaits_set(&it.1));
        if !(has_cause || is_set_lost) || !nodes.iter().all(|(_, node)| is_new_or_out(node)) {
            return false;
        }
        self.except(if has_cause {
            Exception::ClusterGone
        } else {
            Exception::VoterSetGone
        });
        self.is_closed = false;
        self.setup.expect = self.setup.expect.map(|it| it.min(voters.len() as u32));
        self.facts.lock().setup = self.setup;
        let all: Machines = on(nodes.iter().map(|it| it.0));
        self.apply(Erase(all)).await;
        self.apply(Start(all)).await;
        true
    }
}
