//! Carries out the steps of a history, and records what they change.

use std::fs;
use std::io::ErrorKind;
use std::time::Duration;

use convoke::{Bootstrap, Hazard, Node, Peer, Secret};
use tokio::time::{Instant, sleep};

use super::clients::Client;
use super::facts::{Facts, NetworkFaults, Removal, Shared};
use super::fleet::{DiscoveryFaults, Fleet, node_name};
use super::history::Step::*;
use super::history::{Discovery, Machines, Step, on};
use crate::common::{ms, secs};

/// The bytes of `kv.log` that are never damaged. A changed format number is refused as that of a newer release.
const LOG_HEADER_BYTES: usize = 40;

impl Fleet {
    /// Any step but [`Step::Repair`].
    pub(super) async fn apply(&mut self, mut step: Step) {
        if let Wait(time) = step {
            return sleep(ms(time)).await;
        }
        let asked = step;
        if let Some(machines) = step.machines_mut() {
            let known = machines.iter().filter(|&n| self.all().has(n));
            *machines = on(known.filter(|&n| self.applies(asked, n)));
            if machines.len() == 0 {
                return;
            }
        }
        self.facts.lock().trace(format_args!("{step:?}"));
        // The checks must know of a step before its first effect.
        self.facts.lock().round.steps.push(step);
        for n in step.machines().iter() {
            self.apply_on(step, n).await;
            self.facts.lock().on_change();
        }
        self.change_network(step);
        self.change_discovery(step);
        self.facts.lock().on_change();
    }

    fn applies(&self, step: Step, n: usize) -> bool {
        let facts = self.facts.lock();
        let machine = &facts.machines[n];
        let runs = machine.node.is_some();
        let is_awake = runs && !machine.is_paused;
        // An operator leaves at least one voter in the cluster.
        let others = facts.wanted_voters().without(step.machines());
        let is_spare = others.iter().any(|it| !facts.machines[it].may_be_out);
        match step {
            Start(_) => {
                !runs
                    && !self.departed.contains(&machine.name)
                    && (machine.is_wanted || n >= self.setup.size())
            }
            Stop(_) | Pause(_) | Maintenance(..) | Serve(..) | Write(_) => is_awake,
            Resume(_) => machine.is_paused,
            RepairDisk(_) => machine.has_bad_disk(),
            Join(_, target) => is_awake && may_join(&facts, n, target),
            Leave(_) => is_awake && is_spare,
            Remove(_, by) => {
                let remover = facts.machines.get(by).filter(|_| !step.machines().has(by));
                let may_remove =
                    remover.is_some_and(|it| it.awake_since.is_some() && !it.may_be_out);
                machine.is_wanted && may_remove && is_spare
            }
            Retire(_) => machine.is_wanted && is_spare,
            _ => machine.is_wanted,
        }
    }

    async fn apply_on(&mut self, step: Step, n: usize) {
        match step {
            Start(_) => {
                if !std::mem::replace(&mut self.facts.lock().machines[n].is_wanted, true) {
                    self.publish_seeds();
                }
                self.start(n).await;
            }
            Stop(_) => self.stop(n),
            Kill(_) => self.end(n).await,
            PowerOff(_) => self.power_off(n).await,
            Pause(_) => {
                self.facts.lock().machines[n].is_paused = true;
                self.host(n).pause();
            }
            Resume(_) => {
                self.facts.lock().machines[n].is_paused = false;
                self.host(n).resume();
            }
            Erase(_) => self.erase(n).await,
            DamageLog(_, percent) => self.damage_log(n, percent).await,
            DamageState(_) => self.damage_state(n).await,
            Move(_) => self.move_disk(n).await,
            RunWithoutSeeds(_) => {
                self.erase(n).await;
                self.run_misconfigured(n, |it| {
                    (it.discovery, it.bootstrap) = (false, Bootstrap::Alone);
                })
                .await;
            }
            RunWithOtherSecret(_) => {
                self.erase(n).await;
                self.run_misconfigured(n, |it| it.secret = Secret::generate())
                    .await;
            }
            FillDisk(_) => self.set_disk(n, true, 0),
            SlowDisk(_, delay) => self.set_disk(n, false, delay),
            RepairDisk(_) => self.set_disk(n, false, 0),
            Join(_, target) => self.join(n, target),
            Leave(_) => self.leave(n),
            Remove(_, by) => self.remove(n, by),
            Retire(_) => self.retire(n),
            Maintenance(_, is_on) => self.set_maintenance(n, is_on),
            Serve(_, passes) => self.serve(n, passes),
            Write(_) => {
                let mut client = Client::new(n, self.facts.clone(), self.rng.fork());
                self.command(n, async move |node, _| client.write(&node).await);
            }
            _ => {}
        }
    }

    fn change_network(&self, step: Step) {
        {
            let faults = &mut self.facts.lock().network;
            match step {
                Cut(side) => {
                    faults.cut = side;
                    faults.cut_at = Some(Instant::now());
                }
                Deafen(machines) => faults.deaf.add(machines),
                Mute(machines) => faults.mute.add(machines),
                BlockRpc(machines) => faults.without_rpc.add(machines),
                Narrow(machines, bytes) => {
                    faults.narrow.extend(machines.iter().map(|n| (n, bytes)));
                }
                Lose(percent) => faults.loss_percent = percent,
                Heal => {
                    let was_cut = faults.cut.len() > 0;
                    let cut_at = was_cut.then(Instant::now).or(faults.cut_at);
                    *faults = NetworkFaults {
                        cut_at,
                        ..NetworkFaults::default()
                    };
                }
                // The faults follow the machine to its new address.
                Move(_) => {}
                _ => return,
            }
        }
        self.apply_network_faults();
    }

    fn change_discovery(&mut self, step: Step) {
        let faults = &mut self.discovery;
        match step {
            DelayDiscovery(machines, delay) => {
                faults.delays_ms.extend(machines.iter().map(|n| (n, delay)));
            }
            FailDiscovery(machines) => faults.failing.add(machines),
            EmptyDiscovery(machines) => faults.empty.add(machines),
            Unresolve(machines) => faults.unresolved.add(machines),
            RepairDiscovery => *faults = DiscoveryFaults::default(),
            Move(_) if !self.setup.has_host_names => return self.reload_seeds(),
            Retire(_) => return self.reload_seeds(),
            Move(_) => {}
            _ => return,
        }
        self.publish_seeds();
    }

    /// Runs an operator's command on the machine, while the history goes on.
    fn command<F>(&mut self, n: usize, command: impl FnOnce(Node, Shared) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let task = command(self.node(n).unwrap(), self.facts.clone());
        self.commands.push(self.host(n).spawn(task));
    }

    fn stop(&mut self, n: usize) {
        let facts = self.facts.clone();
        facts.lock().machines[n].observe();
        let node = facts.lock().machines[n].node.take().unwrap();
        let stop = self.host(n).spawn(async move {
            let has_only_copy = node.drain().await.has_only_copy;
            let view = node.view();
            // The last node of a cluster has nobody to hand over to, and reports nothing.
            if !has_only_copy && view.size() > 1 {
                facts.lock().ledger.on_handoff(n, view.identity());
            }
            node.shutdown().await;
            facts
                .lock()
                .trace(format_args!("{n} has stopped; only copy: {has_only_copy}"));
        });
        self.processes.get_mut(&n).unwrap().stop = Some(stop);
    }

    async fn power_off(&mut self, n: usize) {
        self.facts.lock().machines[n].observe();
        self.facts.lock().machines[n].node = None;
        self.host(n).power_off().await;
        self.end(n).await;
    }

    async fn erase(&mut self, n: usize) {
        self.end(n).await;
        let erased = fs::remove_dir_all(self.volume(n));
        assert!(
            erased
                .err()
                .is_none_or(|it| it.kind() == ErrorKind::NotFound)
        );
        let mut facts = self.facts.lock();
        facts.machines[n].in_maintenance = Some(false);
        facts.on_erased(n);
    }

    async fn damage_log(&mut self, n: usize, percent: usize) {
        self.end(n).await;
        let path = self.data_dir(n).join("kv.log");
        if let Ok(mut bytes) = fs::read(&path) {
            let at = LOG_HEADER_BYTES + (bytes.len() - LOG_HEADER_BYTES) * percent / 100;
            bytes[at] ^= 1;
            fs::write(path, bytes).unwrap();
            self.facts.lock().ledger.on_lost(n, Instant::now());
        }
    }

    async fn damage_state(&mut self, n: usize) {
        self.end(n).await;
        let path = self.data_dir(n).join("state.json");
        if path.exists() {
            fs::write(path, "{").unwrap();
            self.facts.lock().on_erased(n);
        }
    }

    async fn move_disk(&mut self, n: usize) {
        self.power_off(n).await;
        let host = self.next_host;
        self.next_host += 1;
        let name = node_name(&self.setup, n, &self.cluster[host]);
        let mut facts = self.facts.lock();
        if name != facts.machines[n].name {
            facts.on_erased(n);
            facts.machines[n].in_maintenance = Some(false);
            self.departed.insert(facts.machines[n].name.clone());
            facts.round.gone.insert(name.clone());
        }
        let machine = &mut facts.machines[n];
        machine.name = name;
        machine.host = host;
        machine.is_disk_full = false;
        machine.disk_delay = Duration::ZERO;
    }

    fn set_disk(&self, n: usize, is_full: bool, delay_ms: u64) {
        self.host(n).set_disk_full(is_full);
        self.host(n).set_disk_delay(ms(delay_ms));
        let machine = &mut self.facts.lock().machines[n];
        machine.disk_busy_until = machine
            .disk_busy_until
            .max(Instant::now() + machine.disk_delay);
        machine.is_disk_full = is_full;
        machine.disk_delay = ms(delay_ms);
    }

    /// Joins, and turns discovery on again if the node was out.
    pub(super) fn join(&mut self, n: usize, target: usize) {
        let peer = Peer::Name(self.name(target));
        let has_discovery = self.setup.discovery != Discovery::Manual;
        self.facts.lock().machines[n].removal = None;
        self.facts.lock().machines[n].joins += 1;
        self.facts.lock().on_change();
        self.command(n, async move |node, facts| {
            let joined = node.join(&peer).await;
            facts.lock().machines[n].joins -= 1;
            facts
                .lock()
                .trace(format_args!("{n} joins {target}: {joined:?}"));
            if joined.is_ok() && has_discovery {
                node.set_discovery(true).await;
            }
        });
    }

    fn leave(&mut self, n: usize) {
        self.facts.lock().on_dismissed(n);
        self.command(n, async move |node, facts| {
            let left = node.leave().await;
            facts.lock().trace(format_args!("{n} leaves: {left:?}"));
        });
    }

    fn remove(&mut self, n: usize, by: usize) {
        let name = self.name(n);
        let (known, erasures) = {
            let mut facts = self.facts.lock();
            facts.on_dismissed(n);
            (known_member(&mut facts, n, by), changes(&facts, n))
        };
        self.command(by, async move |node, facts| {
            // Without quorum, one of a pair removes the other without a vote, and may crash before it says so.
            facts.lock().round.is_forced |=
                !node.view().quorum() && node.view().members().count() <= 2;
            let removed = node.remove_member(&name).await;
            let mut facts = facts.lock();
            facts.trace(format_args!("{by} removes {n}: {removed:?}"));
            facts.round.is_forced |= matches!(removed, Ok(convoke::Removal::Asserted));
            if removed.is_ok()
                && changes(&facts, n) == erasures
                && !facts.machines[by].has_bad_disk()
            {
                facts.machines[n].removal = known;
            }
        });
    }

    fn retire(&mut self, n: usize) {
        self.host(n).resume();
        if self.node(n).is_some() {
            self.stop(n);
        }
        self.departed.insert(self.name(n));
        let mut facts = self.facts.lock();
        facts.on_dismissed(n);
        facts.machines[n].is_wanted = false;
        facts.machines[n].is_paused = false;
    }

    fn set_maintenance(&mut self, n: usize, is_on: bool) {
        self.facts.lock().machines[n].in_maintenance = None;
        self.command(n, async move |node, facts| {
            let stored = if is_on {
                node.enable_maintenance("").await
            } else {
                node.disable_maintenance().await
            };
            let mut facts = facts.lock();
            facts.trace(format_args!("{n} sets maintenance: {stored:?}"));
            let mut steps = facts.round.steps.iter();
            let last = steps.rfind(|it| matches!(it, Maintenance(machines, _) if machines.has(n)));
            let is_last = matches!(last, Some(&Maintenance(_, it)) if it == is_on);
            facts.machines[n].in_maintenance = (stored.is_ok() && is_last).then_some(is_on);
        });
    }

    fn serve(&mut self, n: usize, passes: bool) {
        let node = self.node(n).unwrap();
        let service = &mut self.processes.get_mut(&n).unwrap().service;
        let reserve = || {
            node.reserve_tags([("web_port", (8000 + n).to_string())])
                .unwrap()
        };
        let held = service.take().map_or_else(reserve, |it| it.0);
        if passes {
            held.set_active(true);
        } else {
            held.set_failing();
        }
        *service = Some((held, passes));
    }
}

pub(super) fn is_withdrawn(node: &Node) -> bool {
    node.view().hazards().contains(&Hazard::Withdrawn)
}

/// An operator joins a node to the cluster, and moves no member out of it. A first cluster gathers at machine 0.
fn may_join(facts: &Facts, n: usize, target: usize) -> bool {
    let Some(other) = facts
        .machines
        .get(target)
        .filter(|it| !it.may_be_out && n != target)
    else {
        return false;
    };
    let identity = |n: usize| facts.machines[n].node.as_ref()?.view().identity();
    let is_home = match facts.round.cluster {
        Some(cluster) => other.cluster.is_some_and(|it| it.0 == cluster),
        None => target == 0,
    };
    is_home && (identity(n).is_none() || identity(n) == identity(target))
}

/// The removal, if it is about the node that has the machine's data directory, and not about a predecessor.
fn known_member(facts: &mut Facts, n: usize, by: usize) -> Option<Removal> {
    facts.machines[n].observe();
    let machine = &facts.machines[n];
    let view = facts.machines[by].node.as_ref()?.view();
    let cluster = view.identity()?;
    let listed = view.member(&machine.name)?;
    let since = machine.cluster.filter(|it| it.0 == cluster);
    let age = since.map_or(Duration::ZERO, |it| it.1.elapsed());
    let is_listed = match &machine.node {
        Some(node) => {
            node.view().member(node.name())?.profile().instance == listed.profile().instance
        }
        None => age > secs(1),
    };
    // A join that still runs may undo the removal.
    (is_listed && machine.joins == 0).then_some(Removal { by, cluster })
}

/// How many steps so far could undo a removal of the machine.
fn changes(facts: &Facts, n: usize) -> usize {
    let undoes = |step: &&Step| step.may_erase() || matches!(step, Join(..));
    let machines = facts
        .round
        .steps
        .iter()
        .filter(undoes)
        .map(|it| it.machines());
    machines.filter(|it: &Machines| it.has(n)).count()
}
