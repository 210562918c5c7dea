//! Runs one round of a benchmark, with one method for each kind of `Figure`.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::cluster::Cluster;
use super::figure::{self, Figure, Quantity};
use super::subject::Subject;
use super::task::Task;
use super::views::until;
use crate::harness::address;
use crate::harness::log::Status;
use crate::harness::meter::Meter;
use crate::harness::namespace::{self, Namespace, note, submit};
use crate::harness::record::{Record, Samples};

/// Carries out the task, and reports its records.
pub(super) fn measure<S: Subject>(
    subject: &S,
    task: &Task,
    namespace: &Namespace,
) -> anyhow::Result<()> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if task.one_thread {
        builder.worker_threads(1);
    }
    let runtime = builder.enable_all().build()?;
    let result = runtime.block_on(async {
        let memory_before = resident(subject)?;
        let round = Round {
            cluster: Cluster::start(subject, task.nodes).await?,
            all: Vec::from_iter(0..task.nodes),
            subject,
            task,
            namespace,
            memory_before,
        };
        match task.figure {
            Figure::Join => round.join().await,
            Figure::Idle => round.idle().await,
            Figure::Leave | Figure::Crash | Figure::Kill => round.remove(1).await,
            Figure::Crash10 => round.remove(task.nodes.div_ceil(10)).await,
            Figure::Loss5 => round.loss(5).await,
            Figure::Loss20 => round.loss(20).await,
            Figure::Partition => round.partition().await,
        }
    });
    // The nodes end with the process.
    runtime.shutdown_background();
    result
}

/// The resident bytes that are private, and those of mapped files.
fn resident(subject: &impl Subject) -> anyhow::Result<(f64, f64)> {
    let scope = subject.scope();
    Ok((scope.memory("RssAnon")?, scope.memory("RssFile")?))
}

struct Round<'a, S: Subject> {
    subject: &'a S,
    task: &'a Task,
    namespace: &'a Namespace,
    cluster: Cluster<S>,
    all: Vec<usize>,
    /// Resident bytes before the first node started.
    memory_before: (f64, f64),
}

impl<S: Subject> Round<'_, S> {
    async fn join(&self) -> anyhow::Result<()> {
        let (meter, since) = (Meter::start(self.subject.scope())?, Instant::now());
        self.cluster.join(self.task).await;
        let (cost, nodes) = (meter.read()?, self.task.nodes as f64);
        if let Err(error) = self.cluster.check_converged() {
            note(error.to_string());
        }
        let times = self.cluster.views.times(&self.all, &self.all, since, is_up);
        report_last(figure::ALL_KNOW, &times, self.task.times.join);
        report_pairs(times);
        report(figure::JOIN_CPU, cost.cpu * 1e3 / nodes);
        report(figure::JOIN_TRAFFIC, cost.bytes / 1e3 / nodes);
        self.report_false_failures();
        Ok(())
    }

    /// If the cluster has not converged, the cost is still reported, but the round fails.
    async fn idle(&self) -> anyhow::Result<()> {
        self.cluster.settle(self.task).await;
        let converged = self.cluster.check_converged();
        let meter = Meter::start(self.subject.scope())?;
        sleep(self.task.times.idle).await;
        let (cost, nodes) = (meter.read()?, self.task.nodes as f64);
        report(figure::CPU, cost.cpu * 1e6 / cost.seconds / nodes);
        report(figure::TRAFFIC, cost.bytes / cost.seconds / nodes);
        report(figure::PACKETS, cost.packets / cost.seconds / nodes);
        self.report_memory()?;
        let connections = self.cluster.nodes.iter().map(S::connections);
        if let Some(connections) = connections.sum::<Option<u64>>() {
            report(figure::CONNECTIONS, connections as f64 / nodes);
        }
        converged.and(self.cluster.check_converged())?;
        self.report_false_failures();
        Ok(())
    }

    /// Some nodes leave, crash or are killed.
    async fn remove(&self, count: usize) -> anyhow::Result<()> {
        self.settle().await?;
        let (figure, (victims, others)) = (self.task.figure, self.select(count));
        if figure == Figure::Kill {
            self.report_memory()?;
        }
        let since = Instant::now();
        if matches!(figure, Figure::Crash | Figure::Crash10) {
            // Peers get no ICMP error and no connection close.
            let set = set(&victims);
            let rules = format!("ip saddr {set} drop\nip daddr {set} drop");
            self.namespace.filter(&rules)?;
        }
        for node in victims.iter().map(|&number| &self.cluster.nodes[number]) {
            match figure {
                Figure::Leave => drop(tokio::spawn(S::leave(node.clone()))),
                _ => S::abort(node),
            }
        }
        let views = &self.cluster.views;
        until(figure.timeout(), || views.are_down(&others, &victims)).await;
        let times = views.times(&others, &victims, since, |status| !is_up(status));
        report(figure::FIRST_KNOWS, times.quantile(0.0));
        report_last(figure::ALL_KNOW, &times, figure.timeout());
        report_pairs(times);
        Ok(())
    }

    async fn loss(&self, percent: u8) -> anyhow::Result<()> {
        self.settle().await?;
        let rule = format!("numgen random mod 100 < {percent} drop");
        self.namespace.filter(&rule)?;
        sleep(self.task.times.loss).await;
        self.report_false_failures();
        self.recover().await.map(drop)
    }

    async fn partition(&self) -> anyhow::Result<()> {
        self.settle().await?;
        let (left, right) = self.select(self.task.nodes / 2);
        let across = |since, wanted: fn(Status) -> bool| {
            let mut times = self.cluster.views.times(&left, &right, since, wanted);
            times.merge(&self.cluster.views.times(&right, &left, since, wanted));
            times
        };
        let (a, b, since) = (set(&left), set(&right), Instant::now());
        let rules = format!("ip saddr {a} ip daddr {b} drop\nip saddr {b} ip daddr {a} drop");
        self.namespace.filter(&rules)?;
        sleep(self.task.times.partition).await;
        let failed = across(since, |status| status == Status::Failed);
        report_last(figure::ALL_KNOW, &failed, self.task.times.partition);
        report_pairs(across(self.recover().await?, is_up));
        Ok(())
    }

    async fn settle(&self) -> anyhow::Result<()> {
        self.cluster.settle(self.task).await;
        self.cluster.check_converged()
    }

    /// Restores the network and waits for convergence. Returns the time at which the network was
    /// restored.
    async fn recover(&self) -> anyhow::Result<Instant> {
        let (views, timeout) = (&self.cluster.views, self.task.figure.timeout());
        let since = Instant::now();
        self.namespace.filter("")?;
        until(timeout, || views.is_converged()).await;
        let times = views.times(&self.all, &self.all, since, is_up);
        report_last(figure::RECOVERED, &times, timeout);
        Ok(since)
    }

    /// Selects `count` nodes at random, using the seed. Returns them and the remaining nodes.
    fn select(&self, count: usize) -> (Vec<usize>, Vec<usize>) {
        let mut selected = self.all.clone();
        fastrand::Rng::with_seed(self.task.seed).shuffle(&mut selected);
        let others = selected.split_off(count);
        (selected, others)
    }

    fn report_memory(&self) -> anyhow::Result<()> {
        let (private, mapped) = resident(self.subject)?;
        let (private_before, mapped_before) = self.memory_before;
        // The kernel may evict pages of the executable, which says nothing about the nodes.
        let growth = private - private_before + (mapped - mapped_before).max(0.0);
        report(figure::MEMORY, growth / 1e6 / self.task.nodes as f64);
        Ok(())
    }

    fn report_false_failures(&self) {
        let (events, members) = self.cluster.views.take_failures();
        report(figure::FALSE_FAILURES, events.into());
        report(figure::FALSELY_FAILED, members as f64);
    }
}

fn is_up(status: Status) -> bool {
    status == Status::Up
}

/// The addresses of these nodes, as an nftables set.
fn set(nodes: &[usize]) -> String {
    let addresses = Vec::from_iter(nodes.iter().map(|&node| address(node).to_string()));
    format!("{{{}}}", addresses.join(","))
}

fn report((name, unit): Quantity, value: f64) {
    namespace::report(name, unit, value);
}

fn report_last(quantity: Quantity, times: &Samples, timeout: Duration) {
    let last = times.quantile(1.0);
    if last.is_infinite() {
        note(format!("\"{}\" timed out after {timeout:?}", quantity.0));
    }
    report(quantity, last);
}

fn report_pairs(samples: Samples) {
    let (name, unit) = figure::PAIRS;
    submit(Record {
        samples,
        distribution: true,
        ..Record::new(name, unit, [])
    });
}
